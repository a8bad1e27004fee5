import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { sleep } from '../../../../src/env/env.js'
import { createBackupLoop } from '../../../../src/features/backups/manager/backup-loop.js'
import { findBackupSet } from '../../../../src/features/backups/manager/find-set.js'
import { backupsOnManager } from '../../../../src/features/backups/manager/index.js'
import { createControl } from '../../../../src/manager/control/index.js'
import { ensureCopy } from '../../../../src/manager/data/copies.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import { listNodeObstacles } from '../../../../src/manager/scheduler/index.js'
import { wrongState } from '../../../../src/model/errors.js'
import { formatSecond } from '../../../../src/model/volumes/data-check.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import type { Callee } from '../../../../src/wire/rpc/index.js'
import { aCluster, aNode, newObject } from '../../../lib/fakes/builders.js'
import { managersReplying } from '../../../lib/fakes/calls.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const hourMs = 3600_000

/** The stack `shop` has its uploads (`app`) on node a, and its database (`db`) on node b. */
async function setUp(t: TestContext, schedules: { app: string; db: string }, appMode = 'live') {
  const env = new SimulatedEnv()
  const store = instantStore(env)
  const control = createControl(env, store, { parts: [backupsOnManager] })
  const saved: { name: string; id: string; timeMs: number; bytes: number; pathCount: number }[] = []
  const nodes = { failing: '', dbMs: 20_000 }
  const draft = { id: 'a1b2c3d4', bytes: 1, stoppedMs: 1 }
  const { call } = managersReplying(async (method, request) => {
    const [, name = ''] = /shop_(\w+)\.1/.exec(JSON.stringify(request)) ?? []
    if (method === 'inspect-data') return [{ isLocal: true, exists: true, hasFiles: true }]
    if (method === 'backup-progress') return { doneBytes: 0, totalBytes: 0 }
    if (method === 'list-snapshots') return saved.filter((snapshot) => snapshot.name === name)
    if (method === 'save-volumes' && name === nodes.failing) throw wrongState('no room')
    if (method === 'save-volumes') await sleep(env, name === 'db' ? nodes.dbMs : 1000)
    if (method === 'publish-snapshot' && name !== '')
      saved.push({ name, id: `${name}${saved.length}`, timeMs: env.nowMs(), bytes: 1, pathCount: 1 })
    return draft
  })
  const open: Callee['open'] = () => Promise.resolve({ reply: null as never, output: Readable.from([]) })
  const getCallee = () => ({ call, open })
  await store.update((tx) => {
    tx.create('clusters', newObject(aCluster()))
    for (const id of ['a', 'b']) tx.create('nodes', newObject(aNode({ id, description: { Hostname: id } })))
  })
  for (const [name, Target, mode, nodeId] of [
    ['app', '/uploads', appMode, 'a'],
    ['db', '/var/lib/postgresql/data', 'pause', 'b'],
  ] as const) {
    const Name = `shop_${name}`
    const Labels = { [stackLabel]: 'shop', 'skep.backup': schedules[name], 'skep.backup.mode': mode }
    const ContainerSpec = { Image: 'app', Mounts: [{ Type: 'volume', Source: Name, Target }] }
    await control.createService({ spec: { Name, Labels, TaskTemplate: { ContainerSpec } } })
    await store.update((tx) => {
      const { id } = ensureCopy(tx, { type: 'volume', source: Name }, nodeId)
      tx.update('localVolumes', id, { users: [`${Name}.1`] })
    })
  }
  const leader = new LoopRunner(env, store, [createBackupLoop(listNodeObstacles, getCallee, 'a')])
  leader.start()
  t.after(() => leader.stop())
  await control.setBackupTarget({ target: { url: '/backups', credentials: '', key: 'key', image: 'restic' } })
  await env.advanceAsync(1000)
  return {
    env,
    nodes,
    saved,
    control,
    order: () => saved.map(({ name }) => name).join(' '),
    /** Skips the polls of these hours, and lets the backups that are then due end. */
    jump: async (hours: number) => {
      env.advance(hours * hourMs)
      await env.advanceAsync(60_000)
    },
    choose: async (untilMs = Infinity) => {
      const set = await findBackupSet({ env, view: store.view, nodeId: 'a', getCallee }, 'shop', untilMs)
      return { ...set, ids: set.members.map(({ snapshot }) => snapshot.id).join(' ') }
    },
  }
}

for (const appMode of ['live', 'pause'])
  test(`on one schedule, the database is saved before files with the mode ${appMode}`, async (t) => {
    const { order, jump, choose } = await setUp(t, { app: '@hourly', db: '@hourly' }, appMode)
    await jump(1)
    await jump(1)
    assert.equal(order(), 'db app db app')
    const { ids, warnings, unsaved } = await choose()
    assert.deepEqual({ ids, warnings, unsaved }, { ids: 'app3 db2', warnings: [], unsaved: [] })
  })

test('live files follow each backup of the database, also one that a user asks for', async (t) => {
  const { env, control, order, jump } = await setUp(t, { app: '@yearly', db: '@hourly' })
  await jump(1)
  const { ids } = await control.startBackup({ name: 'shop_db', check: false })
  assert.deepEqual(ids.toSorted(), ['(swarm)', 'shop_app.1', 'shop_db.1'])
  await env.advanceAsync(60_000)
  assert.equal(order(), 'db app db app')
})

test('a service that pauses keeps its own schedule, and a restore says that its files are older', async (t) => {
  const { env, control, order, jump, choose } = await setUp(t, { app: '@yearly', db: '@hourly' }, 'pause')
  await control.startBackup({ name: 'shop', check: false })
  await env.advanceAsync(60_000)
  await jump(1)
  assert.equal(order(), 'db app db')
  const { ids, warnings } = await choose()
  assert.equal(ids, 'app1 db2')
  assert.match(warnings.join(), /^the backup of shop_app.1 is older than that of shop_db.1/)
})

test('a restore takes no database whose files were not saved after it, and no later files', async (t) => {
  const { nodes, saved, jump, choose } = await setUp(t, { app: '@hourly', db: '@hourly' })
  await jump(1)
  nodes.failing = 'app'
  await jump(1)
  const { ids, warnings } = await choose()
  assert.equal(ids, 'app1 db0')
  const [, at] =
    /^shop_db.1 has a newer backup.*'skep volume restore shop_db --at (\S+)' restores it alone$/.exec(
      warnings.join(),
    ) ?? assert.fail(warnings.join())
  assert.equal(at, formatSecond(saved[2]?.timeMs ?? 0))
  nodes.failing = 'db'
  await jump(1)
  await jump(1)
  assert.deepEqual(saved.map(({ id }) => id).slice(2, 5), ['db2', 'app3', 'app4'])
  assert.equal((await choose()).ids, 'app3 db2')
  assert.equal((await choose(saved[2]?.timeMs)).ids, 'app1 db0')
  assert.deepEqual((await choose(saved[0]?.timeMs)).unsaved, [{ replica: 'shop_app.1', name: 'shop_app' }])
})

test('a stuck backup of the database delays the files by one period only', async (t) => {
  const { nodes, order, jump } = await setUp(t, { app: '@hourly', db: '@hourly' })
  nodes.dbMs = 10 * hourMs
  await jump(1)
  assert.equal(order(), '')
  await jump(1)
  assert.equal(order(), 'app')
})
