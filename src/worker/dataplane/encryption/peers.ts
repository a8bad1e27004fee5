import { isIPv6 } from 'node:net'
import type { DataPathNode, NetworkTables } from '../../../model/data-path.js'
import { tunnelAddress } from '../addresses.js'
import { deviceOf, portOf, slots, type KeySlot } from './slots.js'

/** Another node as a peer of one of this node's WireGuard devices. */
export interface TunnelPeer {
  readonly publicKey: string
  /** The peer's address and UDP port, such as `10.77.0.2:51820`. */
  readonly endpoint: string
  /** The peer's tunnel address, such as `243.0.0.2/32`. It is routed to the peer, and is its only valid source. */
  readonly allowedIps: string
}

/**
 * Returns the other non-simulated nodes that share an encrypted network with this one. An encrypted ingress network
 * includes all nodes.
 */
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

/** Whether the peer had a recent handshake. Ignores a timestamp that a clock change has left far in the future. */
export const isConnected = (peer: PeerState | undefined, nowMs: number): boolean =>
  peer !== undefined && Math.abs(nowMs - peer.handshakeMs) < sessionMs

/**
 * Each node has two WireGuard devices, which take turns carrying the traffic. Returns the nodes that are reachable only
 * through the idle one. This happens if a firewall blocks the active device's port, or if a node has not yet received
 * our newest key.
 * @param preferred the device whose turn it is.
 * @param devices the WireGuard devices, by name.
 */
export function strayNodes(
  nodes: readonly DataPathNode[],
  preferred: KeySlot,
  devices: ReadonlyMap<string, DeviceState>,
  nowMs: number,
): readonly DataPathNode[] {
  const responds = ({ publicKeys }: DataPathNode, slot: KeySlot) =>
    isConnected(devices.get(deviceOf(slot))?.peers.get(publicKeys?.[slot] ?? ''), nowMs)
  return nodes.filter((node) => slots.every((slot) => responds(node, slot) === (slot !== preferred)))
}

export interface PeerState {
  readonly endpoint: string
  readonly allowedIps: string
  /** Time of the latest handshake in Unix milliseconds, or 0 if there was none. */
  readonly handshakeMs: number
}

/** The state of a WireGuard device, as `wg` reports it. */
export interface DeviceState {
  /** The private key in base64, or `(none)` if the device has no key yet. */
  readonly privateKey: string
  readonly port: number
  /** The device's peers, by public key. */
  readonly peers: ReadonlyMap<string, PeerState>
}
