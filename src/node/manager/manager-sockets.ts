import type { Env } from '../../env/env.js'
import type { Manager } from '../../manager/manager.js'
import { PeerClose } from '../../raft/transport/index.js'
import { asksForLogs, CloseCode, maxManagerMessageBytes, webSocketConnection } from '../../wire/index.js'
import type { SocketRoute } from '../cluster-port/cluster-server.js'
import { maxWitnessFrameBytes, sessionCost, witnessCost } from '../cluster-port/costs.js'
import { relayPath } from './leader-calls.js'
import { peerConnection } from '../cluster-port/peer-socket.js'
import { raftPath } from '../raft-store/raft-dial.js'
import { sessionPath } from '../membership/manager-client.js'
import type { RaftStore } from '../raft-store/raft-store.js'

const startingText = 'this manager is starting'
/**
 * A node's log data counts less towards its rate limit for this long each time the manager asks it for logs.
 * During a stream, the manager asks many times per second.
 */
const wantsLogsMs = 5000
/** Caps the send buffer of a witness's socket. Otherwise a witness that stops reading would exhaust our memory. */
const maxUnreadBytes = 64 * 1024

/** Returns the running manager and its Raft store, or undefined while the manager is still starting. */
type FindServer = () => { readonly manager: Manager; readonly raftStore: RaftStore } | undefined

/** WebSockets that other nodes can open on a manager's port, by path. */
export function managerSockets(env: Env, running: FindServer): ReadonlyMap<string, SocketRoute> {
  return new Map([
    [sessionPath, sessionRoute(env, running)],
    [relayPath, relayRoute(running)],
    [raftPath, raftRoute(running)],
  ])
}

/** The route for agent sessions. Every manager accepts them, and followers relay them to the leader. */
function sessionRoute(env: Env, running: FindServer): SocketRoute {
  return {
    roles: ['manager', 'worker', 'witness'],
    acceptsRemoved: true,
    isOnePerTurn: true,
    accept: (socket, peer, remoteAddress, share) => {
      let askedForLogsMs = -Infinity
      const wantsLogs = () => env.monotonicMs() - askedForLogsMs < wantsLogsMs
      share?.limit(socket, (data, isBinary) => sessionCost(data, isBinary, wantsLogs()))
      const noteLogs = (data: string | Uint8Array) => {
        if (asksForLogs(data)) askedForLogsMs = env.monotonicMs()
      }
      const manager = running()?.manager
      if (manager === undefined) socket.close(CloseCode.NotLeader, startingText)
      else manager.dispatcher.accept(webSocketConnection(socket, noteLogs), peer, remoteAddress)
    },
  }
}

/** The WebSocket route over which followers relay their agents' sessions to the leader. */
function relayRoute(running: FindServer): SocketRoute {
  return {
    roles: ['manager'],
    maxMessageBytes: maxManagerMessageBytes,
    accept: (socket, peer) => {
      const manager = running()?.manager
      if (manager === undefined) socket.close(CloseCode.NotLeader, startingText)
      else manager.dispatcher.acceptRelay(webSocketConnection(socket), peer)
    },
  }
}

function raftRoute(running: FindServer): SocketRoute {
  return {
    roles: ['manager', 'witness'],
    maxMessageBytes: maxManagerMessageBytes,
    maxLimitedBytes: maxWitnessFrameBytes,
    acceptsExpired: true,
    // A demoted manager must connect to learn of its removal. Otherwise, managers that come back together after
    // `--force-new-cluster` would form a quorum of their own.
    acceptsDemoted: true,
    isOnePerTurn: true,
    accept: (socket, { nodeId, role }, _remoteAddress, share) => {
      share?.limit(socket, (data) => {
        if (socket.bufferedAmount > maxUnreadBytes) socket.terminate()
        return witnessCost(data)
      })
      const node = { nodeId, isWitness: role === 'witness', isDemoted: role === 'worker' }
      const transport = running()?.raftStore.transport
      if (transport === undefined) socket.close(PeerClose.NotReady, startingText)
      else transport.accept(peerConnection(socket), node)
    },
  }
}
