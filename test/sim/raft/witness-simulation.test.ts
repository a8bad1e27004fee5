import assert from 'node:assert/strict'
import { test } from 'node:test'
import { raftRules } from '../../../src/raft/core/index.js'
import { firstSeed, seedCount } from '../seeds.js'
import type { SimulatedMember } from './member.js'
import type { SimulationOptions } from './options.js'
import { Violation } from './oracle.js'
import { emptyMachine } from './register-machine.js'
import { Simulation } from './simulation.js'

/** Two servers and a witness under load. The only faults are those that the test injects. */
class Scene {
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

const mostSeeds = seedCount(20)

/** How long writes may pause after a member dies: enough for an election, or for the leader to notice the silence. */
const pauseMs = 6000

async function survives(
  options: SimulationOptions,
  victim: 'leader' | 'follower' | 'witness',
): Promise<void> {
  const scene = await Scene.start(options)
  const member = scene[victim]
  member.powerOff()
  const acknowledged = await scene.acknowledgedWithin(pauseMs)
  if (acknowledged === 0) throw new Violation(`seed ${options.seed}: no write after the ${victim} died`)
  await member.start()
  await scene.converges()
}

for (const victim of ['leader', 'follower', 'witness'] as const) {
  test(`writes continue and nothing is lost when the ${victim} dies under load at any moment`, async () => {
    const seeds = victim === 'leader' ? mostSeeds : mostSeeds / 4
    for (let seed = firstSeed; seed < firstSeed + seeds; seed++) await survives({ seed }, victim)
  })
}

test('caught: a witness that gets entries which a live server lacks', async (t) => {
  const rules = { ...raftRules, witnessWaits: false }
  // The leader must die between two appends, which few seeds hit.
  for (let seed = firstSeed; seed < firstSeed + 10 * mostSeeds; seed++) {
    const failure = await survives({ seed, rules }, 'leader').catch((error: unknown) => error)
    if (failure === undefined) continue
    assert.ok(failure instanceof Violation)
    t.diagnostic(failure.message)
    assert.match(failure.message, /no write after the leader died/)
    await survives({ seed }, 'leader')
    return
  }
  assert.fail('no seed noticed')
})

test('a lagging server refuses writes after the death of a leader that committed with only the witness', async () => {
  for (let seed = firstSeed; seed < firstSeed + mostSeeds / 5; seed++) {
    const scene = await Scene.start({ seed })
    const { leader, follower, sim } = scene
    sim.network.isolate(follower.id)
    assert.ok((await scene.acknowledgedWithin(pauseMs)) > 0, `seed ${seed}`)
    leader.powerOff()
    sim.network.heal()
    assert.equal(await scene.acknowledgedWithin(20_000), 0, `seed ${seed}`)
    assert.ok(!follower.leads && follower.driver?.leadership.leaderId === undefined, `seed ${seed}`)
    await leader.start()
    assert.ok((await scene.acknowledgedWithin(pauseMs)) > 0, `seed ${seed}`)
    await scene.converges()
  }
})

test('the last server refuses writes while server and witness are dead', async () => {
  for (let seed = firstSeed; seed < firstSeed + mostSeeds / 5; seed++) {
    const scene = await Scene.start({ seed })
    const { leader, witness } = scene
    const last = scene.follower
    leader.powerOff()
    witness.powerOff()
    assert.equal(await scene.acknowledgedWithin(20_000), 0, `seed ${seed}`)
    assert.ok(!last.leads, `seed ${seed}`)
    await (seed % 2 === 0 ? witness : leader).start()
    assert.ok((await scene.acknowledgedWithin(pauseMs)) > 0, `seed ${seed}`)
    await Promise.all([leader.start(), witness.start()])
    await scene.converges()
  }
})
