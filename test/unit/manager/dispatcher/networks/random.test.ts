import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NetworkSet } from '../../../../../src/manager/dispatcher/networks/network-set.js'
import { TaskState } from '../../../../../src/model/tasks/task-state.js'
import type { Tx } from '../../../../../src/store/store.js'
import { newObject } from '../../../../lib/fakes/builders.js'
import { instantStore } from '../../../../lib/fakes/instant-store.js'
import { after, buildIndex, completeTables, nothing, sorted } from '../../../../lib/fakes/told-tables.js'
import { SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'
import { seeds } from '../../../../sim/seeds.js'
import { balanced, nodeWithDataPath, overlay, runs } from './objects.js'

const networkIds = ['ingress', 'a', 'b', 'c']
const nodeIds = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6']
const states = [TaskState.Assigned, TaskState.Running, TaskState.Running, TaskState.Failed]

/** Makes a random change to an object that the network tables depend on. */
function change(tx: Tx, env: SimulatedEnv): void {
  const pick = <T>(items: readonly T[]): T => items[env.randomInt(items.length)] ?? assert.fail()
  const some = () => networkIds.filter(() => env.randomInt(3) === 0)
  const [nodeId, networkId] = [pick(nodeIds), pick(networkIds)]
  const serviceId = `s${env.randomInt(4)}`
  const id = `t${env.randomInt(12)}`
  const status = { state: pick(states), timestampMs: 0, message: '' }
  switch (env.randomInt(8)) {
    case 0:
      if (tx.networks.get(networkId) !== undefined) tx.remove('networks', networkId)
      else {
        const number = networkIds.indexOf(networkId)
        tx.create('networks', newObject(overlay(networkId, number, { Ingress: number === 0 })))
      }
      break
    case 1:
      if (tx.services.get(serviceId) !== undefined) tx.remove('services', serviceId)
      else tx.create('services', newObject(balanced(serviceId, some())))
      break
    case 2: {
      const index = nodeIds.indexOf(nodeId) + 1
      if (tx.nodes.get(nodeId) === undefined) tx.create('nodes', newObject(nodeWithDataPath(nodeId, index)))
      else if (env.randomInt(4) === 0) tx.remove('nodes', nodeId)
      else if (env.randomInt(2) === 0)
        tx.update('nodes', nodeId, { status: { state: 'down', message: '', addr: '192.0.2.3' } })
      else {
        const dataPath = pick([{ addr: '' }, { addr: '198.51.100.1' }, { addr: '', problem: 'no nft' }])
        tx.update('nodes', nodeId, { dataPath, status: { state: 'ready', message: '', addr: '192.0.2.4' } })
      }
      break
    }
    default:
      if (tx.tasks.get(id) === undefined) tx.create('tasks', newObject(runs(id, nodeId, some(), { status })))
      else if (env.randomInt(4) === 0) tx.remove('tasks', id)
      else tx.update('tasks', id, { status })
  }
}

for (const seed of seeds(12, 400)) {
  test(`incremental tables are equal to complete ones (seed ${seed})`, async () => {
    const env = new SimulatedEnv(seed)
    const store = instantStore(env)
    const index = buildIndex(store)
    const concerned = new Set<string>()
    store.watch((commit) => {
      for (const id of index.onCommit(commit).nodeIds) concerned.add(id)
    })
    const sent = new Map(nodeIds.map((id) => [id, { set: new NetworkSet(index, id), tables: nothing(id) }]))
    for (let round = 0; round < 400; round++) {
      await store.update((tx) => {
        for (let changes = env.randomInt(4); changes >= 0; changes--) change(tx, env)
      })
      const fresh = buildIndex(store)
      for (const [id, node] of sent) {
        // Only affected nodes get an update, and some of them get it late.
        if (!concerned.has(id) || env.randomInt(3) === 0) continue
        concerned.delete(id)
        node.tables = after(node.tables, node.set)
      }
      for (const [id, { tables }] of sent) {
        if (concerned.has(id) || !fresh.nodes.has(id)) continue
        const expected = completeTables(fresh, id)
        assert.deepEqual(sorted(tables), sorted(expected), `seed ${seed}, round ${round}, node ${id}`)
      }
    }
  })
}
