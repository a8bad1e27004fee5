import type { Iptables } from './iptables.js'
import type { CommandRunner } from './command-runner.js'

const ipv6Forwarding = 'net.ipv6.conf.all.forwarding'

/**
 * Prepares a host on which IP forwarding is about to be enabled. Sets the FORWARD policy to DROP, as engines do, so
 * that other machines cannot use the host as a router. Also keeps IPv6 router advertisements accepted, because a
 * forwarding host ignores them by default and could lose its default route.
 * @param sysctls the values before forwarding is enabled.
 */
export async function prepareForwarding(
  runner: CommandRunner,
  iptables: Iptables,
  sysctls: ReadonlyMap<string, string>,
): Promise<void> {
  if (sysctls.get('net.ipv4.ip_forward') === '0') await iptables.closeForwarding(4)
  if (sysctls.get(ipv6Forwarding) !== '0') return
  await iptables.closeForwarding(6)
  await runner.run('sh', ['-c', keepAdvertisements])
}

/** Changes `accept_ra` from 1 (accept unless forwarding) to 2 (accept even when forwarding). */
const keepAdvertisements = `
  for file in /proc/sys/net/ipv6/conf/*/accept_ra; do
    if [ "$(cat "$file")" = 1 ]; then echo 2 >"$file"; fi
  done`
