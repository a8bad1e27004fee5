import { tunnelAddress } from '../addresses.js'
import type { DataPathNetwork, DataPathNode, NetworkTables } from '../../../model/data-path.js'
import { firstVxlanId } from '../../../model/reserved-ranges.js'
import { families } from './families.js'
import { meshDevice } from './mesh-nodes.js'
import { nftChain, nftMap, nftSet } from './nft.js'
import { remember } from './remember.js'
import type { Underlay } from './underlay.js'

/**
 * Ensures that only nodes' VXLAN devices can send overlay traffic.
 *
 * Filtering by VXLAN ID is not enough. With UDP segmentation offload, any user can send many datagrams as one packet,
 * and nftables sees only the first ID. All these datagrams share the IP header and the packet's metadata, so the rules
 * use those:
 *
 * 1. The sending host lowers the TTL of every packet to the VXLAN port that does not come from one of Skep's devices.
 * 2. The receiving host tags each packet with its sender: a node, a node inside the tunnel, or an unknown host. The tag
 * is stored as the packet's priority, because the kernel clears marks when a packet moves to another namespace.
 * 3. Behind its VXLAN device, each network accepts only the tags of its own nodes.
 */

/** The VXLAN device in the namespace of an overlay network. */
export const overlayDevice = 'vx0'

/**
 * Packets to the VXLAN port that do not come from Skep's devices get at most this TTL, and receivers trust only a
 * higher one. It is half the kernel's default, so trusted and untrusted packets can both cross about this many routers.
 */
const foreignTtl = 32

const tagOf = (index: number, isInTunnel: boolean) => `${isInTunnel ? '5b02' : '5b01'}:${index.toString(16)}`
const strangerTag = '5b00:1'

/**
 * Matches packets that were not sent by Skep's VXLAN devices. In the postrouting hook, a packet from a VXLAN device has
 * that device as its input interface, whereas a packet from a socket has none.
 */
const isNotOurDevice = `iifname != { "${overlayDevice}", "${meshDevice}" }`

/** Returns the host rules that cap the TTL of other programs' VXLAN packets, and tag incoming ones by sender. */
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
      // Drops masqueraded flows whose source port is the VXLAN port. Conntrack would treat other nodes' VXLAN packets
      // as replies, and deliver them to the container.
      `udp sport ${port} ct direction original ct status snat oifname != { "skg*", "${meshDevice}" } drop`,
    ]),
    nftChain('sk_guard-vxlan-in', [
      'type filter hook input priority -6; policy accept;',
      `udp dport ${port} goto sk_vxlan`,
      'iifname "skwg*" drop',
    ]),
    nftChain('sk_vxlan', [
      `meta priority set ${strangerTag}`,
      // Also checks the input interface, because local containers and users can spoof a node's source address.
      'iifname "skwg*" jump sk_tag',
      ...(underlay.device === undefined ? [] : [`iifname "${underlay.device}" jump sk_tag`]),
      'iifname != "lo" fib saddr . iif oif exists jump sk_tag',
      // Drops untrusted packets only for Skep's VXLAN IDs, because other programs on this port use lower ones.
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
  // The `Map` removes duplicate addresses, because `nft` rejects a map with two values for one key.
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
 * Returns the rules that make a network accept packets only from its own nodes, based on the sender tag that
 * `vxlanSenderRules` sets. If those host rules are missing, packets have no tag: an unencrypted network then accepts
 * them, and an encrypted one drops them.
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
