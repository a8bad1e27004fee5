import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isMirror } from '../../../../src/manager/data/mirrors.js'
import { asWritten } from '../../../../src/store/upgraded.js'
import { aCluster, newObject } from '../../../lib/fakes/builders.js'
import { createPair } from './pair.js'

test('during an upgrade, old managers find the roles where they expect them, and new ones read them too', async () => {
  const { fixture, view, change } = await createPair()
  const listWritten = () =>
    [...view.tasks.list(), ...view.localVolumes.list()]
      .flatMap((object) => Object.entries(asWritten(object)))
      .filter(([field]) => /Role$|^activeReplica$|^skipsHandover$/.test(field))
      .map((entry) => entry.join('='))
  const listMirrors = () =>
    view.localVolumes.list().flatMap((copy) => (isMirror(view, copy) ? copy.nodeId : []))
  await change({ generation: 0 })
  await fixture.write((tx) => tx.create('clusters', newObject(aCluster({ clusterVersion: 3 }))))

  await change({ generation: 2, notes: [{ slot: 2, fault: 'fsync is off' }] })
  await fixture.write((tx) => tx.update('tasks', 'task2', { verdict: 'healthy' }))
  assert.deepEqual(listWritten(), ['databaseRole=standby', 'databaseRole=primary'])
  assert.deepEqual(
    view.tasks.list().map(({ replicaRole }) => replicaRole),
    ['in-sync', 'active'],
  )
  assert.deepEqual(listMirrors(), ['node1'])

  await fixture.write((tx) => tx.update('clusters', 'cluster', { clusterVersion: 4 }))
  await change({ generation: 3, primarySlot: 1, sync: 'off', notes: [] })
  assert.deepEqual(listWritten(), ['replicaRole=active', 'replicaRole=deposed', 'activeReplica=db.1'])
  assert.deepEqual(listMirrors(), ['node2'])
})
