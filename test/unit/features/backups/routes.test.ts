import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { addTargetChoice } from '../../../../src/cli/target.js'
import { DaemonClient } from '../../../../src/client/daemon-client.js'
import { backupCommand } from '../../../../src/features/backups/cli/command.js'
import { backupsOnManager } from '../../../../src/features/backups/manager/index.js'
import { registerBackupRoutes } from '../../../../src/features/backups/routes.js'
import { ensureCopy } from '../../../../src/manager/data/copies.js'
import type { BackupList } from '../../../../src/routes/schema/backups.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aCluster, aNode, aTask, newObject } from '../../../lib/fakes/builders.js'
import { testApp } from '../../routes/fake-backend.js'

/** Creates a service that dumps its database for each backup. */
async function setUp(t: TestContext) {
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
  return { app, store, task }
}

addTargetChoice(backupCommand)

/** Returns a function that runs `skep backup` against the app, and resolves with its output. */
function routeCommandTo(t: TestContext, app: ReturnType<typeof testApp>['app']) {
  t.mock.method(DaemonClient.prototype, 'json', async (_: string, path: string) =>
    (await app.inject(path)).json(),
  )
  const log = t.mock.method(console, 'log', () => undefined)
  return async (...words: readonly string[]) => {
    await backupCommand.parseAsync([...words, '-H', 'unix:///unused.sock'], { from: 'user' })
    return String(log.mock.calls.at(-1)?.arguments[0]).replaceAll(/ +/g, ' ')
  }
}

test('the list does not call the last dump of a stopped service ok', async (t) => {
  const { app, store, task } = await setUp(t)
  const problem = async () => (await app.inject('/skep/v1/backups')).json<BackupList>().backups[0]?.problem

  await store.update((tx) => tx.create('tasks', newObject(task)))
  assert.equal(await problem(), '')
  await store.update((tx) => tx.update('tasks', task.id, { desiredState: TaskState.Shutdown }))
  assert.equal(await problem(), 'db.1 does not run, so no dump has its latest writes')
})

test('skep backup ls does not say ok for a volume that the last backup lacks', async (t) => {
  const { app, store, task } = await setUp(t)
  await store.update((tx) => {
    tx.create('tasks', newObject(task))
    const job = { repository: 'services/db', scheduledAfterMs: 0, last: { atMs: 0, bytes: 1 } }
    tx.create('backups', { ...job, id: 'db.1', volumes: ['former-dumps'] })
  })
  const run = routeCommandTo(t, app)
  assert.match(await run('ls'), /^db\.1 .* no backup of dumps yet$/m)
  await store.update((tx) => tx.update('backups', 'db.1', { volumes: ['dumps'] }))
  assert.match(await run('ls'), /^db\.1 .* ok$/m)
})

test('skep backup history lists the runs of all backups, or those of one service', async (t) => {
  const { app, store } = await setUp(t)
  const saved = { result: 'succeeded', startedAtMs: 0, endedAtMs: 61_000 } as const
  const failed = { result: 'failed', startedAtMs: 3600_000, endedAtMs: 3602_000, error: 'no room' } as const
  await store.update((tx) => {
    const job = { repository: 'services/db', volumes: [], scheduledAfterMs: 0 }
    tx.create('backups', { ...job, id: 'db.1', recentRuns: [failed, saved] })
    tx.create('backups', { ...job, id: '(swarm)', recentRuns: [saved] })
  })
  const run = routeCommandTo(t, app)
  const history = async (...names: readonly string[]) => (await run('history', ...names)).split('\n').slice(1)
  const ofDatabase = [
    'db.1 1970-01-01T01:00:00Z 2s failed: no room',
    'db.1 1970-01-01T00:00:00Z 1m1s succeeded',
  ]
  assert.deepEqual(await history(), [...ofDatabase, '(swarm) 1970-01-01T00:00:00Z 1m1s succeeded'])
  assert.deepEqual(await history('db'), ofDatabase)

  const recentRuns = [{ ...failed, lastLines: ['disk full'] }]
  await store.update((tx) => tx.update('backups', 'db.1', { recentRuns }))
  assert.deepEqual((await history('db')).slice(-2), [
    'The output of skep.backup.before in db.1 at 1970-01-01T01:00:00Z:',
    ' | disk full',
  ])
})
