import { tunnelAddress } from '../addresses.js'
import type { DataPathNetwork, DataPathNode, NetworkTables } from '../../../model/data-path.js'
import { firstVxlanId } from '../../../model/reserved-ranges.js'
import { families } from './families.js'
import { meshDevice } from './mesh-nodes.js'
import { nftChain, nftMap, nftSet } from './nft.js'
import { remember } from './remember.js'
import type { Underlay } from './underlay.js'

/**
 * Makes sure that only the VXLAN devices of nodes can send overlay traffic.
 *
 * The VXLAN ID cannot decide this. With UDP segmentation offload, any user can send many datagrams as one packet, and
 * nftables sees only the first ID. All datagrams share the IP header and the packet's metadata, so the rules use those:
 *
 * 1. The sending host lowers the TTL of every packet to the VXLAN port that does not come from one of our devices.
 * 2. The receiving host tags each packet with its sender: a node, a node inside the tunnel, or a stranger. The tag is the
 *    packet's priority, because the kernel clears marks when a packet changes its network namespace.
 * 3. Behind the VXLAN device, each network accepts only the tags of its own nodes.
 */

/** The VXLAN device in the namespace of an overlay network. */
export const overlayDevice = 'vx0'

/** Half of the kernel's default TTL. Nodes, and other users of the port, can be this many routers apart. */
const foreignTtl = 32

const tagOf = (index: number, isInTunnel: boolean) => `${isInTunnel ? '5b02' : '5b01'}:${index.toString(16)}`
const strangerTag = '5b00:1'

/** In the postrouting hook, a VXLAN packet has its device as input interface, and a socket's packet has none. */
const isNotOurDevice = `iifname != { "${overlayDevice}", "${meshDevice}" }`

/** Steps 1 and 2, for the host's namespace. */
export function vxlanSenderRules(tables: NetworkTables, underlay: Underlay): readonly string[] {
  const { port, nodes, nodeId } = tables
  const networks = [...tables.networks.values()].map(({ network }) => network)
  const lowerTtl = families.map(
    ({ ttl }) => `udp dport ${port} ${ttl} > ${foreignTtl} ${ttl} set ${foreignTtl}`,
  )
  const lowIds = networks.map(({ vxlanId }) => vxlanId).filter((id) => id < firstVxlanId)
  return [
    ...tagMaps(
      nodes,
      nodeId,
      networks.some(({ encrypted }) => encrypted),
    ),
    nftChain('sk_guard-vxlan-forward', ['type filter hook forward priority -2; policy accept;', ...lowerTtl]),
    nftChain('sk_guard-vxlan-out', [
      'type filter hook postrouting priority 105; policy accept;',
      `${isNotOurDevice} oifname "skwg*" drop`,
      ...lowerTtl.map((rule) => `${isNotOurDevice} ${rule}`),
      // If a container's flow left the host from this port, the kernel would hand it the peers' packets as responses.
      `udp sport ${port} ct direction original ct status snat oifname != { "skg*", "${meshDevice}" } drop`,
    ]),
    nftChain('sk_guard-vxlan-in', [
      'type filter hook input priority -6; policy accept;',
      `udp dport ${port} goto sk_vxlan`,
      'iifname "skwg*" drop',
    ]),
    nftChain('sk_vxlan', [
      `meta priority set ${strangerTag}`,
      // Containers and users of this host can forge a node's address, but not the interface.
      'iifname "skwg*" jump sk_tag',
      ...(underlay.device === undefined ? [] : [`iifname "${underlay.device}" jump sk_tag`]),
      'iifname != "lo" fib saddr . iif oif exists jump sk_tag',
      // Other users of the port on this host take IDs from below.
      `@th,96,24 { ${[`${firstVxlanId}-${2 ** 24 - 1}`, ...lowIds].join(', ')} } drop`,
    ]),
    nftChain(
      'sk_tag',
      families.map(
        ({ ip, ttl, name }) =>
          `${ttl} > ${foreignTtl} meta priority set ${ip} saddr map @${name('sk_tags')} accept`,
      ),
    ),
  ]
}

const tagMaps = remember((nodes: NetworkTables['nodes'], nodeId: string, hasTunnel: boolean) => {
  const peers = [...nodes.values()].filter(({ id, simulated }) => id !== nodeId && simulated !== true)
  const inTunnel = hasTunnel ? peers : []
  // A map, because `nft` refuses two tags for one address.
  const tags = new Map([
    ...peers.filter(({ addr }) => addr !== '').map(({ addr, index }) => [addr, tagOf(index, false)] as const),
    ...inTunnel.map(({ index }) => [tunnelAddress(index), tagOf(index, true)] as const),
  ])
  const elements = [...tags].map(([address, tag]) => `${address} : ${tag}`)
  return families.map(({ name, type, is }) =>
    nftMap(name('sk_tags'), `${type} : classid`, elements.filter(is)),
  )
})

/**
 * Step 3. Packets have no tag while the host's rules are missing. Then a plain network stays up, and an encrypted one
 * stays closed.
 * @param peers the other nodes that may send to the network.
 */
export function vxlanReceiverRules(
  device: string,
  { encrypted }: DataPathNetwork,
  peers: readonly Pick<DataPathNode, 'index'>[],
): readonly string[] {
  return [
    peersSet(peers, encrypted),
    nftChain('sk_guard-peers', [
      'type filter hook prerouting priority -470; policy accept;',
      `iifname "${device}" meta priority != @sk_peers drop`,
    ]),
  ]
}

const peersSet = remember((peers: readonly Pick<DataPathNode, 'index'>[], encrypted: boolean) => {
  const tags = peers.map(({ index }) => tagOf(index, encrypted))
  return nftSet('sk_peers', 'classid', encrypted ? tags : ['none', ...tags])
})
