import { isIPv6 } from 'node:net'
import type { DataPathNode, NetworkTables } from '../../../model/data-path.js'
import { tunnelAddress } from '../addresses.js'
import { deviceOf, portOf, slots, type KeySlot } from './slots.js'

/** Another node at one of this node's WireGuard devices. */
export interface TunnelPeer {
  readonly publicKey: string
  /** `10.77.0.2:51820` */
  readonly endpoint: string
  /** `243.0.0.2/32`: what it may send from, and what is sent to it. */
  readonly allowedIps: string
}

/** Real other nodes with which this one shares an encrypted network. All nodes are in the routing mesh. */
export function peerNodes({ nodeId, nodes, networks }: NetworkTables): readonly DataPathNode[] {
  const encrypted = [...networks.values()].filter(({ network }) => network.encrypted)
  const ids = new Set(
    encrypted.some(({ network }) => network.ingress)
      ? nodes.keys()
      : encrypted.flatMap(({ endpoints }) => [...endpoints.values()].map((endpoint) => endpoint.nodeId)),
  )
  ids.delete(nodeId)
  return [...ids]
    .flatMap((id) => nodes.get(id) ?? [])
    .filter(({ publicKeys, simulated }) => publicKeys !== undefined && simulated !== true)
}

export function peersOf(nodes: readonly DataPathNode[], slot: KeySlot): readonly TunnelPeer[] {
  return nodes.flatMap(({ publicKeys, addr, index }) => {
    const publicKey = publicKeys?.[slot]
    if (publicKey === undefined) return []
    const host = isIPv6(addr) ? `[${addr}]` : addr
    return [{ publicKey, endpoint: `${host}:${portOf(slot)}`, allowedIps: `${tunnelAddress(index)}/32` }]
  })
}

/** WireGuard renews a session that is in use after two minutes, and drops it after three. */
const sessionMs = 180_000

/** A handshake in the future was before the clock was set back: nobody knows how old it is. */
export const isConnected = (peer: PeerState | undefined, nowMs: number): boolean =>
  peer !== undefined && Math.abs(nowMs - peer.handshakeMs) < sessionMs

/**
 * Nodes that are reached by the other slot than the preferred one, because they answer only there: a firewall lets one
 * port pass, or the node has not learned our newest key.
 * @param devices by device name.
 */
export function strayNodes(
  nodes: readonly DataPathNode[],
  preferred: KeySlot,
  devices: ReadonlyMap<string, DeviceState>,
  nowMs: number,
): readonly DataPathNode[] {
  const answers = ({ publicKeys }: DataPathNode, slot: KeySlot) =>
    isConnected(devices.get(deviceOf(slot))?.peers.get(publicKeys?.[slot] ?? ''), nowMs)
  return nodes.filter((node) => slots.every((slot) => answers(node, slot) === (slot !== preferred)))
}

export interface PeerState {
  readonly endpoint: string
  readonly allowedIps: string
  /** Unix milliseconds of the latest handshake; 0: none yet. */
  readonly handshakeMs: number
}

/** What `wg` tells of a device. */
export interface DeviceState {
  /** `(none)` if it has none yet. */
  readonly privateKey: string
  readonly port: number
  /** By public key. */
  readonly peers: ReadonlyMap<string, PeerState>
}
