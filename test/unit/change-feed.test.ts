import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ChangeFeed } from '../../src/manager/events/change-feed.js'
import { stackLabel } from '../../src/model/stacks/stack.js'
import { aTask, newObject } from '../lib/fakes/builders.js'
import { memoryStore } from '../lib/fakes/memory-log.js'
import { SimulatedEnv } from '../lib/fakes/simulated-env.js'

test('the change feed remembers the last 10,000 removals, and few more', async () => {
  const { store } = memoryStore(new SimulatedEnv())
  const feed = new ChangeFeed(store)
  const ids = Array.from({ length: 500 }, (_, at) => `task${at}`)
  const versions: number[] = []
  for (let step = 0; step < 22; step++) {
    versions.push(feed.version)
    await store.update((tx) => ids.forEach((id) => tx.create('tasks', newObject(aTask({ id })))))
    await store.update((tx) => ids.forEach((id) => tx.remove('tasks', id)))
  }
  assert.deepEqual(
    versions.slice(1, 3).map((version) => feed.since(version)?.length),
    [undefined, 10_000],
  )
})

test("a stack's version rises with its own changes and with those of no stack", async () => {
  const { store } = memoryStore(new SimulatedEnv())
  const feed = new ChangeFeed(store)
  const createTask = async (id: string, labels: Record<string, string>) => {
    const task = aTask({ id, serviceAnnotations: { name: id, labels } })
    await store.update((tx) => tx.create('tasks', newObject(task)))
    return feed.version
  }
  const versions = () => ['shop', 'blog', 'new'].map((stack) => feed.getStackVersion(stack))
  await createTask('first', { [stackLabel]: 'blog' })
  const general = await createTask('alone', {})
  const ofShop = await createTask('web', { [stackLabel]: 'shop' })
  assert.deepEqual(versions(), [ofShop, general, general])
  const ofBlog = await createTask('db', { [stackLabel]: 'blog' })
  assert.deepEqual(versions(), [ofShop, ofBlog, general])
})
