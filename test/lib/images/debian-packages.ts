import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { cacheDirectory } from '../runner/cache.js'
import { online } from '../runner/sandbox.js'

/**
 * Unpacks the packages into $1, which appears only when it is complete. apt uses private directories, so it ignores the
 * machine's installed packages, but it still uses the machine's proxies and mirror.
 */
const script = `
[ ! -e "$1" ] || exit 0
rm -rf "$1.part"
mkdir -p "$1.part/lists/partial" "$1.part/archives/partial" "$1.part/root"
cd "$1.part"
part=$PWD
: >status
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | grep /debian/ | head -n 1)
keys=/usr/share/keyrings/debian-archive-keyring.gpg
echo "deb [signed-by=$keys] \${mirror:-http://deb.debian.org/debian} $2 main" >sources.list
architecture=\${5:-$(dpkg --print-architecture)}
fetch() {
  apt-get -q -y -o APT::Architecture="$architecture" -o APT::Architectures="$architecture" \
    -o Dir::State="$part" -o Dir::State::status="$part/status" -o Dir::Cache="$part" \
    -o Dir::Etc::sourcelist="$part/sources.list" -o Dir::Etc::sourceparts=/dev/null \
    -o Dir::Etc::preferencesparts=/dev/null -o APT::Sandbox::User=root -o APT::Install-Recommends=false \
    -o Acquire::Languages=none -o Acquire::Check-Valid-Until=false "$@"
}
fetch update
if ! fetch install --download-only $3; then
  [ -n "$6" ] || exit 1
  echo "deb [signed-by=$keys] http://snapshot.debian.org/archive/debian/$6 $2 main" >sources.list
  fetch update
  fetch install --download-only $3
fi
[ -z "$4" ] || (cd archives && fetch download $4)
for package in archives/*.deb; do dpkg-deb --extract "$package" root; done
for tool in iptables ip6tables; do
  for part in '' -save -restore; do ln -sf "$tool-nft$part" "root/usr/sbin/$tool$part"; done
done
mv root "$1"
rm -rf "$1.part"
`

export interface DebianPackages {
  /** The Debian suite, such as `trixie` or `sid`. */
  readonly suite: string
  /** Packages to unpack with all their dependencies. They must include iptables, directly or as a dependency. */
  readonly packages: readonly string[]
  /** Packages to unpack without their dependencies. */
  readonly alone?: readonly string[]
  /** Debian's name, such as `arm64`. Default: this machine's. */
  readonly architecture?: string
  /** For `NAME=VERSION`: a time at which the suite had it. If the mirror has moved on, snapshot.debian.org serves it. */
  readonly snapshot?: string
}

/**
 * Unpacks packages into `<name>-<suite>` in `cacheDirectory`, unless a test has done so before.
 * @returns that directory, which all test processes share and keep.
 * @throws when the packages cannot be fetched.
 */
export function unpackDebian(
  name: string,
  { suite, packages, alone = [], architecture = '', snapshot = '' }: DebianPackages,
): string {
  const directory = join(cacheDirectory(), `${name}-${suite}`)
  if (existsSync(directory)) return directory
  const args = [directory, suite, packages.join(' '), alone.join(' '), architecture, snapshot]
  const done = spawnSync(...online('flock', `${directory}.lock`, 'sh', '-euc', script, 'sh', ...args), {
    encoding: 'utf8',
    env: { ...process.env, LC_ALL: 'C' },
  })
  if (done.status !== 0) throw new Error(`cannot fetch ${name} of Debian ${suite}: ${done.stderr.trim()}`)
  return directory
}
