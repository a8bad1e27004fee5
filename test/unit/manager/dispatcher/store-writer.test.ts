import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StoreWriter } from '../../../../src/manager/dispatcher/store-writer.js'
import type { Tx } from '../../../../src/store/store.js'
import { aNode, newObject } from '../../../lib/fakes/builders.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

function start() {
  const env = new SimulatedEnv()
  const { store, log } = memoryStore(env)
  return { store, log, writer: new StoreWriter(env, store) }
}

const create = (id: string) => (tx: Tx) => void tx.create('nodes', newObject(aNode({ id })))

test('writes of one turn share entries of the log, up to 200 objects each', async () => {
  const { store, log, writer } = start()
  const ids = Array.from({ length: 401 }, (_, at) => `n${at}`)
  await Promise.all(ids.map((id) => writer.write(create(id))))
  assert.equal(store.view.nodes.size, 401)
  assert.equal(log.entries.length, 3)
  await Promise.all([writer.write(create('a'), 200), writer.write(create('b'))])
  assert.equal(log.entries.length, 5)
  await Promise.all([writer.write(create('c'), 500), writer.write(create('d'), 500)])
  assert.equal(log.entries.length, 7, 'what is too large alone is written alone')
})

test('a failed write does not fail the others in its batch', async () => {
  const { store, writer } = start()
  const fail = () => {
    throw new Error('bad write')
  }
  const results = await Promise.allSettled([
    writer.write(create('a')),
    writer.write(fail),
    writer.write(create('b')),
  ])
  assert.deepEqual(
    results.map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled'],
  )
  assert.equal(store.view.nodes.size, 2)
})

test('without leadership all writes fail, each once', async () => {
  const { log, writer } = start()
  log.leads = false
  let tries = 0
  const write = () =>
    writer.write((tx) => {
      tries++
      create(`n${tries}`)(tx)
    })
  const results = await Promise.allSettled([write(), write()])
  assert.deepEqual(
    results.map(({ status }) => status),
    ['rejected', 'rejected'],
  )
  assert.equal(tries, 2)
})

test('after a stop nothing is written', async () => {
  const { store, writer } = start()
  const waiting = writer.write(create('a'))
  writer.stop()
  await assert.rejects(waiting, /no longer leads the swarm/)
  await assert.rejects(writer.write(create('b')), /no longer leads the swarm/)
  assert.equal(store.view.nodes.size, 0)
})
