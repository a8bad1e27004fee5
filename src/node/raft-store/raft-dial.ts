import { lenientTlsOptions, nodeTlsOptions, peerIdentity, type KeyReadWriter } from '../../ca/index.js'
import type { IoEnv } from '../../env/io.js'
import { SwarmError } from '../../model/errors.js'
import { decodeMemberContext } from '../../raft/index.js'
import type { Dial } from '../../raft/transport/index.js'
import { defaultClusterPort, parseHostPort } from '../cluster-port/addresses.js'
import { maxWitnessFrameBytes, witnessCost } from '../cluster-port/costs.js'
import { FairShare, limitedSocketOptions, refusePings } from '../cluster-port/fair-share.js'
import { openSocket } from '../cluster-port/open-socket.js'
import { peerConnection } from '../cluster-port/peer-socket.js'

export const raftPath = '/raft'

const handshakeTimeoutMs = 2000

/**
 * Returns a function that connects to a Raft member at its recorded address, and verifies its node ID. It accepts
 * expired certificates, because renewing them requires a leader, and electing one requires these connections.
 */
export function dialMember(env: IoEnv, keys: KeyReadWriter): Dial {
  return async (member) => {
    const context = decodeMemberContext(member.context)
    const address = parseHostPort(context?.addr ?? '', defaultClusterPort)
    if (context === undefined || address === undefined)
      throw new Error(`member ${member.id} has no usable address`)
    const socket = await openSocket(env, address, raftPath, {
      tls: lenientTlsOptions(nodeTlsOptions(keys.credentials, context.nodeId)),
      timeoutMs: handshakeTimeoutMs,
      verify: (connection) => {
        const identity = peerIdentity(connection, { rootPem: keys.credentials.rootPem, nowMs: env.nowMs() })
        if (identity?.nodeId === context.nodeId && identity.role !== 'worker') return
        throw new SwarmError('Unauthenticated', `another node answers at ${context.addr}`)
      },
      // Use strict limits, because the peer may be a witness (a vote-only member) rather than a full manager. They are
      // sufficient, because on this connection the peer only sends acks for pings and snapshots.
      limits: { ...limitedSocketOptions, maxPayload: maxWitnessFrameBytes, allowSynchronousEvents: false },
    })
    refusePings(socket)
    new FairShare(env).limit(socket, witnessCost)
    return peerConnection(socket)
  }
}
