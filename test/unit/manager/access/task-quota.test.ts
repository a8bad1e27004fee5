import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findStoppingWarnings } from '../../../../src/manager/problems/services.js'
import type { Service, Task } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aTask, newObject } from '../../../lib/fakes/builders.js'
import { shopService, type Parts } from '../../../lib/attacks/escapes.js'
import { own, Shop } from './shop.js'

const times = <T>(length: number, one: (at: number) => T) => Array.from({ length }, (_, at) => one(at))
const replicas = (Replicas: number): Parts => ({ Mode: { Replicated: { Replicas } } })
const web = (parts: Parts) => shopService('shop_web', parts)

function addTasks(shop: Shop, { id, spec, specVersion }: Service, count: number, more: Partial<Task> = {}) {
  const task = (at: number) =>
    aTask({
      id: `${id}-${specVersion}-${at}`,
      serviceId: id,
      nodeId: 'one',
      slot: at + 1,
      spec: spec.TaskTemplate ?? {},
      specVersion,
      serviceAnnotations: { name: spec.Name, labels: own },
      status: { state: TaskState.Running, timestampMs: 0, message: '' },
      ...more,
    })
  return shop.write((tx) => times(count, (at) => tx.create('tasks', newObject(task(at)))))
}

test('the status shows the containers of a removed service', async () => {
  const shop = await Shop.open()
  await shop.addNode('one', { description: { Hostname: 'one' } })
  const { id } = await shop.ci.createService({ spec: web({ container: { StopGracePeriod: 600e9 } }) })
  await addTasks(shop, shop.service(id), 2, { desiredState: TaskState.Remove })
  await shop.ci.removeService({ id })
  const text = 'the removed service shop_web still has 2 containers on one, with a stop grace period of 10m0s'
  assert.deepEqual(findStoppingWarnings(shop.store.view), [{ text, services: ['shop_web'] }])
})

test('refusing any number of replicas costs about as much as refusing a hundred', async () => {
  const shop = await Shop.open()
  const cost = async (count: number, refusal = /tasks, but may have 100/) => {
    const services = times(50, (at) => shopService(`shop_web${at}`, replicas(count)))
    const stack = { services, networks: [], configs: [], secrets: [], dependencies: [] }
    const before = process.cpuUsage()
    await assert.rejects(shop.ci.deployStack({ name: 'shop', stack, prune: false, dryRun: true }), refusal)
    return process.cpuUsage(before).user
  }
  const few = await cost(100)
  for (const many of [await cost(4000), await cost(Number.MAX_SAFE_INTEGER, /the limit is 100,000 replicas/)])
    assert.ok(many < 20 * few, `${many} µs against ${few} µs`)
})
