import type { TunnelPeer, PeerState, DeviceState } from './peers.js'

/** Reads `wg show all dump`. Devices of others are in it too. */
export function parseDump(dump: string): ReadonlyMap<string, DeviceState> {
  const devices = new Map<string, DeviceState & { readonly peers: Map<string, PeerState> }>()
  for (const line of dump.split('\n')) {
    const fields = line.split('\t')
    const [name = '', key = '', , third = '', fourth = '', fifth = '0'] = fields
    // A device has 5 fields, a peer 9.
    if (fields.length === 5) devices.set(name, { privateKey: key, port: Number(third), peers: new Map() })
    if (fields.length === 9) {
      devices
        .get(name)
        ?.peers.set(key, { endpoint: third, allowedIps: fourth, handshakeMs: Number(fifth) * 1000 })
    }
  }
  return devices
}

export interface PeerChanges {
  /** Peers to add or to change. */
  readonly set: readonly TunnelPeer[]
  /** Public keys. */
  readonly remove: readonly string[]
}

/**
 * Only peers that differ are touched, because setting allowed addresses drops packets for a moment. A peer that is
 * connected from another address stays there: the way may lead through address translation.
 */
export function peerChanges(
  desired: readonly TunnelPeer[],
  actual: ReadonlyMap<string, PeerState>,
  isConnected: (peer: PeerState) => boolean,
): PeerChanges {
  const keys = new Set(desired.map(({ publicKey }) => publicKey))
  return {
    set: desired.filter(({ publicKey, endpoint, allowedIps }) => {
      const peer = actual.get(publicKey)
      if (peer === undefined || peer.allowedIps !== allowedIps) return true
      return peer.endpoint !== endpoint && !isConnected(peer)
    }),
    remove: [...actual.keys()].filter((key) => !keys.has(key)),
  }
}

/**
 * Input for `wg addconf`. Keepalives hold sessions ready in both slots, and keep open the firewalls that remember
 * connections.
 */
export function peerConfig(peers: readonly TunnelPeer[]): string {
  return peers
    .map(
      ({ publicKey, endpoint, allowedIps }) =>
        `[Peer]\nPublicKey = ${publicKey}\nEndpoint = ${endpoint}\nAllowedIPs = ${allowedIps}\nPersistentKeepalive = 25\n`,
    )
    .join('')
}
