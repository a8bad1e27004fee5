import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KeyFailure } from '../../../../src/env/error-boundary.js'
import { WorkQueue } from '../../../../src/env/work-queue.js'
import { writeSteps } from '../../../../src/manager/orchestrator/steps.js'
import { maxEntryBytes, type Tx } from '../../../../src/store/store.js'
import { Work } from '../../../../src/manager/loop/work.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

function aQueue(keys: readonly string[], env = new SimulatedEnv(), sink = new Set<KeyFailure>()) {
  const queue = new WorkQueue(env, () => undefined, undefined, { sink, isExpected: () => false })
  for (const key of keys) queue.add(key)
  return queue
}

/** Starts a tick that creates `count` configs, each taking `eachMs`. The log commits only when the test says so. */
function aTick(count: number, eachMs: number) {
  const env = new SimulatedEnv()
  const { store, log } = memoryStore(env)
  log.held = true
  const work = new Work(store, new AbortController().signal)
  const dirty = aQueue(Array.from({ length: count }, (_, at) => `c${at}`))
  const create = (tx: Tx, id: string) => {
    env.advance(eachMs)
    tx.create('configs', { id, spec: { Name: id } })
    return 0
  }
  const ended = work.updateEach(dirty, create).then(() => work.end())
  return { store, log, dirty, ended }
}

test('a loop has many transactions in flight, up to a limit', async () => {
  const { log, dirty } = aTick(70, 0)
  await settle()
  assert.equal(dirty.size, 6)
  log.commit(1)
  await settle()
  assert.equal(dirty.size, 5)
})

test('a loop pauses while a commit is late', async () => {
  const { log, dirty } = aTick(9, 3)
  await settle()
  assert.equal(dirty.size, 6)
  log.commit()
  await settle()
  assert.equal(dirty.size, 3)
})

test('after a failed commit, a loop stops writing and keeps its work for the next tick', async () => {
  const { store, dirty, ended } = aTick(9, 3)
  await settle()
  store.leadershipLost()
  await assert.rejects(ended, /lost leader status/)
  assert.equal(dirty.size, 9)
})

test('batches run until the work is done or the loop stops, and other events get a turn between them', async () => {
  const stop = new AbortController()
  const work = new Work(memoryStore(new SimulatedEnv()).store, stop.signal)
  let batches = 0
  const batch = () => {
    batches++
    return 50
  }
  await work.inBatches(() => batches < 1, batch)
  assert.equal(batches, 1)
  setImmediate(() => stop.abort())
  await work.inBatches(() => batches < 10, batch)
  assert.equal(batches, 2)
})

type Write = (tx: Tx, key: string) => void
const batchers: Record<string, (work: Work, queue: WorkQueue, write: Write) => Promise<void>> = {
  updateEach: (work, queue, write) =>
    work.updateEach(queue, (tx, key) => {
      write(tx, key)
      return 0
    }),
  updateInChunks: (work, queue, write) => work.updateInChunks(queue, 10, write),
  writeSteps(work, queue, write) {
    const steps = queue
      .take()
      .map((owner) => ({ owner, step: { cost: 1, run: (tx: Tx) => write(tx, owner) } }))
    return writeSteps(new SimulatedEnv(), work, steps.values(), queue)
  },
}
const faults: Record<string, Write> = {
  throws: (tx) => tx.remove('configs', 'missing'),
  'is too large for the log': (tx, id) =>
    tx.update('configs', id, { spec: { Name: id, Data: 'a'.repeat(maxEntryBytes) } }),
}

for (const [method, batch] of Object.entries(batchers))
  for (const [how, fault] of Object.entries(faults))
    test(`${method}: a key whose write ${how} backs off alone, and leaves nothing in the store`, async () => {
      const [env, failures] = [new SimulatedEnv(), new Set<KeyFailure>()]
      const { store } = memoryStore(env)
      const queue = aQueue(['a', 'bad', 'c'], env, failures)
      const tick = async () => {
        const work = new Work(store, new AbortController().signal)
        await batch(work, queue, (tx, id) => {
          tx.create('configs', { id, spec: { Name: id } })
          if (id === 'bad') fault(tx, id)
        })
        await work.end()
        return Array.from(failures, ({ key, count }) => `${key} ${count}`)
      }
      await tick()
      assert.deepEqual(await tick(), ['bad 1'])
      assert.deepEqual(
        store.view.configs.list().map(({ id }) => id),
        ['a', 'c'],
      )
      queue.add('bad')
      assert.deepEqual([await tick(), queue.size], [['bad 1'], 0], 'a change does not end the backoff')
      env.advance(1000)
      assert.deepEqual(await tick(), ['bad 2'])
      env.advance(1999)
      assert.equal(queue.size, 0)
    })

test('a commit that takes 5 ms is not late yet', async () => {
  const { dirty } = aTick(9, 5)
  await settle()
  assert.equal(dirty.size, 6)
})

test('IDs are handled in sorted order, and other events get a turn after every 100 objects', async () => {
  const work = new Work(memoryStore(new SimulatedEnv()).store, new AbortController().signal)
  const order: string[] = []
  setImmediate(() => order.push('other'))
  await work.updateEach(aQueue(['d', 'b', 'a', 'c']), (_tx, id) => {
    order.push(id)
    if (id === 'c') setImmediate(() => order.push('other'))
    return 49
  })
  assert.deepEqual(order, ['a', 'b', 'other', 'c', 'd', 'other'])
})
