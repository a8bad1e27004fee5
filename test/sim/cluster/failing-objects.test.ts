// Makes the work for one random object throw, in each loop. The others must converge, and the status must name it.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { seeds } from '../seeds.js'
import { loadBuild, type Build, type Patch } from './builds.js'
import type { Cluster } from './cluster.js'
import { unfinishedWork } from './convergence.js'
import { sabotages, Stage, type Sabotage } from './sabotages.js'
import { simulateHistory } from './simulation.js'

class Injected extends Error {}

/** Makes a function of the product show its argument to `globalThis.sabotage` first. */
function patchOf({ at }: Sabotage): Patch {
  const [, file, name, argument] = /^(\S+) (#?\w+)\((.*)\)$/.exec(at) ?? assert.fail(at)
  const head = new RegExp(`(function\\*? |\\n  (async )?)${name}\\(.*\\) \\{`)
  return [`${file}.js`, head, `$& globalThis.sabotage?.('${at}', ${argument});`]
}

async function play(cluster: Cluster, build: Build): Promise<void> {
  const stage = new Stage(cluster)
  await stage.start(build)
  for (const machine of cluster.machines)
    machine.onLoopError = (error) => error instanceof Injected || cluster.world.fail(error)
  for (const [round, sabotage] of sabotages.entries()) await playRound(stage, round, sabotage)
  assert.ok(
    await cluster.until(60_000, () => unfinishedWork(cluster).length === 0),
    unfinishedWork(cluster).join(),
  )
}

async function playRound(stage: Stage, round: number, sabotage: Sabotage): Promise<void> {
  const { cluster } = stage
  const { loop, at, scene, restarts } = sabotage
  const names = scene.names?.(stage) ?? ['a', 'b', 'c'].map((letter) => `round${round}${letter}`)
  const victim = cluster.world.chance.pick(names)
  const reported = () =>
    cluster.problems().flatMap(({ kind, text }) => (kind === 'internal-error' ? text : []))
  const expect = async (what: string, condition: () => boolean) => {
    const isMet = await cluster.until(60_000, () => cluster.leader !== undefined && condition(), 250)
    assert.ok(
      isMet,
      `${at}, for ${victim}: waited in vain for ${what}: ${cluster
        .problems()
        .map(({ text }) => text)
        .join('\n')}`,
    )
  }
  const isNamed = () => reported().some((text) => text.includes(victim) && text.includes(`(${loop}`))

  await Promise.all(names.map((name) => Promise.resolve(scene.prepare?.(stage, name))))
  let throws = 0
  const inject = (place: string, argument: unknown) => {
    if (place !== at || !stage.idsOf(victim).some((id) => JSON.stringify(argument ?? '').includes(id))) return
    throws++
    throw new Injected('injected')
  }
  Object.assign(globalThis, { sabotage: inject })
  const others = names.filter((name) => name !== victim)
  if (restarts) {
    await scene.begin(stage, victim)
    await expect('the first report', isNamed)
    await stage.restartLeader()
  }
  await Promise.all((restarts ? others : names).map((name) => scene.begin(stage, name)))
  await expect('the others', () => others.every((name) => scene.isDone(stage, name)))
  await expect('the report', isNamed)
  assert.deepEqual(
    reported().filter((text) => !text.includes(victim)),
    [],
    `${at} blames others`,
  )
  assert.ok(throws < 1000, `${at} does not back off: ${throws} errors`)

  Object.assign(globalThis, { sabotage: undefined })
  await expect('its recovery', () => scene.isDone(stage, victim) && reported().length === 0)
  await scene.end?.(stage)
  await stage.removeServices(names)
}

test('an object that throws in a loop stops no other, is named in the status, and recovers by itself', async () => {
  const build = await loadBuild(latestClusterVersion + 1, sabotages.map(patchOf))
  for (const seed of seeds(1, 4)) {
    const { failure } = await simulateHistory(seed, (cluster) => play(cluster, build))
    assert.equal(failure, undefined, `seed ${seed}: ${failure}`)
  }
})
