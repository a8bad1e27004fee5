import assert from 'node:assert/strict'
import { test } from 'node:test'
import { recoveryMs } from '../../../../src/env/error-boundary.js'
import { LoopRunner, type Loop } from '../../../../src/manager/loop/loop.js'
import { loopProblem, findLoopProblems } from '../../../../src/manager/problems/loop-errors.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { aCluster, aNode, aService, newObject } from '../../../lib/fakes/builders.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

function crash(): never {
  throw new Error('a bug')
}

/** Starts a loop, and then creates the service `web`. */
async function setUp(hooks: Partial<Loop>) {
  const env = new SimulatedEnv()
  const { store } = memoryStore(env)
  await store.update((tx) => tx.create('clusters', newObject(aCluster())))
  const runner = new LoopRunner(env, store, [() => ({ name: 'test', onChange() {}, tick() {}, ...hooks })])
  runner.start()
  await store.update((tx) => tx.create('services', newObject(aService({ id: 'id', spec: { Name: 'web' } }))))
  const facts = {
    parts: [],
    view: store.view,
    nowMs: 0,
    unixMs: 0,
    hasLeader: true,
    managerStatus: () => undefined,
  }
  const problemsAfter = async (delayMs: number) => {
    await env.advanceAsync(delayMs)
    await settle()
    await env.advanceAsync(0)
    return findLoopProblems(facts).map(({ text }) => text)
  }
  return { store, runner, facts, problemsAfter }
}

const ofWeb = ['service web causes an internal error (test): a bug']

test('an error is a problem from its first retry until a new spec, which the loop gets with what it missed', async () => {
  const seen: unknown[] = []
  const { store, problemsAfter } = await setUp({
    onChange({ table, before, after }) {
      if (table === 'services') seen.push([before, after?.spec.Labels ?? crash()])
    },
  })
  assert.deepEqual([await problemsAfter(999), await problemsAfter(1)], [[], ofWeb])
  await store.update((tx) => tx.update('services', 'id', { spec: { Name: 'web', Labels: {} } }))
  assert.deepEqual([await problemsAfter(0), seen], [[], [[undefined, {}]]])
})

test('a new leader keeps the errors of the former one until it could have met them', async () => {
  const { runner, problemsAfter } = await setUp({ onChange: ({ table }) => table === 'services' && crash() })
  await problemsAfter(1000)
  await runner.stop()
  runner.start()
  assert.deepEqual([await problemsAfter(recoveryMs - 1), await problemsAfter(1)], [ofWeb, []])
})

test('a hook that throws does not fail the write, and releases what it has taken', async () => {
  const discarded: string[] = []
  const { store } = await setUp({ completeService: crash, discarded: (id) => discarded.push(id) })
  assert.deepEqual([store.view.services.size, discarded], [1, ['id']])
})

test('a tick that keeps failing is a problem of the whole swarm', async () => {
  let isBroken = true
  const { problemsAfter } = await setUp({ tick: () => (isBroken ? crash() : undefined) })
  assert.deepEqual(await problemsAfter(1000), ['the whole swarm causes an internal error (test): a bug'])
  isBroken = false
  assert.deepEqual(await problemsAfter(1000), [])
})

test('a deployer sees no error text and no other stack, and a node blames no service that it does not run', async () => {
  const { facts } = await setUp({})
  const error = { loop: 'test', key: 'id', error: 'a bug' }
  const [own] = loopProblem({ ...facts, wholeView: emptyTables() }, error)
  assert.deepEqual([own?.text, own?.services], ['service web causes an internal error (test)', ['web']])
  assert.deepEqual(loopProblem({ ...facts, view: emptyTables(), wholeView: facts.view }, error), [])
  assert.deepEqual(loopProblem(facts, error, aNode({ id: 'node' }))[0]?.services, [])
})
