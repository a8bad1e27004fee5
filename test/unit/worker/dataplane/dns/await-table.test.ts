import assert from 'node:assert/strict'
import { test } from 'node:test'
import { awaitTable } from '../../../../../src/worker/dataplane/dns/await-table.js'
import { endpoint, networkTable, networkTables } from '../../../../lib/fakes/network-tables.js'
import { SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'

test('a container waits for its table, an announced task also for its row, and neither forever', async () => {
  const env = new SimulatedEnv()
  let tables = networkTables([])
  const started: string[] = []
  for (const taskId of ['plain', 'announced', 'lost']) {
    const known = () => ({ tables, announced: new Set(['announced', 'lost']) })
    void awaitTable(env, { networkId: 'shop', taskId }, known).then(() => started.push(taskId))
  }
  const startedWithin = (ms: number) => env.advanceAsync(ms).then(() => started.splice(0))
  assert.deepEqual(await startedWithin(100), [])
  tables = networkTables([networkTable({ id: 'shop' })])
  assert.deepEqual(await startedWithin(100), ['plain'])
  tables = networkTables([networkTable({ id: 'shop' }, [endpoint('announced', ['10.0.1.3'])])])
  assert.deepEqual(await startedWithin(100), ['announced'])
  assert.deepEqual(await startedWithin(10_000), ['lost'])
})

test('neither a gateway endpoint nor a node without tables waits', async () => {
  const env = new SimulatedEnv()
  for (const [networkId, tables] of [
    ['gateway', networkTables([])],
    ['shop', undefined],
  ] as const) {
    void awaitTable(env, { networkId }, () => ({ tables, announced: new Set() }))
    assert.equal(env.nextDueMs(), undefined)
  }
})
