import type { Agent } from 'node:https'
import type { ConnectionOptions } from 'node:tls'
import type { WebSocket } from 'ws'
import { nodeTlsOptions, type KeyReadWriter } from '../ca/index.js'
import type { IoEnv } from '../env/io.js'
import { SwarmError, clusterError, errorText } from '../model/errors.js'
import type { LogBatch, LogRequest } from '../model/logs.js'
import { noLeaderText, type LeaderRelay } from '../manager/manager.js'
import type { MemberContext } from '../raft/index.js'
import { webSocketConnection, type Connection } from '../wire/index.js'
import { defaultClusterPort, parseHostPort, type HostPort } from './addresses.js'
import { callNode, keepAliveAgent, type Caller } from './cluster-port/cluster-calls.js'
import { logsPath, readLogs } from './log-relay.js'
import { openSocket } from './cluster-port/open-socket.js'
import { managersOnlyText, noManagerText } from './refusals.js'

/** WebSocket path over which a follower relays agent sessions to the leader. */
export const relayPath = '/relay'

/** Timeout for a call that is forwarded to the leader. It equals the time limit for a client's request. */
const forwardTimeoutMs = 20_000
/** Closes idle connections to the leader before the leader's own keep-alive timeout does. */
const idleTimeoutMs = 15_000
/** Timeout for opening a WebSocket to the leader. Kept short, as the leader may change after an election timeout. */
const relayHandshakeTimeoutMs = 2000

/** A follower's calls to the leader, over connections that stay open. */
export class LeaderCalls implements LeaderRelay {
  readonly #env: IoEnv
  readonly #keys: KeyReadWriter
  readonly #leaderOf: () => MemberContext | undefined
  readonly #agent: Agent

  /** @param leaderOf returns the current leader, as far as this manager knows. */
  constructor(env: IoEnv, keys: KeyReadWriter, leaderOf: () => MemberContext | undefined) {
    this.#env = env
    this.#keys = keys
    this.#agent = keepAliveAgent(env, idleTimeoutMs)
    this.#leaderOf = leaderOf
  }

  /**
   * Calls the leader, for this manager or on behalf of `origin`.
   * @throws {SwarmError} the leader's error; Unavailable if there is no leader, or if this node was demoted.
   */
  async call(
    name: string,
    args: unknown,
    origin?: Pick<Caller, 'identity' | 'remoteAddress'>,
  ): Promise<unknown> {
    const { address, tls } = this.#leader()
    try {
      const { result } = await callNode(this.#env, address, name, args, {
        tls,
        timeoutMs: forwardTimeoutMs,
        agent: this.#agent,
        origin,
      })
      return result
    } catch (error) {
      // If this node was just demoted, the leader may reject the call before we have heard of the demotion.
      const isDemoted = origin === undefined && errorText(error).includes(managersOnlyText)
      throw isDemoted
        ? new SwarmError('Unavailable', noManagerText('active', 'worker'), { cause: error })
        : error
    }
  }

  async dialSessions(): Promise<Connection> {
    return webSocketConnection(await this.#dial(relayPath))
  }

  logs(request: LogRequest, signal: AbortSignal): AsyncIterable<LogBatch> {
    return readLogs(() => this.#dial(logsPath), request, signal)
  }

  close(): void {
    this.#agent.destroy()
  }

  /** Returns the leader's address, and TLS options that fail the connection if a different node answers there. */
  #leader(): { readonly address: HostPort; readonly tls: ConnectionOptions } {
    const { nodeId = '', addr = '' } = this.#leaderOf() ?? {}
    const address = parseHostPort(addr, defaultClusterPort)
    if (address === undefined || address.host === '') throw clusterError('Unavailable', noLeaderText)
    return { address, tls: nodeTlsOptions(this.#keys.credentials, nodeId) }
  }

  async #dial(path: string): Promise<WebSocket> {
    const { address, tls } = this.#leader()
    return openSocket(this.#env, address, path, { tls, timeoutMs: relayHandshakeTimeoutMs })
  }
}
