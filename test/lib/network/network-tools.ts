import { unpackDebian } from '../images/debian-packages.js'

/**
 * The directory with `nft`, `ip`, `iptables` and `conntrack` of a Debian suite.
 * @throws when the packages cannot be fetched.
 */
export function networkTools(suite: string): string {
  return unpackDebian('network-tools', { suite, packages: ['nftables', 'iproute2', 'iptables', 'conntrack'] })
}

/**
 * A shell script for a `Machine`. It replaces each network tool with a wrapper that runs the version in the directory
 * $1, with that suite's own loader and libraries.
 */
export const mountNetworkTools = `
triplet=$(uname -m)-linux-gnu
libraries=$1/usr/lib/$triplet
loader=$(find "$1" -type f -name 'ld-linux*')
mkdir /run/tools
for tool in nft ip bridge ss conntrack xtables-nft-multi; do
  own=$(command -v $tool) || continue
  cat >/run/tools/$tool <<END
#!/bin/sh
XTABLES_LIBDIR=$libraries/xtables exec $loader --library-path $libraries:$1/lib/$triplet \
  --argv0 "\\\${0##*/}" $(find "$1" -type f -path "*bin/$tool") "\\$@"
END
  chmod +x /run/tools/$tool
  mount --bind /run/tools/$tool "$own"
done
`
