// Lets the host's firewall see the container's port of a published port, as under Compose.
//
// The host's DNAT keeps the published port, by which the gateway namespace tells the services apart. So one chain
// rewrites each packet's port before the user's forward chains, and another restores it after them. Connection tracking
// sees neither change, so open connections survive when the choice of `user-rules.ts` changes.
import type { Gateway } from '../gateway.js'
import { families, getFamily, type Family } from './families.js'
import { nftChain, nftMap, type NftName } from './nft.js'
import { claimKey, type PublishedPort, type ReservedPorts } from './published.js'

/** Returns the maps from each published port to the port that the firewall sees, if that is another one. */
export function buildFirewallPortMaps(
  ports: readonly PublishedPort[],
  reserved: ReservedPorts,
): readonly string[] {
  const published = ports.filter((port) => reserved.has(claimKey(port)))
  return families.map(({ ip, name }) => {
    // The `Map` removes duplicate ports, because `nft` rejects a map with two values for one key.
    const elements = new Map(
      published.flatMap(({ protocol, port, firewall }) => {
        const shown = firewall?.ports[ip] ?? port
        return shown === port ? [] : [[`${protocol} . ${port}`, shown] as const]
      }),
    )
    const lines = [...elements].map(([key, shown]) => `${key} : ${shown}`)
    return nftMap(name('sk_shown'), 'inet_proto . inet_service : inet_service', lines)
  })
}

export const buildFirewallPortChains = (gateway: Gateway): readonly string[] => [
  // Runs after the table `mangle`, whose rules skepd does not read.
  rewritePort(
    'sk_show-port',
    -149,
    gateway,
    ({ name }) => `meta l4proto . th dport map @${name('sk_shown')}`,
  ),
  rewritePort('sk_restore-port', 1000, gateway, () => 'ct reply proto-src'),
]

function rewritePort(
  name: NftName,
  priority: number,
  { subnets }: Gateway,
  port: (family: Family) => string,
) {
  return nftChain(name, [
    `type filter hook forward priority ${priority}; policy accept;`,
    ...subnets.flatMap(({ router }) => {
      const family = getFamily(router)
      // REJECT answers only packets with a valid checksum. `th` leaves the checksum alone: 0 means that UDP has none.
      return ['tcp dport', 'udp checksum != 0 udp dport', 'meta l4proto { udp, sctp } th dport'].map(
        (field) =>
          `${family.ip} daddr ${router} ct direction original ct status dnat ${field} set ${port(family)} accept`,
      )
    }),
  ])
}
