import type { KernelEntry } from './entries.js'
import type { Iptables } from './iptables.js'
import type { Programs } from './programs.js'

/**
 * Prepares a host that did not forward packets until now. Others must not use it as their router, so it forwards only
 * what somebody accepts, as with engines that turn on forwarding. And a host that forwards IPv6 ignores router
 * advertisements, by which it may have its own default route, unless each interface says otherwise.
 * @param sysctls as they are before forwarding is turned on.
 */
export async function prepareForwarding(
  programs: Programs,
  iptables: Iptables,
  sysctls: KernelEntry,
): Promise<void> {
  if (sysctls.get('net.ipv4.ip_forward') === '0') await iptables.closeForwarding(4)
  if (sysctls.get('net.ipv6.conf.all.forwarding') !== '0') return
  await iptables.closeForwarding(6)
  await programs.run('sh', ['-c', keepAdvertisements])
}

/** 1 stands for: unless the host forwards; 2: even if it does. */
const keepAdvertisements = `
  for file in /proc/sys/net/ipv6/conf/*/accept_ra; do
    if [ "$(cat "$file")" = 1 ]; then echo 2 >"$file"; fi
  done`
