import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Tx } from '../../../../src/store/store.js'
import { Work } from '../../../../src/manager/loop/work.js'
import { memoryStore } from '../../../lib/memory-log.js'
import { settle, SimulatedEnv } from '../../../lib/simulated-env.js'

/** Starts a tick that creates `count` configs, each taking `eachMs`. The log commits only when the test says so. */
function aTick(count: number, eachMs: number) {
  const env = new SimulatedEnv()
  const { store, log } = memoryStore(env)
  log.held = true
  const work = new Work(store, new AbortController().signal)
  const dirty = new Set(Array.from({ length: count }, (_, at) => `c${at}`))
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

test('a tick ends with the first error of its writes, and reports the others as done', async () => {
  const work = new Work(memoryStore(new SimulatedEnv()).store, new AbortController().signal)
  let isDone = false
  work.update((tx) => tx.remove('configs', 'first'))
  work.update((tx) => tx.remove('configs', 'second'))
  work.update(
    () => undefined,
    undefined,
    () => (isDone = true),
  )
  await assert.rejects(work.end(), /config first not found/)
  assert.ok(isDone)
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
  await work.updateEach(new Set(['d', 'b', 'a', 'c']), (_tx, id) => {
    order.push(id)
    if (id === 'c') setImmediate(() => order.push('other'))
    return 49
  })
  assert.deepEqual(order, ['a', 'b', 'other', 'c', 'd', 'other'])
})
