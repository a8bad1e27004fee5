// The set of simulated nodes behind `skep sim`, which tests real managers with many workers on one machine.
import { abortable } from '../../env/abortable.js'
import { anySignal } from '../../env/any-signal.js'
import type { IoEnv } from '../../env/io.js'
import type { HostPort } from '../../node/cluster-port/addresses.js'
import { fetchRoot, joinCluster, type JoinTarget } from '../../node/membership/certificates.js'
import { chooseNodes, type Chaos } from './chaos.js'
import { memoryFiles } from './memory-files.js'
import { SimNode, type SimNodeShape } from './sim-node.js'

export interface FleetOptions {
  readonly names: readonly string[]
  readonly shape: SimNodeShape
  readonly manager: HostPort
  readonly token: string
  /** A seeded generator, so that each run chooses the same nodes. */
  readonly randomInt: (bound: number) => number
}

/**
 * How many nodes join at the same time. The next node starts only when one has finished, so a slow manager sets the
 * pace.
 */
const joinsAtATime = 8

/** Runs many simulated workers of one swarm in this process. */
export class Fleet {
  readonly #env: IoEnv
  readonly #options: FleetOptions
  readonly #nodes = new Map<string, SimNode>()

  constructor(env: IoEnv, options: FleetOptions) {
    this.#env = env
    this.#options = options
  }

  get size(): number {
    return this.#nodes.size
  }

  /**
   * Joins all nodes to the swarm. Resolves when each has a session with a manager.
   * @throws {SwarmError} as soon as one node is refused, or cannot reach a manager in time.
   */
  async join(signal: AbortSignal, onJoined: () => void): Promise<void> {
    const { names, manager, token, shape } = this.#options
    const rootPem = await fetchRoot(this.#env, { address: manager, token }, signal)
    const simulated = shape.dataPathAddrOf === undefined
    const swarm: JoinTarget = { address: manager, token, rootPem, availability: 'active', simulated }
    const failed = new AbortController()
    const ended = anySignal([signal, failed.signal]).signal
    const waiting = [...names]
    const joinNext = async () => {
      for (let name = waiting.shift(); name !== undefined; name = waiting.shift()) {
        await this.#joinOne(name, swarm, ended)
        onJoined()
      }
    }
    const fail = (error: unknown) => failed.abort(error)
    await Promise.all(Array.from({ length: joinsAtATime }, () => joinNext().catch(fail)))
    failed.signal.throwIfAborted()
  }

  /**
   * Simulates a failure or a recovery: crashes nodes, disconnects them, or brings them back.
   * @returns the names of the affected nodes.
   */
  async applyChaos(chaos: Chaos): Promise<readonly string[]> {
    const presence = new Map([...this.#nodes].map(([name, node]) => [name, node.presence]))
    const names = chooseNodes(chaos, presence, this.#options.randomInt)
    await Promise.all(names.map(async (name) => this.#nodes.get(name)?.[chaos.action]()))
    return names
  }

  /** Makes all nodes leave the swarm cleanly. Failures are only logged. */
  async leave(): Promise<void> {
    await Promise.all([...this.#nodes.values()].map((node) => node.leave()))
  }

  async #joinOne(name: string, swarm: JoinTarget, signal: AbortSignal): Promise<void> {
    const env = { ...this.#env, files: memoryFiles() }
    const joined = await joinCluster(env, { certificates: name }, swarm, signal)
    signal.throwIfAborted()
    const node = new SimNode(env, name, this.#options.shape, joined)
    this.#nodes.set(name, node)
    await node.start()
    await abortable(signal, node.registered)
  }
}
