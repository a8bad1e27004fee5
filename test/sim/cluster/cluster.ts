import assert from 'node:assert/strict'
import { formatUnlockKey } from '../../../src/ca/index.js'
import type { Manager } from '../../../src/manager/manager.js'
import type { Problem } from '../../../src/manager/problems/problem.js'
import { getCluster } from '../../../src/model/cluster/cluster-of.js'
import { errorText, SwarmError } from '../../../src/model/errors.js'
import type { Build } from './builds.js'
import type { SimulatedStorage } from './csi-storage.js'
import { Machine } from './machine.js'
import { SimulatedNetwork } from './network.js'
import { pause, type World } from './world.js'

/** Longer than any timeout of the API. A call that takes longer has lost its process. */
const callTimeoutMs = 45_000
const pollMs = 100

/** The machines of one simulation, and the operator's access to them. */
export class Cluster {
  readonly world: World
  readonly network: SimulatedNetwork
  readonly machines: Machine[] = []
  /** Run regularly, and before a process ends. */
  readonly observers: (() => void)[] = []
  /** If set, each new machine gets its CSI plugin. */
  storage: SimulatedStorage | undefined
  /** Changes each new machine before it starts. */
  equip: (machine: Machine) => void = () => undefined
  /** The operator keeps every unlock key, as Docker's documentation advises. */
  readonly #unlockKeys = new Set<string>()
  #skippedMs = 0

  constructor(world: World) {
    this.world = world
    this.network = new SimulatedNetwork(world)
    this.observers.push(() => {
      for (const { view } of this.managers) {
        const key = getCluster(view)?.unlockKey
        if (key !== undefined) this.#unlockKeys.add(formatUnlockKey(Buffer.from(key, 'base64')))
      }
    })
  }

  get managers(): readonly Manager[] {
    return this.machines.flatMap(({ manager }) => manager ?? [])
  }

  /** During a partition, this may be a leader that the others have replaced. */
  get leader(): Machine | undefined {
    return this.machines.find(({ manager, isSuspended }) => manager?.isLeading === true && !isSuspended)
  }

  /** Returns the open problems in the leader's status. */
  problems(): readonly Problem[] {
    const { leader } = this
    const manager = leader?.manager
    assert.ok(leader && manager, 'no leader')
    return leader.build.findProblems({
      parts: manager.parts,
      view: manager.view,
      nowMs: manager.clock.nowMs(),
      unixMs: leader.env?.nowMs() ?? 0,
      hasLeader: true,
      managerStatus: (node) => manager.managerStatus(node),
    }).open
  }

  /** Sets all wall clocks forward, as after a long outage. */
  skip(durationMs: number): void {
    this.#skippedMs += durationMs
    for (const machine of this.machines) machine.clockErrorMs += durationMs
  }

  observe(): void {
    try {
      for (const observer of this.observers) observer()
    } catch (error) {
      this.world.fail(error)
    }
  }

  add(build: Build, place?: Pick<Machine, 'name' | 'address'>): Machine {
    const number = this.machines.length + 1
    place ??= { name: `host${number}`, address: `192.168.0.${number}` }
    const machine = new Machine(this.world, this.network, place, build)
    machine.clockErrorMs = this.#skippedMs
    machine.onEnding = () => this.observe()
    machine.csiPlugin = this.storage?.install(machine)
    this.equip(machine)
    this.machines.push(machine)
    return machine
  }

  /** Starts a machine's process, and unlocks it if necessary. */
  async start(machine: Machine): Promise<void> {
    await this.attempt(`start ${machine.name}`, () => machine.start())
    const { node } = machine
    for (const key of [...this.#unlockKeys].reverse()) {
      if (node?.status().state !== 'locked') return
      // The call returns only when the node has a session, which may need other machines.
      void this.attempt('unlock', () => node.unlock(key))
      await pause(this.world, pollMs + 4 * machine.disk.delayMs)
    }
  }

  /**
   * Runs an operation of a user. A `SwarmError` is a refusal, and any other error ends the simulation.
   * @returns undefined after a refusal or a timeout. The operation may still take effect then.
   */
  async attempt<T>(name: string, operation: () => Promise<T>): Promise<{ readonly result: T } | undefined> {
    const { world } = this
    try {
      const late = pause(world, callTimeoutMs).then(() => undefined)
      const outcome = await Promise.race([operation().then((result) => ({ result })), late])
      world.trace('user', `${name}: ${outcome === undefined ? 'no response' : 'done'}`)
      return outcome
    } catch (error) {
      if (!(error instanceof SwarmError)) world.fail(error)
      world.trace('user', `${name}: refused`, { err: errorText(error) })
      return undefined
    }
  }

  /** As `attempt`, on a random manager, and as the API's routes call it. */
  call<T>(
    name: string,
    operation: (manager: Manager) => Promise<T>,
  ): Promise<{ readonly result: T } | undefined> {
    const nodes = this.machines.flatMap(({ node }) => (node?.status().controlAvailable === true ? node : []))
    if (nodes.length === 0) return Promise.resolve(undefined)
    const node = this.world.chance.pick(nodes)
    return this.attempt(name, async () => operation(await node.manager()))
  }

  /** @returns whether the condition became true in time. */
  async until(timeoutMs: number, condition: () => boolean, everyMs = pollMs): Promise<boolean> {
    const endMs = this.world.clock.nowMs + timeoutMs
    while (!condition()) {
      if (this.world.clock.nowMs >= endMs) return false
      await pause(this.world, everyMs)
    }
    return true
  }
}
