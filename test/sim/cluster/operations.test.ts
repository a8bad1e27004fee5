// Each kind of operation ends done or undone, although its leader dies at each step. No client takes part after the
// request, so each history is also one in which the client has died at once.
import assert from 'node:assert/strict'
import { formatUnlockKey } from '../../../src/ca/index.js'
import { findBackupSet } from '../../../src/features/backups/manager/find-set.js'
import { renameDeployedStack } from '../../../src/features/team/copies/deployed.js'
import { planStackCopy } from '../../../src/features/team/copies/plan.js'
import { listOperationKinds } from '../../../src/manager/operation-kinds.js'
import { prepareRotationStep } from '../../../src/manager/keys/prepare-step.js'
import { keptForMs } from '../../../src/manager/operations/operation-loop.js'
import { awaitNodes, listOperations } from '../../../src/manager/operations/operations.js'
import type { OperationKindName, OperationStep, VolumeMove } from '../../../src/model/objects.js'
import { done, getOperationId, keyRotationId } from '../../../src/model/operations/operations.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { isRunning, mayRun } from '../../../src/model/tasks/task-predicates.js'
import { replicaName } from '../../../src/model/volumes/local-volumes.js'
import { describeMove } from '../../../src/routes/local-volumes/index.js'
import { history, injectFault } from './failover-history.js'
import { labels, type FailoverShop } from './failover-shop.js'

const replicas = ['shop_db.1', 'shop_files.1']

/** Deploys a database and its files on the worker, and saves a set of them. */
async function deployShop(shop: FailoverShop, more: Readonly<Record<string, string>> = {}): Promise<void> {
  const service = (name: string, mode: string) => ({
    Name: `shop_${name}`,
    Labels: { [stackLabel]: 'shop', 'skep.backup': '@yearly', 'skep.backup.mode': mode, ...more },
    Mode: { Replicated: { Replicas: 1 } },
    TaskTemplate: {
      ContainerSpec: {
        Image: `${name}:1`,
        Mounts: [{ Type: 'volume', Source: `shop_${name}`, Target: '/data' }],
      },
    },
  })
  // The files are saved while they may change, on purpose.
  shop.bucket.onPublish = () => undefined
  const managers = shop.cluster.machines.slice(0, 3)
  for (const machine of managers) await shop.updateNode(machine, { Availability: 'pause' })
  const services = [service('db', 'pause'), service('files', 'live')]
  const stack = { services, dependencies: [], networks: [], configs: [], secrets: [] }
  await shop.manager.control.deployStack({ name: 'shop', stack, prune: false, dryRun: false })
  await shop.wait(10_000)
  for (const machine of managers) await shop.updateNode(machine, { Availability: 'active' })
  await shop.manager.control.startBackup({ name: 'shop', check: false })
  await untilIdle(shop)
}

function list({ cluster }: FailoverShop) {
  const { manager } = cluster.leader ?? {}
  if (manager === undefined) return undefined
  return listOperations(listOperationKinds(manager.parts), manager.view, manager.env.nowMs())
}

const readStatus = (shop: FailoverShop, id: string) => list(shop)?.find((one) => one.id === id)?.status

/** Waits, and fails if a part of a set gets its files without the others meanwhile. */
function until(shop: FailoverShop, what: string, condition: () => boolean, everyMs = 100): Promise<void> {
  let checked = ''
  const check = () => {
    // Only a commit can change the result, and listing the operations each millisecond would be slow.
    const { name, manager } = shop.cluster.leader ?? {}
    const version = `${name} ${manager?.store.appliedIndex}`
    if (version === checked) return false
    checked = version
    for (const { setId, state } of shop.moves) {
      if (setId === undefined || state !== 'done') continue
      const isWhole = shop.moves.every((other) => other.setId !== setId || other.state === 'done')
      assert.ok(isWhole, 'the stack has half a set')
    }
    return condition()
  }
  return shop.until(what, check, everyMs)
}

async function untilIdle(shop: FailoverShop): Promise<void> {
  const listRunning = () => list(shop)?.filter(({ status }) => status.state === 'running')
  const areNodesBack = () => awaitNodes(shop.manager.view) === undefined
  await until(shop, 'all operations', () => listRunning()?.length === 0 && areNodesBack()).catch((cause) =>
    assert.fail(`${cause} ${JSON.stringify(listRunning())}`),
  )
}

const untilStep = (shop: FailoverShop, id: string, step: OperationStep) =>
  until(shop, `the step ${step}`, () => readStatus(shop, id)?.step === step, 1)

async function restoreSet({ manager }: FailoverShop): Promise<string> {
  const parts = replicas.map((replica) => {
    const { repository, volumes: names, last } = manager.view.backups.get(replica) ?? assert.fail()
    const { id, atMs } = last?.snapshot ?? assert.fail()
    return { names, as: '', node: '', replica, snapshot: { repository, id, atMs, bytes: 1 } }
  })
  return (await manager.control.restoreSet({ parts, author: 'ada' })).id
}

interface Kind {
  readonly name: OperationKindName
  readonly steps: readonly OperationStep[]
  /** @returns the ID of the operation. */
  start(shop: FailoverShop): Promise<string>
  check?(shop: FailoverShop, id: string): void
}

function findDataNode({ manager: { view } }: FailoverShop) {
  const [copy] = view.localVolumes.by('replica', 'shop_db.1')
  return view.nodes.get(copy?.nodeId) ?? assert.fail()
}

const listNodesWithData = ({ manager: { view } }: FailoverShop) =>
  replicas.flatMap((replica) => view.localVolumes.by('replica', replica).map(({ hostname }) => hostname))

const latest = { at: '', targetId: '', replace: false, rerunsJobs: false }

/** The worker has the data of the stack. */
async function loseWorker(shop: FailoverShop) {
  const worker = shop.cluster.machines[3] ?? assert.fail()
  const repair = injectFault(shop, 'power loss', worker)
  await shop.untilDown(worker)
  return { worker, repair, lostNodeId: shop.nodeOf(worker).id }
}

async function killLeader(shop: FailoverShop): Promise<void> {
  await injectFault(shop, 'kill', shop.cluster.leader ?? assert.fail())()
}

const kinds: readonly Kind[] = [
  {
    name: 'drain',
    steps: ['waiting', 'copying', 'stopping'],
    async start(shop) {
      // The other database of the swarm may move too.
      shop.allowEmptyStart()
      for (const machine of shop.cluster.machines) await shop.updateNode(machine, { Availability: 'active' })
      return (await shop.manager.control.drainNode({ id: findDataNode(shop).id, movesData: true })).id
    },
    check(shop, id) {
      const { subject, warnings } = shop.manager.view.operations.get(id) ?? assert.fail()
      const [node = assert.fail()] = shop.manager.view.nodes.by('name', subject)
      assert.deepEqual([node.spec.Availability, warnings], ['drain', undefined])
      assert.ok(!listNodesWithData(shop).includes(subject))
      assert.deepEqual(shop.manager.view.tasks.by('node', node.id).filter(mayRun), [])
    },
  },
  { name: 'restore-set', steps: ['copying', 'switching'], start: restoreSet },
  {
    name: 'restore',
    steps: ['preparing', 'copying', 'stopping', 'switching'],
    start: async (shop) => (await shop.restore({ replica: 'shop_db.1' })).id,
  },
  {
    name: 'recovery',
    steps: ['starting', 'finishing'],
    start: async (shop) => getOperationId('recovery', (await shop.restore({ replica: 'shop_db.1' })).id),
  },
  {
    name: 'move',
    steps: ['preparing', 'stopping', 'copying', 'switching', 'starting'],
    async start({ manager: { control, view } }) {
      const [copy] = view.localVolumes.by('replica', 'shop_db.1')
      const { id: to } = view.nodes.list().find(({ id }) => id !== copy?.nodeId) ?? assert.fail()
      return (await control.moveVolume({ name: 'shop_db', to, replace: true })).id
    },
  },
  {
    name: 'backup',
    steps: ['preparing', 'copying', 'stopping', 'finishing'],
    async start({ manager }) {
      await manager.control.startBackup({ name: 'shop_db', check: false })
      return getOperationId('backup', 'shop_db.1')
    },
  },
  {
    name: 'copy',
    steps: ['copying', 'preparing'],
    async start({ manager }) {
      const terms = { original: 'shop', isSealed: true }
      const { services } = renameDeployedStack(manager.view, { id: 'staging', ...terms })
      const { env, view, nodeId, getCallee, parts } = manager
      const request = { name: 'staging', ...terms, replace: true, untilMs: Infinity, services }
      const { args } = await planStackCopy({ env, view, nodeId, getCallee, parts, findBackupSet }, request)
      await manager.control.createStackCopy(args)
      return getOperationId('copy', 'staging')
    },
  },
  {
    name: 'drill',
    steps: ['copying', 'starting', 'finishing'],
    async start({ manager }) {
      await manager.control.startDrill({ name: 'shop' })
      return getOperationId('drill', 'shop')
    },
  },
]

/** Each list shares a swarm, because that takes longer to build than an operation. */
const histories = [
  { names: ['restore-set', 'restore', 'recovery', 'move', 'drain', 'copy'], labels: {} },
  { names: ['backup', 'drill'], labels: { 'skep.backup.mode': 'stop', 'skep.drill.check': 'true' } },
]

for (const { names, labels } of histories) {
  history(`operations end, although their leader dies at each step: ${names.join(', ')}`, async (shop) => {
    await deployShop(shop, labels)
    for (const name of names) {
      const kind = kinds.find((kind) => kind.name === name) ?? assert.fail(name)
      for (const step of kind.steps) {
        const id = await kind.start(shop)
        await untilStep(shop, id, step)
        await killLeader(shop)
        await untilIdle(shop)
        // A simulated container cannot run the check of a drill.
        const { state, message } = readStatus(shop, id) ?? assert.fail()
        assert.equal(state, name === 'drill' ? 'undone' : 'done', `${name}, ${step}: ${message}`)
        kind.check?.(shop, id)
        assert.ok(shop.manager.view.localVolumes.list().every(({ lock }) => lock === undefined))
      }
    }
  })
}

history(
  'a set replaces nothing if a part fails or a user cancels it, and its record expires',
  async (shop) => {
    await deployShop(shop)
    const failing = await restoreSet(shop)
    assert.equal(await restoreSet(shop), failing)
    // The first part has its files when the second one fails.
    await until(shop, 'the first part', () => shop.moves.some(({ awaitsSet }) => awaitsSet), 1)
    const late = shop.moves.find(({ awaitsSet }) => !awaitsSet) ?? assert.fail()
    await shop.manager.control.cancelVolumeMove({ ref: late.id })
    await untilIdle(shop)

    const cancelled = await restoreSet(shop)
    await until(shop, 'an installation', () => shop.moves.some(({ state }) => state === 'installing'), 1)
    await shop.manager.control.cancelOperation({ id: cancelled })
    await killLeader(shop)
    await untilIdle(shop)
    assert.match(
      readStatus(shop, failing)?.message ?? '',
      /^Nothing was replaced: the restore of \w+ was cancelled$/,
    )
    assert.equal(readStatus(shop, cancelled)?.message, 'Nothing was replaced: it was cancelled')
    assert.ok(shop.moves.every(({ state }) => state === 'cancelled' || state === 'failed'))
    await assert.rejects(shop.manager.control.cancelOperation({ id: cancelled }), /has already ended/)

    await shop.manager.store.update((tx) =>
      tx.update('operations', failing, { endedAtMs: tx.clusterMs - keptForMs + 5000 }),
    )
    await until(shop, 'the expiry', () => readStatus(shop, failing) === undefined)
    assert.equal(readStatus(shop, cancelled)?.state, 'undone')
  },
)

history('a failover restores the last set, and no database that is newer than its files', async (shop) => {
  await deployShop(shop, { 'skep.failover': labels['skep.failover'] })
  const readSnapshots = () => replicas.map((id) => shop.manager.view.backups.get(id)?.last?.snapshot?.id)
  const set = readSnapshots()
  await shop.wait(60_000)
  await shop.manager.control.startBackup({ name: 'shop', check: false })
  await until(shop, 'the backup of the database', () => readSnapshots()[0] !== set[0])
  shop.cluster.machines[3]?.losePower()

  const findPart = (replica: string) => shop.moves.find(({ restore }) => restore?.replica === replica)
  await until(shop, 'the failover', () => replicas.every((id) => findPart(id)?.state === 'done'))
  assert.deepEqual(
    replicas.map((id) => findPart(id)?.restore?.snapshot.id),
    set,
  )
  assert.equal(list(shop)?.find(({ kind }) => kind === 'restore-set')?.status.state, 'done')
})

history('a cancelled drain leaves the node active, and says which data has moved', async (shop) => {
  await deployShop(shop)
  const node = findDataNode(shop)
  const request = { id: node.id, movesData: true }
  const { id } = await shop.manager.control.drainNode(request)
  assert.equal((await shop.manager.control.drainNode(request)).id, id)
  await until(shop, 'the second move', () => shop.moves.length === 2, 1)
  await shop.manager.control.cancelOperation({ id })
  await untilIdle(shop)
  assert.match(
    readStatus(shop, id)?.message ?? '',
    /^The drain of \S+ was cancelled. shop_\w+ has moved to \S+, and stays there$/,
  )

  const { id: second } = await shop.manager.control.drainNode(request)
  await untilStep(shop, second, 'stopping')
  await shop.manager.control.cancelOperation({ id: second })
  assert.equal(shop.manager.view.nodes.get(node.id)?.spec.Availability, 'active')
})

history(
  "a lost node's stacks come back and it is removed, although the leader dies at each step",
  async (shop) => {
    await deployShop(shop)
    const { worker, lostNodeId } = await loseWorker(shop)
    const { id } = await shop.manager.control.restoreLostData({ ...latest, lostNodeId })
    await assert.rejects(shop.manager.control.restoreLostData(latest), /is being restored/)
    await killLeader(shop)
    for (const state of ['copying', 'installing', 'done']) {
      const isPart = ({ restore }: VolumeMove) => restore?.replica === 'shop_db.1'
      await until(shop, state, () => shop.moves.some((move) => isPart(move) && move.state === state), 1)
      await killLeader(shop)
    }
    await untilIdle(shop)
    assert.deepEqual(readStatus(shop, id), done(`${worker.name} is no longer in the swarm`))
    assert.equal(shop.manager.view.nodes.get(lostNodeId), undefined)
    assert.equal(listNodesWithData(shop).filter((name) => name !== worker.name).length, 2)
    assert.equal(shop.moves.filter(({ restore }) => restore?.replica?.startsWith('shop')).length, 2)
  },
)

history('a lost node stays if its set fails, and keeps its data if it returns', async (shop) => {
  await deployShop(shop)
  const { worker, repair, lostNodeId } = await loseWorker(shop)
  const { control, view } = shop.manager
  const { id: tooEarly } = await control.restoreLostData({ ...latest, at: '1999-01-01', lostNodeId })
  await untilIdle(shop)
  assert.match(
    readStatus(shop, tooEarly)?.message ?? '',
    /stays in the swarm: .*shop_db.1 still lacks shop_db/,
  )
  assert.match(view.operations.get(tooEarly)?.warnings?.join() ?? '', /shop: no backup until 1999/)

  const { id } = await control.restoreLostData({ ...latest, lostNodeId })
  await repair()
  await untilIdle(shop)
  const isBack = listNodesWithData(shop).map((name) => name === worker.name)
  assert.deepEqual([readStatus(shop, id)?.state, isBack], ['undone', [true, true]])
  await assert.rejects(control.restoreLostData({ ...latest, lostNodeId }), /is not lost/)
})

history(
  'the leader rotates the keys, and waits for a person only to bring the key of the backups',
  async (shop) => {
    const backupKey = formatUnlockKey(Buffer.alloc(32, 2))
    await shop.manager.control.rotateKeys({ step: 'root', backupKey })
    for (const step of ['checking', 'switching', 'waiting'] as const) {
      await untilStep(shop, keyRotationId, step)
      await killLeader(shop)
    }
    await shop.wait(15_000)
    assert.match(readStatus(shop, keyRotationId)?.message ?? '', /to bring the new key of the backups$/)
    await prepareRotationStep(shop.manager, { step: 'backups', backupKey })
    await shop.manager.control.rotateKeys({ step: 'backups', backupKey })
    await killLeader(shop)
    await untilIdle(shop)
    assert.equal(readStatus(shop, keyRotationId)?.state, 'done')
  },
)

history(
  'the restore of lost files names a newer copy, and the database that keeps its rows',
  async (shop) => {
    await deployShop(shop)
    const { control, view } = shop.manager
    const worker = shop.nodeOf(shop.cluster.machines[3] ?? assert.fail())
    const other = shop.nodeOf(shop.cluster.leader ?? assert.fail())
    for (const [name, to] of [
      ['shop_files', other],
      ['shop_files', worker],
      ['shop_db', other],
    ] as const) {
      await control.moveVolume({ name, to: to.id, replace: true })
      await untilIdle(shop)
    }
    await loseWorker(shop)
    const { id } = await control.restoreLostData(latest)
    const findRestore = () => shop.moves.find(({ restore }) => restore !== undefined)
    await until(shop, 'the restore', () => findRestore() !== undefined, 1)
    assert.match(
      view.operations.get(id)?.warnings?.join() ?? '',
      /shop_db.1 is not restored, .* shop_files.1/,
    )
    const { warnings = [] } = describeMove(view, findRestore()?.id ?? '')
    const [, name = '', node = ''] =
      /later than the backup.*'skep volume use (\S+) (\S+)'/.exec(warnings.join()) ?? []

    await control.cancelOperation({ id })
    await control.useVolume({ name, nodeId: node, marker: { atMs: 0 } })
    await until(shop, 'the files', () =>
      view.tasks.by('node', other.id).some((task) => replicaName(task) === 'shop_files.1' && isRunning(task)),
    )
  },
)
