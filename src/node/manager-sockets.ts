import type { WebSocket } from 'ws'
import type { Env } from '../env/env.js'
import type { Manager } from '../manager/manager.js'
import { PeerClose } from '../raft/transport/index.js'
import { asksForLogs, CloseCode, maxManagerMessageBytes, webSocketConnection } from '../wire/index.js'
import type { SocketRoute } from './cluster-port/cluster-server.js'
import { maxWitnessFrameBytes, sessionCost, witnessCost } from './cluster-port/costs.js'
import { relayPath } from './leader-calls.js'
import { logsPath, serveLogs } from './log-relay.js'
import { peerConnection } from './cluster-port/peer-socket.js'
import { raftPath } from './raft-dial.js'
import { sessionPath } from './manager-client.js'
import type { Replica } from './replica.js'
import { tunnelPath, type Tunnels } from './tunnels.js'

const startingText = 'this manager is starting'
/**
 * A node gets a higher rate limit for this long after the manager last requested log data from it. While logs are
 * streaming, the manager sends such requests many times per second.
 */
const wantsLogsMs = 5000
/** Limits the data queued for a witness, because a witness that never reads from its socket would exhaust memory. */
const maxUnreadBytes = 64 * 1024

/** Undefined until the manager has started. */
type FindServer = () => { readonly manager: Manager; readonly replica: Replica } | undefined

/** WebSockets that other nodes can open on a manager's port, by path. */
export function managerSockets(
  env: Env,
  running: FindServer,
  tunnels: Tunnels,
): ReadonlyMap<string, SocketRoute> {
  return new Map([
    [sessionPath, sessionRoute(env, running)],
    [relayPath, relayRoute(running)],
    [logsPath, logsRoute(env, running)],
    [tunnelPath, { roles: ['manager', 'worker'], accept: (socket, peer) => tunnels.accept(socket, peer) }],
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

/** The route on which the leader accepts sessions that followers relay. */
function relayRoute(running: FindServer): SocketRoute {
  return managersOnly(running, (socket, manager) =>
    manager.dispatcher.acceptRelay(webSocketConnection(socket)),
  )
}

function logsRoute(env: Env, running: FindServer): SocketRoute {
  return managersOnly(running, (socket, { dispatcher }) =>
    serveLogs(env, socket, (request, signal) => dispatcher.logs(request, signal)),
  )
}

function managersOnly(
  running: FindServer,
  accept: (socket: WebSocket, manager: Manager) => void,
): SocketRoute {
  return {
    roles: ['manager'],
    maxMessageBytes: maxManagerMessageBytes,
    accept: (socket) => {
      const manager = running()?.manager
      if (manager === undefined) socket.close(CloseCode.NotLeader, startingText)
      else accept(socket, manager)
    },
  }
}

function raftRoute(running: FindServer): SocketRoute {
  return {
    roles: ['manager', 'witness'],
    maxMessageBytes: maxManagerMessageBytes,
    maxLimitedBytes: maxWitnessFrameBytes,
    acceptsExpired: true,
    isOnePerTurn: true,
    accept: (socket, { nodeId, role }, _remoteAddress, share) => {
      share?.limit(socket, (data) => {
        if (socket.bufferedAmount > maxUnreadBytes) socket.terminate()
        return witnessCost(data)
      })
      const transport = running()?.replica.transport
      if (transport === undefined) socket.close(PeerClose.NotReady, startingText)
      else transport.accept(peerConnection(socket), { nodeId, isWitness: role === 'witness' })
    },
  }
}
