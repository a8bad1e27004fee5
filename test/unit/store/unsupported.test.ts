import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { decodeSnapshot } from '../../../src/store/snapshot.js'
import { checkSupported } from '../../../src/store/unsupported.js'
import { aService, newObject } from '../../lib/fakes/builders.js'
import { memoryStore } from '../../lib/fakes/memory-log.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'

const refusal = (what: string) => new RegExp(`the swarm uses ${what}, .* upgrade its skepd$`)

test('a log entry from a newer build changes nothing, not even through its known actions', () => {
  const { store } = memoryStore(new SimulatedEnv())
  const known = { op: 'create', table: 'services', object: newObject(aService({ id: 's' })) }
  for (const [what, entry] of Object.entries({
    'the table "quotas"': [known, { op: 'create', table: 'quotas', object: { id: 'q' } }],
    'the operation "merge"': [known, { op: 'merge', table: 'services', id: 's' }],
    'cluster version 99': [known, { op: 'update', table: 'clusters', id: 'c', set: { clusterVersion: 99 } }],
    'cluster version 98': [known, { op: 'create', table: 'clusters', object: { clusterVersion: 98 } }],
    'another encoding of log entries': { actions: [known] },
  })) {
    assert.throws(() => store.apply(1, Buffer.from(JSON.stringify(entry))), refusal(what))
    assert.deepEqual([store.appliedIndex, store.view.services.size], [0, 0])
  }
})

test('a snapshot of a newer build is refused', async () => {
  for (const [what, line] of Object.entries({
    'the table "quotas"': { table: 'quotas', object: { id: 'q' } },
    'cluster version 99': { table: 'clusters', object: { id: 'c', clusterVersion: 99 } },
  })) {
    const lines = [{ format: 'skep objects 1' }, line, { end: 1 }]
    const content = Readable.from(lines.map((one) => Buffer.from(`${JSON.stringify(one)}\n`)))
    await assert.rejects(decodeSnapshot(content).next(), refusal(what))
  }
})

test('only the version of the cluster itself can be too new', () => {
  assert.doesNotThrow(() => checkSupported('clusters', { clusterVersion: latestClusterVersion }))
  assert.doesNotThrow(() => checkSupported('nodes', { clusterVersion: 99 }))
})
