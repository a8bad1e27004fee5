import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { formatDrillLines } from '../../../../src/cli/status/drill-table.js'
import { buildDeployment } from '../../../../src/features/team/copies/deployed.js'
import { createDrillLoop } from '../../../../src/features/team/drills/drill-loop.js'
import { teamOnManager } from '../../../../src/features/team/manager/index.js'
import { restrictedView } from '../../../../src/manager/access/restricted-view.js'
import { createControl } from '../../../../src/manager/control/index.js'
import { ensureCopy } from '../../../../src/manager/data/copies.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import type { PlanContext } from '../../../../src/features/team/copies/plan.js'
import { findProblems } from '../../../../src/manager/problems/index.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { describeDrills } from '../../../../src/features/team/drills/describe.js'
import type { Callee } from '../../../../src/wire/rpc/index.js'
import { aCluster, aNode, aRecordedMount, aTask, newObject } from '../../../lib/fakes/builders.js'
import { managersReplying } from '../../../lib/fakes/calls.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const checked = { 'skep.drill.check': 'check the sums' }
/** A check that never passes. */
const failing = 'count the lost rows'
const meta = { version: 1, createdAtMs: 0, updatedAtMs: 0 }

/** Runs the drills' loop alone. The test restores, starts and deletes the copies. */
async function setUp(t: TestContext) {
  const env = new SimulatedEnv()
  const store = instantStore(env)
  const { view } = store
  const findBackupSet: PlanContext['findBackupSet'] = async (_manager, stack) => {
    const volumes = [{ name: `${stack}_data`, type: 'volume', path: '/volumes/data' }] as const
    const snapshot = { repository: stack, id: 'a1b2c3d4', atMs: 1000, bytes: 1 }
    return { members: [{ replica: `${stack}_db.1`, volumes, snapshot }], unsaved: [], warnings: [] }
  }
  const parts = [teamOnManager]
  const control = createControl(env, store, { parts })
  const check = { exitCode: 0, output: '' }
  const requests: unknown[] = []
  const { call } = managersReplying(async (name, request) => {
    if (name !== 'run-drill-check') return []
    requests.push(request)
    return JSON.stringify(request).includes(failing) ? { exitCode: 1, output: '' } : check
  })
  const open: Callee['open'] = () => Promise.resolve({ reply: null as never, output: Readable.from([]) })
  const manager = { env, store, view, nodeId: 'a', parts, findBackupSet, getCallee: () => ({ call, open }) }
  await store.update((tx) => {
    const backupTarget = { url: '/backups', credentials: '', key: '', image: '' }
    tx.create('clusters', newObject(aCluster({ backupTarget, clusterVersion: 3 })))
    tx.create('nodes', newObject(aNode({ id: 'a' })))
  })
  const lead = () => {
    const runner = new LoopRunner(env, store, [createDrillLoop(manager)])
    runner.start()
    t.after(() => runner.stop())
    return runner
  }
  const pass = (ms = 1000) => env.advanceAsync(ms)
  return {
    env,
    store,
    view,
    control,
    check,
    requests,
    lead,
    pass,
    leader: lead(),
    create: (stack: string, labels: Readonly<Record<string, string>>, name = 'db') => {
      const ContainerSpec = {
        Image: 'app',
        Mounts: [{ Type: 'volume', Source: `${stack}_data`, Target: '/data' }],
      }
      const Labels = { ...(stack && { [stackLabel]: stack }), ...labels }
      return control.createService({
        spec: { Name: `${stack || 'lone'}_${name}`, Labels, TaskTemplate: { ContainerSpec } },
      })
    },
    copies: () => view.stackCopies.list().map(({ id, state }) => `${id} ${state}`),
    async deployCopy(id = 'shop-drill') {
      await store.update((tx) => tx.update('stackCopies', id, { state: 'ready' }))
      await control.deployStack(buildDeployment(view, view.stackCopies.get(id) ?? assert.fail()))
      await pass()
    },
    async startCopy(id = 'shop-drill') {
      await store.update((tx) => {
        const container = { containerId: 'ofCopy', pid: 1, exitCode: 0 }
        const status = { state: TaskState.Running, timestampMs: 0, message: '', container }
        for (const { id: serviceId } of tx.services.by('stack', id))
          tx.create('tasks', newObject(aTask({ id: serviceId, serviceId, nodeId: 'a', status })))
        for (const { id: entry, attempt } of tx.deployments.by('stack', id))
          tx.update('deployments', entry, { attempt: attempt && { ...attempt, state: 'done' } })
      })
      await pass()
    },
    async deleteCopy(id = 'shop-drill') {
      assert.equal(view.stackCopies.get(id)?.state, 'removing')
      await store.update((tx) => tx.remove('stackCopies', id))
      await pass()
    },
    problems: () =>
      findProblems({
        parts,
        view,
        nowMs: 0,
        unixMs: 0,
        hasLeader: true,
        managerStatus: () => undefined,
      }).open.filter(
        ({ kind, services }) => kind === 'drill' || services.some((name) => name.includes('drill')),
      ),
    table: (seen = view) =>
      formatDrillLines(describeDrills(seen, seen.services.list(), env.nowMs()), env.nowMs()).join('\n'),
  }
}

test('a failed check is a problem until a drill passes, and only administrators see its output', async (t) => {
  const swarm = await setUp(t)
  const { view, control, check, pass, problems, table } = swarm
  await swarm.create('shop', checked)
  async function drill() {
    assert.deepEqual(await control.startDrill({ name: 'shop_db' }), { stacks: ['shop'] })
    await pass(5000)
    const before = problems()
    await swarm.deployCopy()
    assert.deepEqual(problems(), before)
    await swarm.startCopy()
    await swarm.deleteCopy()
  }
  Object.assign(check, { exitCode: 3, output: 'the sum is 42' })
  await drill()
  assert.deepEqual(swarm.requests, [{ containerId: 'ofCopy', command: 'check the sums' }])
  assert.match(
    problems()[0]?.text ?? '',
    /shop have failed their drill \(never proven\).*shop_db ended with code 3$/,
  )
  assert.match(table(), /^shop +never +- +- +failed [^]*\| the sum is 42$/m)
  const user = {
    ...meta,
    id: 'ci',
    role: 'deploy',
    stacks: ['shop'],
    expiresAtMs: 0,
    fingerprint: '',
  } as const
  assert.doesNotMatch(table(restrictedView(user, view)), /42/)
  assert.equal(restrictedView({ ...user, stacks: ['blog'] }, view).drills.size, 0)

  check.exitCode = 0
  await drill()
  assert.deepEqual(problems(), [])
  assert.match(table(), /^shop +.* ago +1970-01-01T00:00:01Z +7s +not scheduled$/m)
})

for (const bad of ['db', 'files', 'queue'])
  test(`one failed check among several fails the drill: that of ${bad}`, async (t) => {
    const swarm = await setUp(t)
    for (const name of ['db', 'files', 'queue'])
      await swarm.create('shop', name === bad ? { 'skep.drill.check': failing } : checked, name)
    await swarm.control.startDrill({ name: 'shop' })
    await swarm.pass(5000)
    await swarm.deployCopy()
    await swarm.startCopy()
    await swarm.deleteCopy()
    assert.match(swarm.problems()[0]?.text ?? '', new RegExp(`never proven.*shop_${bad} ended with code 1$`))
  })

test('scheduled drills run one after the other, under a name that is valid and free', async (t) => {
  const swarm = await setUp(t)
  for (const stack of ['shop', 'my_blog']) await swarm.create(stack, { ...checked, 'skep.drill': '@daily' })
  await swarm.create('shop-drill', {})
  await swarm.pass()
  assert.deepEqual(swarm.copies(), [])
  swarm.env.advance(24 * 3600_000)
  await swarm.pass()
  for (let turn = 0; turn < 2; turn++) {
    assert.match(swarm.copies().join(), /^drill-[0-9a-f]{6} restoring$/)
    const name = swarm.view.stackCopies.list()[0]?.id
    await swarm.deployCopy(name)
    await swarm.startCopy(name)
    await swarm.deleteCopy(name)
  }
  assert.deepEqual(swarm.copies(), [])
  assert.match(swarm.table(), /^STACK.*\nmy_blog .* ago .*next .*\nshop .* ago .*next .*$/)
})

test('a new leader removes the copy and starts again, and a removed stack leaves nothing', async (t) => {
  const swarm = await setUp(t)
  const { id } = await swarm.create('shop', checked)
  await swarm.control.startDrill({ name: '' })
  await swarm.pass()
  await swarm.deployCopy()
  await Promise.all([swarm.leader.stop(), swarm.pass()])
  swarm.lead()
  await swarm.pass()
  await swarm.deleteCopy()
  assert.deepEqual(swarm.copies(), ['shop-drill restoring'])
  await swarm.control.removeService({ id })
  await swarm.pass(15_000)
  await swarm.deleteCopy()
  assert.deepEqual([swarm.view.drills.size, swarm.problems()], [0, []])
})

test('a drill needs a check, and a backup of each service that asks for one', async (t) => {
  const { store, create, control, pass, problems, table } = await setUp(t)
  await assert.rejects(create('shop', { 'skep.drill': '@daily' }), /needs a check/)
  await assert.rejects(create('shop', { ...checked, 'skep.drill': 'often' }), /skep.drill/)
  await assert.rejects(create('', checked), /a service of a stack/)
  await create('blog', { 'skep.backup': '@daily' })
  await assert.rejects(control.startDrill({ name: 'blog' }), /blog has no check/)
  await assert.rejects(control.startDrill({ name: 'bolg' }), /not found/)
  assert.match(table(), /^blog +never .*needs the label skep.drill.check$/m)
  await create('shop', { ...checked, 'skep.backup': '@daily' })
  await store.update((tx) => {
    const { id } = ensureCopy(tx, { type: 'volume', source: 'shop_data' }, 'a')
    tx.update('localVolumes', id, { users: ['shop_db.1'], mountedBy: [aRecordedMount('shop_db')] })
  })
  await control.startDrill({ name: '' })
  await pass()
  assert.match(problems()[0]?.text ?? '', /shop_db has no backup yet/)
})
