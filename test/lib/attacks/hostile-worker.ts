import type { Socket } from 'node:net'
import type { WebSocket } from 'ws'
import { clientTlsOptions, type NodeCredentials } from '../../../src/ca/index.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { parseHostPort, type HostPort } from '../../../src/node/cluster-port/addresses.js'
import { connectForCalls, tunnelPath } from '../../../src/node/cluster-port/connect.js'
import { openSocket } from '../../../src/node/cluster-port/open-socket.js'
import {
  decodeManagerMessage,
  encodeMessage,
  wholeBuffer,
  type AgentMessage,
  type ManagerMessage,
  type TunnelMessage,
} from '../../../src/wire/index.js'
import type { Call } from '../../../src/wire/rpc/index.js'
import { allCalls } from '../fakes/calls.js'
import { evilHello } from './floods.js'
import { realEnv } from '../cluster/real-env.js'

/**
 * A worker named `evil` whose session is honest, so that managers give it tasks and call it. It claims that each task
 * runs in the container `containerId`.
 */
export class HostileWorker {
  static readonly containerId = 'e'.repeat(64)
  /** Answers a call. The rest of the request is read and discarded. */
  onCall: (call: Call, connection: Socket) => void = () => undefined
  readonly connections = new Set<Socket>()
  readonly #credentials: NodeCredentials
  readonly #calls: readonly Call[]
  readonly #session: WebSocket
  readonly #heartbeats: NodeJS.Timeout
  #reports = 0

  private constructor(credentials: NodeCredentials, calls: readonly Call[], session: WebSocket) {
    this.#credentials = credentials
    this.#calls = calls
    this.#session = session
    this.#heartbeats = setInterval(() => this.#send({ type: 'heartbeat' }), 1000)
    session.on('message', (data) => this.#onMessage(decodeManagerMessage(wholeBuffer(data).toString())))
    const description = { ...evilHello.description, Platform: { OS: 'linux', Architecture: 'x86_64' } }
    const build = { release: '0', clusterVersion: latestClusterVersion }
    this.#send({ ...evilHello, type: 'hello', description, build })
  }

  static async connect(manager: HostPort, credentials: NodeCredentials): Promise<HostileWorker> {
    const calls = await allCalls()
    const tls = clientTlsOptions(credentials)
    return new HostileWorker(
      credentials,
      calls,
      await openSocket(realEnv, manager, '/session', { tls, timeoutMs: 60_000 }),
    )
  }

  stop(): void {
    clearInterval(this.#heartbeats)
    this.#session.terminate()
    this.hangUp()
  }

  hangUp(): void {
    for (const connection of this.connections) connection.destroy()
  }

  #send(message: AgentMessage): void {
    this.#session.send(encodeMessage(message), () => undefined)
  }

  #onMessage(message: ManagerMessage | undefined): void {
    if (message?.type === 'tunnel') this.#openTunnel(message).catch(() => undefined)
    if (message?.type !== 'assignments') return
    const container = { containerId: HostileWorker.containerId, pid: 1, exitCode: 0 }
    const updates = message.changes.flatMap((change) => {
      if (change.op !== 'update' || change.kind !== 'task') return []
      const state = change.task.desiredState > TaskState.Running ? TaskState.Shutdown : TaskState.Running
      const status = { state, timestampMs: Date.now(), message: '', container }
      return change.task.status.state === state ? [] : { taskId: change.task.id, status }
    })
    if (updates.length > 0) this.#send({ type: 'status', report: ++this.#reports, updates })
  }

  async #openTunnel({ addr, tunnelId }: TunnelMessage): Promise<void> {
    const manager = parseHostPort(addr, 0)
    if (manager === undefined) return
    const options = { tls: clientTlsOptions(this.#credentials) }
    const connection = await connectForCalls(
      realEnv,
      manager,
      `${tunnelPath}?${tunnelId}`,
      options,
      AbortSignal.timeout(60_000),
    )
    this.connections.add(connection.once('close', () => this.connections.delete(connection)))
    connection.once('data', (first) => {
      const call = this.#calls.find(({ name }) => String(first).includes(`{"name":"${name}"`))
      if (call === undefined) connection.destroy()
      else this.onCall(call, connection)
    })
  }
}
