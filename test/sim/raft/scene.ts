import assert from 'node:assert/strict'
import type { SimulatedMember } from './member.js'
import type { SimulationOptions } from './options.js'
import { Violation } from './oracle.js'
import { emptyMachine } from './register-machine.js'
import { Simulation } from './simulation.js'

/** How long writes may pause after a member dies: enough for an election, or for the leader to notice the silence. */
export const pauseMs = 6000

/** Two servers and a witness under load. The only faults are those that the test injects. */
export class Scene {
  readonly sim: Simulation
  #isWriting = true

  private constructor(options: SimulationOptions) {
    this.sim = new Simulation({ ...options, twoAndWitness: true, quiet: true })
  }

  static async start(options: SimulationOptions): Promise<Scene> {
    const scene = new Scene(options)
    await scene.sim.start()
    scene.#write()
    const { clock, chance } = scene.sim
    await scene.sim.runUntil(clock.nowMs + 4000 + chance.below(2000))
    return scene
  }

  get leader(): SimulatedMember {
    const leader = [...this.sim.members.values()].find((member) => member.leads)
    if (leader === undefined) throw new Violation('nobody leads')
    return leader
  }

  get follower(): SimulatedMember {
    const { leader } = this
    const other = this.servers.find((member) => member !== leader)
    assert.ok(other)
    return other
  }

  get servers(): SimulatedMember[] {
    return [...this.sim.members.values()].filter(({ isWitness }) => !isWitness)
  }

  get witness(): SimulatedMember {
    const witness = [...this.sim.members.values()].find(({ isWitness }) => isWitness)
    assert.ok(witness)
    return witness
  }

  /** How many writes are acknowledged within the next `durationMs`. */
  async acknowledgedWithin(durationMs: number): Promise<number> {
    const { acknowledged } = this.sim.oracle.counts
    await this.sim.runUntil(this.sim.clock.nowMs + durationMs)
    return this.sim.oracle.counts.acknowledged - acknowledged
  }

  /** Checks that both servers end up with every write that any client has seen. */
  async converges(): Promise<void> {
    this.#isWriting = false
    await this.sim.runUntil(this.sim.clock.nowMs + 5000)
    for (const { id, machine } of this.servers)
      this.sim.oracle.onConverged(id, machine?.state ?? emptyMachine)
  }

  /** Writes to the leader continuously, so that some writes are always in flight. */
  #write(): void {
    const { clock, chance, clients } = this.sim
    clock.after(chance.between(1, 25), () => {
      if (!this.#isWriting) return
      for (const member of this.servers) if (member.leads) clients.write(member)
      this.#write()
    })
  }
}
