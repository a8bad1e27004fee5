import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { backupsOnManager } from '../../../../src/features/backups/manager/index.js'
import { createControl } from '../../../../src/manager/control/index.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import { ensureCopy } from '../../../../src/manager/data/copies.js'
import { recordImages } from '../../../../src/manager/policy/local-images.js'
import { listNodeObstacles } from '../../../../src/manager/scheduler/index.js'
import { createBackupLoop } from '../../../../src/features/backups/manager/backup-loop.js'
import { checkPlan, type DataPlan } from '../../../../src/features/backups/manager/plans.js'
import { mayStartJob } from '../../../../src/features/backups/manager/concurrency.js'
import { parseBackupRules } from '../../../../src/model/backups/backups.js'
import { parseVolumeName } from '../../../../src/model/volumes/local-volumes.js'
import { mayStartTransfer, FairQueue } from '../../../../src/manager/transfer/fair-queue.js'
import { createVolumeMoverLoop } from '../../../../src/manager/transfer/volumes/mover.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import type { Callee } from '../../../../src/wire/rpc/index.js'
import { aCluster, aNode, aService, newObject } from '../../../lib/fakes/builders.js'
import { managersReplying } from '../../../lib/fakes/calls.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

test('an owner without a copy gets a place after its turn, and no other owner does', () => {
  const transferLimits = { maxConcurrent: 2, waitPerTransferMs: 1000 }
  const running = (ageMs: number, ...owners: string[]) => owners.map((owner) => ({ owner, ageMs }))
  assert.equal(mayStartTransfer(transferLimits, running(0, 'a'), 'a'), true)
  assert.equal(mayStartTransfer(transferLimits, running(1999, 'a', 'a'), 'b'), false)
  assert.equal(mayStartTransfer(transferLimits, running(2000, 'a', 'a'), 'b'), true)
  assert.equal(mayStartTransfer(transferLimits, running(Infinity, 'a', 'a', 'b'), 'b'), false)
})

test('owners take turns, also if each round has room for one copy', () => {
  for (const roomPerRound of [1, 6]) {
    const fairQueue = new FairQueue()
    let waiting = ['a1', 'a2', 'a3', 'b1', 'b2', 'c1']
    const started: string[] = []
    while (waiting.length > 0) {
      let room = roomPerRound
      fairQueue.serve(
        waiting,
        (copy) => copy.charAt(0),
        (copy) => room-- > 0 && started.push(copy) > 0,
      )
      waiting = waiting.filter((copy) => !started.includes(copy))
    }
    assert.deepEqual(started, ['a1', 'b1', 'c1', 'a2', 'b2', 'a3'])
  }
})

/** Stack `hog` has six slow services and a database, and `shop` has one, all with data on node a. Each copy of `hog_N` stalls. */
async function setUp(t: TestContext, duringSwarmCopy: () => Promise<unknown> = () => Promise.resolve()) {
  const env = new SimulatedEnv()
  const store = instantStore(env)
  const control = createControl(env, store, { parts: [backupsOnManager] })
  const draft = { id: '', bytes: 1 }
  const replies: Readonly<Record<string, object>> = {
    'inspect-data': [{ isLocal: true, exists: true, hasFiles: true }],
    'backup-progress': { doneBytes: 0, totalBytes: 0 },
    'check-volume-source': { size: { bytes: 1, inodes: 1 } },
    'save-volumes': draft,
  }
  const stalled: string[] = []
  const { call } = managersReplying((name, request) => {
    if (name === 'save-swarm') return duringSwarmCopy().then(() => draft)
    if (!/^(save-volumes|tidy|receive)/.test(name) || !JSON.stringify(request).includes('hog_'))
      return Promise.resolve(replies[name] ?? {})
    stalled.push(name)
    return new Promise(() => undefined)
  })
  const open: Callee['open'] = () => Promise.resolve({ reply: null as never, output: Readable.from([]) })
  const getCallee = () => ({ call, open })
  await store.update((tx) => {
    tx.create('clusters', newObject(aCluster()))
    for (const id of ['a', 'b']) tx.create('nodes', newObject(aNode({ id, description: { Hostname: id } })))
  })
  const names = [...Array.from({ length: 6 }, (_, at) => `hog_${at}`), 'shop_db']
  for (const Name of [...names, 'hog-db']) {
    const [stack = ''] = Name.split(/[_-]/)
    const Labels = { [stackLabel]: stack, 'skep.backup': '@yearly', 'skep.backup.mode': 'live' }
    const Mounts = [{ Type: 'volume', Source: Name, Target: '/data' }]
    await control.createService({
      spec: { Name, Labels, TaskTemplate: { ContainerSpec: { Image: 'app', Mounts } } },
    })
    await store.update((tx) => {
      const { id } = ensureCopy(tx, { type: 'volume', source: Name }, 'a')
      tx.update('localVolumes', id, { users: [`${Name}.1`] })
    })
  }
  const loops = [
    createBackupLoop(listNodeObstacles, getCallee, 'a'),
    createVolumeMoverLoop(listNodeObstacles, getCallee),
  ]
  const leader = new LoopRunner(env, store, loops)
  leader.start()
  t.after(() => leader.stop())
  const pass = (ms: number) => env.advanceAsync(ms)
  /** Skips the polls in between. */
  const jump = (hours: number) => {
    env.advance(hours * 3600_000)
    return pass(60_000)
  }
  const relabel = (name: string, labels: Readonly<Record<string, string>>) => {
    const [{ id, version, spec } = assert.fail()] = store.view.services.by('name', name)
    const next = { ...spec, Labels: { ...spec.Labels, ...labels } }
    return control.updateService({ id, version, spec: next, registryAuthFrom: 'spec', rollback: 'none' })
  }
  return { relabel, store, view: store.view, control, names, stalled, pass, jump }
}

const target = { url: '/backups', credentials: '', key: 'key', image: 'restic' }

test("a stack's stalled backups delay another stack's by their turns, and end at the time limit", async (t) => {
  const { view, control, stalled, pass, jump } = await setUp(t)
  await control.setBackupTarget({ target })
  await control.startBackup({ name: 'hog', check: false })
  await pass(5000)
  await control.startBackup({ name: 'shop', check: false })
  await pass(30_000)
  assert.equal(view.backups.get('shop_db.1')?.last, undefined)
  await pass(170_000)
  assert.equal(view.backups.get('shop_db.1')?.last?.bytes, 1)
  assert.deepEqual(stalled, ['save-volumes', 'save-volumes', 'save-volumes'])
  await jump(49)
  const errors = view.backups.list().flatMap(({ failure }) => failure?.error ?? [])
  assert.match(errors.join('\n'), /^it has not finished within 48 hours.*(\n.*48 hours.*){2}$/)
})

test("a stack's stalled moves hold up only its own, which stop no task meanwhile, and all end at the time limit", async (t) => {
  const { view, control, names, pass, jump } = await setUp(t)
  const ids: string[] = []
  for (const name of names) {
    ids.push((await control.moveVolume({ name, to: 'b', replace: false })).id)
    await pass(2000)
  }
  const states = () => ids.map((id) => view.volumeMoves.get(id)?.state).join(' ')
  assert.equal(states(), 'copying copying copying copying checking checking done')
  assert.match(view.volumeMoves.get(ids[4] ?? '')?.error ?? '', /waits for earlier moves/)
  await jump(50)
  assert.equal(states(), 'failed failed failed failed failed failed done')
  assert.equal(
    view.localVolumes.list().some(({ lock }) => lock !== undefined),
    false,
  )
})

test('a move ends at the time limit if its target stays down', async (t) => {
  const { store, view, control, pass, jump } = await setUp(t)
  const { id } = await control.moveVolume({ name: 'hog_0', to: 'b', replace: false })
  await pass(2000)
  await store.update((tx) =>
    tx.update('nodes', 'b', { status: { ...aNode({ id: 'b' }).status, state: 'down' } }),
  )
  await jump(47)
  assert.equal(view.volumeMoves.get(id)?.error, 'b is down')
  await jump(3)
  assert.match(view.volumeMoves.get(id)?.error ?? '', /not finished within 48 hours/)
})

test("the swarm's backup ends although a new image is deployed during each copy", async (t) => {
  let copies = 0
  const deploy = (): Promise<unknown> =>
    store.update((tx) => {
      const digest = `sha256:${String(++copies).padStart(64, '0')}`
      const TaskTemplate = { ContainerSpec: { Image: `app@${digest}` } }
      const spec = { Name: `app${copies}`, Labels: { 'skep.image': 'local' }, TaskTemplate }
      if (copies > 10) return
      recordImages(tx, [{ digest, platform: {}, manifest: digest, nodeId: 'a' }])
      tx.create('services', newObject(aService({ id: spec.Name, spec })))
    })
  const { store, view, control, pass } = await setUp(t, deploy)
  await control.setBackupTarget({ target })
  await pass(15_000)
  assert.equal(copies, 3)
  assert.match(view.backups.get('(swarm)')?.failure?.error ?? '', /lacks the built image sha256:0+3,/)
})

test('a backup each minute brings frequent checks, and saves the swarm hourly or after a change', async (t) => {
  const { view, control, pass, relabel } = await setUp(t)
  const counts = () =>
    ['shop_db.1', '(swarm)', '(check of stacks/shop)'].map((id) => view.backups.get(id)?.successes)
  await relabel('shop_db', { 'skep.backup': '* * * * *' })
  await control.setBackupTarget({ target })
  await pass(290.5 * 60_000)
  assert.deepEqual(counts(), [290, 6, 1])
  await relabel('shop_db', { release: '2' })
  await pass(120_000)
  assert.deepEqual(counts(), [292, 7, 1])
})

test('a database misses no backup while others of its stack and node are slow, and a check waits for them', async (t) => {
  const { view, control, pass, relabel } = await setUp(t)
  await relabel('hog-db', { 'skep.backup': '* * * * *' })
  await control.setBackupTarget({ target })
  for (const name of ['hog_0', 'hog_1', 'hog_2']) await control.startBackup({ name, check: false })
  await pass(4.9 * 60_000)
  await control.startBackup({ name: 'hog', check: true })
  await pass(4 * 60_000)
  assert.equal(view.backups.get('hog-db.1')?.successes, 8)
  assert.equal(view.backups.get('(check of stacks/hog)')?.isRequested, true)
})

test('a backup waits only for the same files, the halt of a sibling, a check, and the limit of its stack', async (t) => {
  const { store } = await setUp(t)
  const job = async (id: string, source: string, nodeId: string, mode = 'stop'): Promise<DataPlan> => ({
    kind: 'data',
    id,
    repository: 'shop',
    schedule: '@daily',
    rules: parseBackupRules({ 'skep.backup': '@daily', 'skep.backup.mode': mode }) ?? assert.fail(),
    copies: [await store.update((tx) => ensureCopy(tx, parseVolumeName(source), nodeId))],
  })
  const daily = { periodMs: 86_400_000, checkWaits: false }
  const slow = { plan: await job('db.1', '/srv', 'a'), ageMs: 3600_000 }
  const [near, far] = [await job('web.1', 'files', 'a'), await job('web.1', '/srv', 'b')]
  for (const plan of [near, far, await job('db.2', '/srv', 'b', 'live'), checkPlan('blog')])
    assert.ok(mayStartJob(plan, [slow], daily), plan.id)
  for (const plan of [
    await job('web.1', '/srv/files', 'a'),
    await job('db.2', '/srv', 'b'),
    checkPlan('shop'),
  ])
    assert.ok(!mayStartJob(plan, [slow], daily), plan.id)
  assert.ok(
    !mayStartJob(
      near,
      Array.from({ length: 8 }, () => slow),
      daily,
    ),
  )
  for (const checkWaits of [true, false])
    assert.equal(mayStartJob(far, [{ ...slow, ageMs: 0 }], { ...daily, checkWaits }), !checkWaits)
})
