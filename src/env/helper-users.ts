/**
 * The uid and gid of each helper process that needs no privileges. Any process can signal another of the same uid, so
 * each helper has its own uid. Debian reserves this range, and systemd leaves it unused. It is below 65536, so it also
 * exists in user namespaces.
 */
const helperIds = { dnsServer: 65_520, ipv6Proxy: 65_521 } as const

/** Permanently drops root privileges. */
export function becomeUser(helper: keyof typeof helperIds): void {
  process.setgroups?.([])
  process.setgid?.(helperIds[helper])
  process.setuid?.(helperIds[helper])
}
