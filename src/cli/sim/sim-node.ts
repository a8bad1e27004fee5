import type { Duplex } from 'node:stream'
import type { IoEnv } from '../../env/io.js'
import type { Joined } from '../../node/membership/certificates.js'
import { Membership } from '../../node/membership/membership.js'
import { WorkerRole } from '../../node/roles/worker.js'
import type { SavedNodeState } from '../../node/membership/state-file.js'
import { simulatedNetwork } from '../../worker/agent/index.js'
import type { NewWorkerPart } from '../../worker/agent/part.js'
import { SimulatedEngine } from '../../worker/engine/sim/engine.js'
import { SimWorld } from '../../worker/engine/sim/world.js'
import { SimExecutor } from '../../worker/executor/sim/executor.js'
import type { NodePresence } from './chaos.js'
import { MemoryTasks } from './memory-tasks.js'

/** The resources and labels that each simulated node reports. */
export interface SimNodeShape {
  readonly cpus: number
  readonly memoryBytes: number
  /** Engine labels, `key=value`. */
  readonly labels: readonly string[]
  /** The worker components of the optional features. See `CliFeature.worker`. */
  readonly parts?: readonly NewWorkerPart[]
  /**
   * Returns an overlay (data path) address for a simulated node, so that real nodes configure it as a peer. Used by
   * benchmarks.
   */
  readonly dataPathAddrOf?: (name: string) => string
}

/** The parts of a simulated node that a crash destroys. */
interface Process {
  readonly world: SimWorld
  readonly membership: Membership
  readonly worker: WorkerRole
}

const dialsAtATime = 64
let dialling = 0

/**
 * Limits the concurrent connection attempts of all nodes in this process, which would otherwise all time out. Over the
 * limit it throws, and the node retries after its backoff.
 */
async function limitDials<T>(dial: () => Promise<T>): Promise<T> {
  if (dialling >= dialsAtATime) throw new Error('other nodes of this process are connecting')
  dialling++
  return dial().finally(() => dialling--)
}

/**
 * A worker with a simulated engine and a network that can be disconnected. Everything else is the real worker's code:
 * its certificate, its session with a manager, and its agent.
 */
export class SimNode {
  readonly name: string
  readonly #env: IoEnv
  readonly #shape: SimNodeShape
  readonly #tasks = new MemoryTasks()
  readonly #sockets = new Set<Duplex>()
  #process: Process
  #presence: NodePresence = 'up'
  #isRemoved = false

  constructor(env: IoEnv, name: string, shape: SimNodeShape, { keys, managers }: Joined) {
    this.name = name
    const connect: IoEnv['network']['connect'] = (options) => this.#track(() => env.network.connect(options))
    this.#env = { ...env, log: env.log.child({ node: name }), network: { ...env.network, connect } }
    this.#shape = shape
    const state = {
      listenAddr: '',
      advertiseAddr: '',
      dataPathAddr: '',
      localAddr: '',
      managers: [...managers],
    }
    this.#process = this.#boot(keys, state)
  }

  get presence(): NodePresence {
    return this.#presence
  }

  /** Resolves when a manager has opened this node's session. */
  get registered(): Promise<void> {
    return this.#process.membership.registered
  }

  async start(): Promise<void> {
    await this.#process.worker.agent.start()
    this.#process.membership.renewer.start()
  }

  /** Simulates a power loss: the node and its containers stop without notifying the managers. */
  async crash(): Promise<void> {
    if (this.#presence === 'crashed') return
    this.#goOffline('crashed')
    await this.#end('stop')
  }

  /** Simulates a network outage on this node. Its containers keep running. */
  disconnect(): void {
    if (this.#presence === 'up') this.#goOffline('disconnected')
  }

  /** Brings the node back online. If it had crashed, it reboots with its saved certificate and task list. */
  async return(): Promise<void> {
    const before = this.#presence
    this.#presence = 'up'
    if (before !== 'crashed' || this.#isRemoved) return
    const { keys, state } = this.#process.membership
    this.#process = this.#boot(keys, state)
    await this.start()
  }

  async leave(): Promise<void> {
    await this.#end('leave')
    this.#goOffline(this.#presence)
  }

  #boot(keys: Joined['keys'], state: SavedNodeState): Process {
    const env = this.#env
    const world = new SimWorld(env, { hostname: this.name, ...this.#shape, eventLimit: 0 })
    const membership = new Membership(env, keys, state, () => Promise.resolve())
    membership.listen({
      onSession: ({ node }) =>
        node.role === 'manager' && env.log.warn({}, 'a simulated node cannot become a manager'),
    })
    const addr = this.#shape.dataPathAddrOf?.(this.name)
    const worker = new WorkerRole(env, membership, {
      hostname: this.name,
      executor: new SimExecutor(world),
      engine: new SimulatedEngine(env, world),
      examine: () => Promise.resolve([]),
      network: { ...simulatedNetwork, ...(addr !== undefined && { description: { addr } }) },
      swarmDirectory: '',
      archiveState: () => Promise.reject(new Error('a simulated node runs no manager')),
      parts: this.#shape.parts ?? [],
      openStorage: () => Promise.resolve(this.#tasks),
      dial: (timeoutMs) => limitDials(() => membership.managers.dialSession(timeoutMs)),
      onRemoved: (reason) => {
        env.log.warn({ reason }, 'the managers removed this node')
        this.#isRemoved = true
        void this.#end('stop')
      },
    })
    return { world, membership, worker }
  }

  async #end(how: 'stop' | 'leave'): Promise<void> {
    const { world, membership, worker } = this.#process
    worker.stopParts()
    worker.closeTunnels()
    await Promise.all([membership.stop(), worker.agent[how]()]).catch((err: unknown) =>
      this.#env.log.error({ err }, `the node did not ${how} cleanly`),
    )
    // Remove the simulated containers, because their timers would keep running.
    for (const container of world.containers()) world.remove(container, { force: true, volumes: true })
  }

  #track(connect: () => Duplex): Duplex {
    if (this.#presence !== 'up') throw new Error('the network is gone')
    const socket = connect()
    this.#sockets.add(socket)
    return socket.once('close', () => this.#sockets.delete(socket))
  }

  #goOffline(presence: NodePresence): void {
    this.#presence = presence
    for (const socket of this.#sockets) socket.destroy()
  }
}
