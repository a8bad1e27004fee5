import { tunnelAddress, tunnelSubnet } from '../addresses.js'
import type { DataPathNetwork, DataPathNode, NetworkTables } from '../../../model/networks/data-path.js'
import { hasTunnels, type EncryptionPhase } from '../../../model/networks/encryption.js'
import { firstVxlanId } from '../../../model/networks/reserved-ranges.js'
import { families } from './families.js'
import { meshDevice } from './mesh-nodes.js'
import { nftChain, nftMap, nftSet } from './nft.js'
import { memoize } from '../../../env/memoize.js'
import type { Underlay } from './underlay.js'

/**
 * Prevents forged overlay traffic: only the VXLAN devices of swarm nodes may send it.
 *
 * Filtering by VXLAN ID is not enough. With UDP segmentation offload, any user can send many datagrams as one packet,
 * and nftables sees only the ID of the first. So the rules rely on what all of these datagrams share, the IP header and
 * the packet's metadata:
 *
 * 1. The sending host lowers the TTL of every packet to the VXLAN port that does not come from one of Skep's devices.
 * 2. The receiving host tags each packet with its sender: a node (directly or through the encrypted tunnel) or an
 * unknown host. The tag goes in the packet's priority field, because the kernel clears marks between namespaces.
 * 3. From each network's VXLAN device, a rule accepts only packets tagged with one of that network's nodes.
 */

/** The VXLAN device in the namespace of an overlay network. */
export const overlayDevice = 'vx0'

/**
 * The TTL cap for packets that other processes send to the VXLAN port. Receivers treat a higher TTL as proof that a
 * packet came from one of Skep's VXLAN devices. The cap is half the kernel's default TTL of 64, so both kinds of
 * packets can still travel about 32 hops.
 */
const foreignTtl = 32

const formatTag = (index: number, isInTunnel: boolean) =>
  `${isInTunnel ? '5b02' : '5b01'}:${index.toString(16)}`
const unknownSenderTag = '5b00:1'

const ourDevices = `{ "${overlayDevice}", "${meshDevice}" }`

/**
 * Matches packets that were not sent by Skep's VXLAN devices. In the postrouting hook, a packet from a VXLAN device has
 * that device as its input interface, whereas a packet from a socket has none.
 */
const isNotOurDevice = `iifname != ${ourDevices}`

/**
 * Returns the nftables rules for the host's namespace. They cap the TTL of VXLAN packets that other processes send, and
 * tag each incoming VXLAN packet with its sender.
 */
export function buildVxlanSenderRules(tables: NetworkTables, underlay: Underlay): readonly string[] {
  const { port, nodes, nodeId } = tables
  const networks = [...tables.networks.values()].map(({ network }) => network)
  const lowerTtl = families.map(
    ({ ttl }) => `udp dport ${port} ${ttl} > ${foreignTtl} ${ttl} set ${foreignTtl}`,
  )
  const lowIds = networks.map(({ vxlanId }) => vxlanId).filter((id) => id < firstVxlanId)
  const hasOurId = `@th,96,24 { ${[`${firstVxlanId}-${2 ** 24 - 1}`, ...lowIds].join(', ')} }`
  const { encryption } = underlay
  // The nodes of an encrypted swarm check the tunnel with pings.
  const acceptPings = (side: 'iifname' | 'oifname') =>
    hasTunnels(encryption)
      ? [`${side} "skwg*" ip daddr ${tunnelSubnet} icmp type { echo-request, echo-reply } accept`]
      : []
  // Drop unencrypted VXLAN packets, in case a device has not been switched to the tunnel.
  const dropPlain = `iifname ${ourDevices} oifname != "skwg*" udp dport ${port} ${hasOurId} drop`
  const tagPlain = [
    ...(underlay.device === undefined ? [] : [`iifname "${underlay.device}" jump sk_tag`]),
    'iifname != "lo" fib saddr . iif oif exists jump sk_tag',
  ]
  return [
    ...tagMaps(nodes, nodeId, hasTunnels(encryption) || networks.some(({ encrypted }) => encrypted)),
    nftChain('sk_filter-vxlan-forward', [
      'type filter hook forward priority -2; policy accept;',
      ...lowerTtl,
    ]),
    nftChain('sk_filter-vxlan-out', [
      'type filter hook postrouting priority 105; policy accept;',
      ...acceptPings('oifname'),
      `${isNotOurDevice} oifname "skwg*" drop`,
      ...(encryption === 'on' ? [dropPlain] : []),
      ...lowerTtl.map((rule) => `${isNotOurDevice} ${rule}`),
      // Drop a container's outgoing flow if masquerading gave it the VXLAN port as its source port. Otherwise conntrack
      // would mistake other nodes' VXLAN packets for replies, and deliver them to that container.
      `udp sport ${port} ct direction original ct status snat ct status & dnat == 0 drop`,
    ]),
    nftChain('sk_filter-vxlan-in', [
      'type filter hook input priority -6; policy accept;',
      `udp dport ${port} goto sk_vxlan`,
      ...acceptPings('iifname'),
      'iifname "skwg*" drop',
    ]),
    nftChain('sk_vxlan', [
      `meta priority set ${unknownSenderTag}`,
      // Trust the source address only on the expected interfaces, because local containers and users can spoof it.
      'iifname "skwg*" jump sk_tag',
      ...(encryption === 'on' ? [] : tagPlain),
      // Packets that get here are untrusted. Drop them only if they carry one of Skep's VXLAN IDs, because other
      // processes may share this port, using lower IDs.
      `${hasOurId} drop`,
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

const tagMaps = memoize((nodes: NetworkTables['nodes'], nodeId: string, hasTunnel: boolean) => {
  const peers = [...nodes.values()].filter(({ id, simulated }) => id !== nodeId && simulated !== true)
  const inTunnel = hasTunnel ? peers : []
  // The `Map` removes duplicate addresses, because `nft` rejects a map with two values for one key.
  const tags = new Map([
    ...peers
      .filter(({ addr }) => addr !== '')
      .map(({ addr, index }) => [addr, formatTag(index, false)] as const),
    ...inTunnel.map(({ index }) => [tunnelAddress(index), formatTag(index, true)] as const),
  ])
  const elements = [...tags].map(([address, tag]) => `${address} : ${tag}`)
  return families.map(({ name, type, is }) =>
    nftMap(name('sk_tags'), `${type} : classid`, elements.filter(is)),
  )
})

/**
 * Returns the nftables rules that make an overlay network accept packets only from nodes that belong to it. They check
 * the sender tag that the rules from `buildVxlanSenderRules` put on each packet. If those rules are missing, packets arrive
 * untagged: an unencrypted network accepts such packets, and an encrypted one drops them.
 * @param peers the other nodes that may send to the network.
 */
export function buildVxlanReceiverRules(
  device: string,
  { encrypted }: DataPathNetwork,
  peers: readonly Pick<DataPathNode, 'index'>[],
  encryption?: EncryptionPhase,
): readonly string[] {
  const acceptsPlain = !encrypted && encryption !== 'on'
  return [
    peersSet(peers, acceptsPlain, encrypted || hasTunnels(encryption)),
    nftChain('sk_filter-peers', [
      'type filter hook prerouting priority -470; policy accept;',
      `iifname "${device}" meta priority != @sk_peers drop`,
    ]),
  ]
}

const peersSet = memoize(
  (peers: readonly Pick<DataPathNode, 'index'>[], acceptsPlain: boolean, acceptsTunnel: boolean) => {
    const plain = acceptsPlain ? ['none', ...peers.map(({ index }) => formatTag(index, false))] : []
    const inTunnel = acceptsTunnel ? peers.map(({ index }) => formatTag(index, true)) : []
    return nftSet('sk_peers', 'classid', [...plain, ...inTunnel])
  },
)
