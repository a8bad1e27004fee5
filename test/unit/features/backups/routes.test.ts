import assert from 'node:assert/strict'
import { test } from 'node:test'
import { backupsOnManager } from '../../../../src/features/backups/manager/index.js'
import { registerBackupRoutes } from '../../../../src/features/backups/routes.js'
import { ensureCopy } from '../../../../src/manager/data/copies.js'
import type { BackupList } from '../../../../src/routes/schema/backups.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aCluster, aNode, aTask, newObject } from '../../../lib/fakes/builders.js'
import { testApp } from '../../routes/fake-backend.js'

test('the list does not call the last dump of a stopped service ok', async (t) => {
  const { app, store, control } = testApp(undefined, {
    parts: [backupsOnManager],
    routes: [registerBackupRoutes],
  })
  t.after(() => app.close())
  const backupTarget = { url: '/backups', credentials: '', key: '', image: 'restic' }
  await store.update((tx) => {
    tx.create('clusters', newObject(aCluster({ backupTarget })))
    tx.create('nodes', newObject(aNode({ id: 'a' })))
    tx.update('localVolumes', ensureCopy(tx, { type: 'volume', source: 'dumps' }, 'a').id, {
      users: ['db.1'],
    })
  })
  const Labels = {
    'skep.backup': '@daily',
    'skep.backup.mode': 'live',
    'skep.backup.before': 'dump',
    'skep.backup.paths': '/dumps',
  }
  const spec = {
    ContainerSpec: { Image: 'db', Mounts: [{ Type: 'volume', Source: 'dumps', Target: '/dumps' }] },
  }
  const { id: serviceId } = await control.createService({ spec: { Name: 'db', Labels, TaskTemplate: spec } })
  const task = aTask({
    id: 'task',
    serviceId,
    slot: 1,
    nodeId: 'a',
    spec,
    serviceAnnotations: { name: 'db', labels: Labels },
  })
  const problem = async () => (await app.inject('/skep/v1/backups')).json<BackupList>().backups[0]?.problem

  await store.update((tx) => tx.create('tasks', newObject(task)))
  assert.equal(await problem(), '')
  await store.update((tx) => tx.update('tasks', task.id, { desiredState: TaskState.Shutdown }))
  assert.equal(await problem(), 'db.1 does not run, so no dump has its latest writes')
})
