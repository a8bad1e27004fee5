import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { EngineRequest } from '../../../../src/client/transport.js'
import { ContainerCache } from '../../../../src/worker/engine/container-cache.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeEngine } from '../../routes/fake-backend.js'

/** An engine with the containers `a` and `b`. `reads` gets `all` or the IDs of each listing. */
function setUp(kind: 'docker' | 'podman' = 'docker') {
  const states = new Map(Object.entries({ a: 'running', b: 'running' }))
  const engine = { states, reads: [] as string[], events: new PassThrough(), onRead: async () => {} }
  const call = async ({ path }: EngineRequest) => {
    const ids = decodeURIComponent(path).match(/(?<=")[a-z](?=")/g)
    engine.reads.push(ids?.join() ?? 'all')
    const found = [...states].filter(([id]) => ids?.includes(id) !== false)
    const body = Buffer.from(JSON.stringify(found.map(([Id, State]) => ({ Id, State }))))
    await engine.onRead()
    return { status: 200, headers: {}, body }
  }
  const stream = () => {
    engine.events = new PassThrough()
    return Promise.resolve({ status: 200, headers: {}, body: engine.events })
  }
  const host = Object.assign(new FakeEngine(), { kind, call, stream })
  const cache = new ContainerCache(new SimulatedEnv(), host, new AbortController().signal)
  /** Changes or removes a container, and waits until the event has arrived. */
  const change = async (id: string, state?: string) => {
    if (state === undefined) states.delete(id)
    else states.set(id, state)
    engine.events.write(`${JSON.stringify({ Actor: { ID: id } })}\n`)
    await setImmediate()
  }
  const list = async () => (await cache.list()).map(({ Id, State }) => `${Id} ${State}`).sort()
  return { engine, cache, change, list }
}

test('after the first listing, only the containers with an event are read', async () => {
  const { engine, change, list } = setUp()
  await Promise.all([list(), list()])
  await change('c', 'running')
  await change('a')
  assert.deepEqual(await list(), ['b running', 'c running'])
  await list()
  assert.deepEqual(engine.reads, ['all', 'c,a'])
})

test('a change during a read, or before a read that fails, is read next time', async () => {
  const { engine, change, list } = setUp()
  engine.onRead = () => change('a', 'exited')
  await list()
  engine.onRead = () => Promise.reject(new Error('busy'))
  await assert.rejects(list(), /busy/)
  engine.onRead = () => change('a', 'paused')
  assert.deepEqual(await list(), ['a exited', 'b running'])
  assert.deepEqual(await list(), ['a paused', 'b running'])
})

test('all containers are read again when events may be lost', async () => {
  const { engine, change, list } = setUp()
  const losses = {
    end: async () => void engine.events.end(),
    error: async () => void engine.events.destroy(new Error('reset')),
    flood: async () => {
      for (let count = 0; count < 257; count++) await change('b', 'running')
    },
  }
  await list()
  for (const [name, lose] of Object.entries(losses)) {
    await lose()
    await setImmediate()
    engine.states.set('a', name)
    assert.deepEqual(await list(), [`a ${name}`, 'b running'])
  }
})

test('each listing of Podman sees a change without an event', async () => {
  const { engine, list } = setUp('podman')
  await list()
  engine.states.delete('a')
  assert.deepEqual(await list(), ['b running'])
})
