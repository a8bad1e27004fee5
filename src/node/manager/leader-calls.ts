import type { ConnectionOptions } from 'node:tls'
import type { TSchema } from 'typebox'
import { nodeTlsOptions, type KeyReadWriter } from '../../ca/index.js'
import type { IoEnv } from '../../env/io.js'
import { SwarmError, clusterError, hasCode, hasReason } from '../../model/errors.js'
import type { LogBatch, LogRequest } from '../../model/logs/logs.js'
import type { Spec } from '../../model/spec/index.js'
import { noLeaderError, type LeaderRelay } from '../../manager/manager.js'
import type { MemberContext } from '../../raft/index.js'
import { logsCall } from '../../wire/calls/manager-calls.js'
import { decodeLogFrame, encodeLogStarts, webSocketConnection, type Connection } from '../../wire/index.js'
import { CallClient, type Call, type Callee, type Origin } from '../../wire/rpc/index.js'
import { defaultClusterPort, parseHostPort, type HostPort } from '../cluster-port/addresses.js'
import { managerPeer } from '../cluster-port/connect.js'
import { openSocket } from '../cluster-port/open-socket.js'
import { explainNoManager } from '../membership/refusals.js'

/** WebSocket path over which a follower relays agent sessions to the leader. */
export const relayPath = '/relay'

/** Closes idle connections to the leader before the leader does. */
const idleMs = 15_000
/** Timeout for opening a WebSocket to the leader. Kept short, as the leader may change after an election timeout. */
const relayHandshakeTimeoutMs = 2000

/** A follower's calls to the leader, over connections that stay open. */
export class LeaderCalls implements LeaderRelay {
  readonly #env: IoEnv
  readonly #keys: KeyReadWriter
  readonly #getLeader: () => MemberContext | undefined
  readonly #client: CallClient

  /** @param getLeader returns the current leader, as far as this manager knows. */
  constructor(env: IoEnv, keys: KeyReadWriter, getLeader: () => MemberContext | undefined) {
    this.#env = env
    this.#keys = keys
    this.#client = new CallClient(env)
    this.#getLeader = getLeader
  }

  /**
   * Calls the leader, for this manager or on behalf of `origin`.
   * @throws {SwarmError} the leader's error; Unavailable if there is no leader, or if this node was demoted.
   */
  async call<Request extends TSchema, Reply extends TSchema>(
    call: Call<Request, Reply>,
    request: Spec<Request>,
    origin?: Origin,
  ): Promise<Spec<Reply>> {
    try {
      return await this.#callee().call(call, request, origin && { origin })
    } catch (error) {
      // If this node was just demoted, the leader may reject the call before we have heard of the demotion.
      const isDemoted = origin === undefined && hasReason(error, 'managers-only')
      if (!isDemoted) throw error
      throw new SwarmError('Unavailable', explainNoManager('active', 'worker'), { cause: error })
    }
  }

  async dialSessions(): Promise<Connection> {
    const { address, tls } = this.#leader()
    return webSocketConnection(
      await openSocket(this.#env, address, relayPath, { tls, timeoutMs: relayHandshakeTimeoutMs }),
    )
  }

  /**
   * Streams logs from the leader until `signal` aborts. Connects only on the first read.
   * @throws {SwarmError} the errors of the leader's `Dispatcher.logs`; Unavailable if there is no leader, or the
   * connection to it breaks.
   */
  async *logs({ starts, ...rest }: LogRequest, signal: AbortSignal): AsyncIterable<LogBatch> {
    const request = { ...rest, starts: encodeLogStarts(starts) }
    try {
      const { output } = await this.#callee().open(logsCall, request, { signal })
      for await (const frame of output as AsyncIterable<Buffer>) yield decodeLogFrame(frame)
    } catch (error) {
      if (signal.aborted) return
      if (hasCode(error, 'DeadlineExceeded')) throw clusterError('Unavailable', 'the leader does not answer')
      throw error
    }
  }

  close(): void {
    this.#client.close()
  }

  #callee(): Callee {
    const { nodeId, address, tls } = this.#leader()
    const peer = managerPeer(this.#env, address, { tls })
    return this.#client.to({ ...peer, id: `${nodeId} ${peer.id}`, idleMs })
  }

  /** Returns the leader's address, and TLS options that fail the connection if a different node responds there. */
  #leader(): { readonly nodeId: string; readonly address: HostPort; readonly tls: ConnectionOptions } {
    const leader = this.#getLeader()
    const address = leader && parseHostPort(leader.addr, defaultClusterPort)
    if (leader === undefined || !address?.host) throw noLeaderError('Unavailable')
    const { nodeId } = leader
    return { nodeId, address, tls: nodeTlsOptions(this.#keys.credentials, nodeId) }
  }
}
