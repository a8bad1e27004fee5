import assert from 'node:assert/strict'
import { test } from 'node:test'
import { raftRules } from '../../../src/raft/core/index.js'
import { firstSeed, seedCount } from '../seeds.js'
import type { SimulationOptions } from './options.js'
import { Violation } from './oracle.js'
import { pauseMs, Scene } from './scene.js'

const mostSeeds = seedCount(20)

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
