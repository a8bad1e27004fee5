// Each state of a service meets each thing that acts on it. A cell says what a user expects.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { collectSites } from '../../../src/features/https/manager/proxy-state.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { second } from '../../../src/model/text/duration.js'
import { hasCode } from '../../../src/model/errors.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { describeMove } from '../../../src/routes/local-volumes/index.js'
import { firstSeed } from '../seeds.js'
import { delayMs, FailoverShop, image, labels, setBackupTarget } from './failover-shop.js'
import * as program from './program.js'
import { simulateHistory } from './simulation.js'

export const states = [
  'running',
  'stopped',
  'scaled to 0',
  'out of restarts',
  'rolled back',
  'removed',
] as const
type State = (typeof states)[number]

/** The service `db` on the worker of a swarm with one manager, and the state that the cell gives it. */
interface Scene {
  readonly shop: FailoverShop
  readonly spec: ServiceSpec
  readonly state: State
}

interface Actor {
  readonly spec: ServiceSpec
  /** Starts with a running service. @returns what the user sees. */
  readonly play: (scene: Scene) => Promise<string>
  /** A state that the service cannot have is absent. */
  readonly expected: Readonly<Partial<Record<State, string>>>
}

const volume = (Source: string) => ({ Type: 'volume', Source, Target: `/${Source}` })
const anonymous = { Type: 'volume', Source: '', Target: '/files' }
const serviceWith = (Labels: Readonly<Record<string, string>>, Mounts = [volume('data')]): ServiceSpec => ({
  Name: 'db',
  Labels,
  Mode: { Replicated: { Replicas: 1 } },
  TaskTemplate: {
    ContainerSpec: { Image: image, Mounts, Labels: { 'skep.sim.pull': '1s', 'skep.sim.stop': '1s' } },
  },
})
const backupIn = (mode: string) => ({ 'skep.backup': '@yearly', 'skep.backup.mode': mode })
const always = (outcome: string) => Object.fromEntries(states.map((state) => [state, outcome]))

const backup = (mode: string): Actor => ({
  spec: serviceWith(backupIn(mode)),
  play: backUpInState,
  expected: { ...always('saved'), removed: 'refused' },
})

const actors: Readonly<Record<string, Actor>> = {
  'a live backup': backup('live'),
  'a backup with a pause': backup('pause'),
  'a backup with a stop': backup('stop'),
  'a dump': {
    spec: serviceWith({ ...backupIn('live'), 'skep.backup.before': 'dump', 'skep.backup.paths': '/dumps' }, [
      volume('data'),
      volume('dumps'),
    ]),
    play: backUpInState,
    expected: {
      running: 'saved',
      stopped: 'fails, and is made up after a start',
      'scaled to 0': 'fails, and is made up after a start',
      'out of restarts': 'fails, and is made up after a start',
      'rolled back': 'saved',
      removed: 'refused',
    },
  },
  'the loss of its node': {
    spec: serviceWith(labels),
    play: loseNode,
    // `skep.failover` refuses a limit of restarts.
    expected: {
      running: 'fails over',
      stopped: 'fails over, and runs after a start',
      'scaled to 0': 'waits for its data after a start',
      'rolled back': 'fails over',
      removed: 'waits for its data after a start',
    },
  },
  'its cron schedule': {
    spec: { ...serviceWith({ 'skep.cron': '* * * * *' }), Mode: { ReplicatedJob: {} } },
    play: awaitRun,
    // A job has no replicas.
    expected: {
      running: 'runs',
      stopped: 'runs after a start',
      'out of restarts': 'runs',
      'rolled back': 'runs',
      removed: 'runs after a start',
    },
  },
  'a new allow list': {
    spec: serviceWith({ 'skep.http': 'db.example.org:80', 'skep.http.tls': 'off' }),
    play: protectSite,
    expected: { ...always('keeps strangers out'), removed: 'has no site' },
  },
  "a start or restart, with its image's VOLUME": {
    spec: { ...serviceWith({}, [anonymous]), UpdateConfig: { Order: 'start-first', Parallelism: 1 } },
    play: restartOnVolume,
    expected: {
      running: 'keeps its files',
      stopped: 'keeps its files',
      'scaled to 0': 'keeps its files',
      'out of restarts': 'keeps its files',
      'rolled back': 'keeps its files',
      removed: 'starts empty',
    },
  },
  'a move': {
    spec: serviceWith({}, [volume('data'), anonymous]),
    play: move,
    expected: {
      ...always('runs on the moved data after a start'),
      running: 'runs on the moved data',
      'rolled back': 'runs on the moved data',
    },
  },
  'a rebuild': {
    spec: serviceWith({ ...labels, 'skep.failover': '10m' }),
    play: rebuild,
    expected: {
      running: 'runs on its backup',
      stopped: 'runs on its backup after a start',
      'scaled to 0': 'runs on its backup after a start',
      'rolled back': 'runs on its backup',
      removed: 'runs on its backup after a start',
    },
  },
}

/** Declares a test for each cell of these states. */
export function testStates(chosen: readonly State[]): void {
  for (const [name, { spec: usual, play, expected }] of Object.entries(actors))
    for (const state of chosen.filter((one) => one in expected))
      test(`a service that is ${state} meets ${name}: ${expected[state]}`, async () => {
        const RestartPolicy = {
          Condition: 'on-failure',
          Delay: second,
          MaxAttempts: Number(state === 'out of restarts'),
        }
        const spec = { ...usual, TaskTemplate: { ...usual.TaskTemplate, RestartPolicy } }
        const { failure } = await simulateHistory(firstSeed, async (cluster) => {
          const shop = new FailoverShop(cluster)
          await open(shop, spec)
          assert.equal(await play({ shop, spec, state }), expected[state])
        })
        if (failure !== undefined) assert.fail(failure)
      })
}

async function open(shop: FailoverShop, spec: ServiceSpec): Promise<void> {
  const build = { ...program, clusterVersion: latestClusterVersion }
  await shop.operator.init(build)
  await shop.operator.join(build, 'worker')
  await setBackupTarget(shop.manager)
  const [manager = assert.fail()] = shop.cluster.machines
  await shop.updateNode(manager, { Availability: 'pause' })
  // With this task on the worker, the scheduler prefers the manager.
  await shop.add('other', 'other', [])
  await shop.manager.control.createService({ spec })
  await shop.until('the first start', () => shop.writers.length > 0)
  await shop.updateNode(manager, { Availability: 'active' })
  await shop.wait(2000)
}

const serviceOf = (shop: FailoverShop) =>
  shop.manager.view.services.by('name', 'db')[0] ?? assert.fail('no db')
const containersOf = ({ cluster }: FailoverShop) =>
  cluster.machines
    .flatMap(({ engine }) => engine.containers())
    .filter(({ state, spec }) => state === 'running' && spec.name.startsWith('db.'))

function update(shop: FailoverShop, change: ServiceSpec, { dryRun = false, isRollback = false } = {}) {
  const { id, version, spec } = serviceOf(shop)
  const rollback = isRollback ? 'previous' : 'none'
  return shop.manager.control.updateService({
    id,
    version,
    spec: { ...spec, ...change },
    registryAuthFrom: 'spec',
    rollback,
    dryRun,
  })
}

/** Brings the service into the scene's state. @returns the paths whose files the preview of that change gives up. */
async function enter({ shop, state, spec }: Scene): Promise<readonly string[]> {
  const { control } = shop.manager
  const { TaskTemplate: task } = spec
  const previewed = async (change: ServiceSpec) => {
    const { effects = [] } = await update(shop, change, { dryRun: true })
    await update(shop, change)
    return effects.flatMap(({ lostData }) => lostData)
  }
  let lost: readonly string[] = []
  switch (state) {
    case 'running':
      return lost
    case 'stopped': {
      const { effects = [] } = await control.operateService({ id: 'db', action: 'stop', dryRun: true })
      lost = effects.flatMap(({ lostData }) => lostData)
      await control.operateService({ id: 'db', action: 'stop' })
      break
    }
    case 'scaled to 0':
      lost = await previewed({ Mode: { Replicated: { Replicas: 0 } } })
      break
    case 'out of restarts':
      for (const _attempt of [1, 2]) {
        await shop.until('a container', () => shop.writers.length > 0)
        for (const container of containersOf(shop)) container.signal('SIGKILL')
        await shop.wait(1000)
      }
      break
    case 'rolled back':
      lost = await previewed({
        TaskTemplate: { ...task, ContainerSpec: { ...task?.ContainerSpec, Image: 'app:2' } },
      })
      await shop.wait(15_000)
      await update(shop, {}, { isRollback: true })
      break
    case 'removed':
      await control.removeService({ id: 'db' })
  }
  await shop.wait(15_000)
  if (spec.Mode?.Replicated) assert.equal(shop.writers.length, Number(state === 'rolled back'))
  return lost
}

/** Does what a user does to get the service back. */
async function start({ shop, state, spec }: Scene): Promise<void> {
  const { control } = shop.manager
  if (state === 'removed') await control.createService({ spec })
  else if (state === 'scaled to 0') await update(shop, { Mode: { Replicated: { Replicas: 1 } } })
  else await control.operateService({ id: 'db', action: 'start' })
  await shop.wait(15_000)
}

/** Starts the service unless it runs. @returns the end of an outcome. */
async function startIfDown(scene: Scene): Promise<string> {
  if (scene.shop.writers.length > 0) return ''
  await start(scene)
  assert.equal(scene.shop.writers.length, 1, JSON.stringify(scene.shop.cluster.problems()))
  return ' after a start'
}

async function backUp(shop: FailoverShop): Promise<void> {
  await shop.requestBackup()
  await shop.until('the backup', () =>
    shop.manager.view.backups.list().every((job) => !job.run && !job.isRequested),
  )
}

async function backUpInState(scene: Scene): Promise<string> {
  const { shop, spec } = scene
  const { 'skep.backup.before': command, 'skep.backup.mode': mode } = spec.Labels ?? {}
  // The service counts as writing all the time, so a dump is current only in the backup that has made it.
  let [isDumped, saved] = [false, 0]
  shop.dataNode.onCommand = () => (isDumped = true)
  shop.bucket.onPublish = ({ paths, isTorn }) => {
    if (paths.includes('/swarm')) return
    if ((isTorn && mode !== 'live') || (command && !isDumped))
      shop.cluster.world.fail(new Error('a bad backup'))
    isDumped = false
    saved++
  }
  await backUp(shop)
  await enter(scene)
  const { length } = shop.writers
  try {
    await backUp(shop)
  } catch (error) {
    if (hasCode(error, 'NotFound')) return 'refused'
    throw error
  }
  assert.equal(shop.writers.length, length, 'the backup has started or stopped the service')
  if (shop.job?.failure === undefined) return saved === 2 ? 'saved' : 'skipped'
  await shop.wait(40_000)
  assert.match(shop.problems('no-backup'), /db.1 does not run, so skep.backup.before cannot save/)
  assert.deepEqual([saved, shop.job.failure.count], [1, 1])
  await start(scene)
  await shop.until('the next backup', () => saved === 2 && shop.cluster.problems().length === 0)
  return 'fails, and is made up after a start'
}

async function loseNode(scene: Scene): Promise<string> {
  const { shop } = scene
  await backUp(shop)
  await enter(scene)
  await shop.wait(10_000)
  shop.dataNode.losePower()
  await shop.wait(2 * delayMs)
  if (shop.moves.some(({ state }) => state === 'done'))
    return (await startIfDown(scene)) ? 'fails over, and runs after a start' : 'fails over'
  await start(scene)
  assert.deepEqual(shop.writers, [])
  assert.match(JSON.stringify(shop.cluster.problems()), /"skep","volume","restore","data"/)
  return 'waits for its data after a start'
}

async function awaitRun(scene: Scene): Promise<string> {
  const { shop } = scene
  const runs = async () => {
    for (const container of containersOf(shop)) container.signal('SIGTERM')
    await shop.wait(5000)
    const { length } = shop.starts
    return shop.cluster.until(70_000, () => shop.starts.length > length)
  }
  await enter(scene)
  if (await runs()) return 'runs'
  await start(scene)
  return (await runs()) ? 'runs after a start' : 'never runs'
}

async function protectSite(scene: Scene): Promise<string> {
  const { shop, spec } = scene
  const allowed = () => collectSites(shop.manager.view).services.map(({ allow = ['all'] }) => allow.join())
  const Labels = { ...spec.Labels, 'skep.http.allow': '203.0.113.0/24' }
  if (scene.state === 'rolled back') {
    await update(shop, { Labels, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 } })
    await shop.wait(15_000)
    await update(shop, {}, { isRollback: true })
  } else {
    await update(shop, { Labels })
    await shop.wait(15_000)
    await enter(scene)
  }
  if (allowed().length === 0) return 'has no site'
  const before = allowed()
  await start(scene)
  assert.equal(shop.writers.length, 1)
  return [...before, ...allowed()].every((list) => list === '203.0.113.0/24')
    ? 'keeps strangers out'
    : `allows ${before.join()}, then ${allowed().join()}`
}

async function restartOnVolume(scene: Scene): Promise<string> {
  const { shop } = scene
  const { control, view } = shop.manager
  const { version, spec } = view.clusters.list()[0] ?? assert.fail()
  // The volume must outlast the task that has created it.
  await control.updateSwarm({
    version,
    spec: { ...spec, Orchestration: { TaskHistoryRetentionLimit: 1 } },
    rotateWorkerToken: false,
    rotateManagerToken: false,
    rotateManagerUnlockKey: false,
  })
  shop.allowEmptyStart()
  const volumes = () =>
    containersOf(shop).map(
      ({
        spec: {
          volumes: [name = ''],
        },
      }) => shop.dataNode.engine.volumes.get(name),
    )
  const [before] = volumes()
  const lost = await enter(scene)
  if ((await startIfDown(scene)) === '') {
    const { length } = shop.starts
    await control.operateService({ id: 'db', action: 'restart' })
    await shop.wait(15_000)
    assert.equal(shop.starts.length, length + 1)
  }
  const announced = lost.includes(anonymous.Target) ? ', as the preview says' : ''
  return `${volumes()[0] === before ? 'keeps its files' : 'starts empty'}${announced}`
}

async function move(scene: Scene): Promise<string> {
  const { shop } = scene
  const [manager = assert.fail()] = shop.cluster.machines
  await enter(scene)
  shop.allowEmptyStart()
  const { control, view } = shop.manager
  const { id } = await control.moveVolume({ name: 'data', to: manager.name, replace: false })
  if (view.tasks.list().some(({ status }) => status.container?.volumes))
    assert.match(String(describeMove(view, id).warnings), /^db.1 loses its files in \/files/)
  await shop.until('the move', () => shop.moves[0]?.state === 'done')
  await shop.wait(15_000)
  const end = await startIfDown(scene)
  return shop.dataNode === manager ? `runs on the moved data${end}` : 'runs on the old copy'
}

/** Also adds a site with a password just before the loss. No backup of data follows that. */
async function rebuild(scene: Scene): Promise<string> {
  const { shop } = scene
  await backUp(shop)
  await enter(scene)
  const { control } = shop.manager
  await control.createSecret({ spec: { Name: 'users', Data: btoa(`ann:$2y$05$${'a'.repeat(53)}`) } })
  const Labels = { 'skep.http': 'example.org:80', 'skep.http.tls': 'off', 'skep.http.auth': 'secret:users' }
  await control.createService({
    spec: { Name: 'site', Labels, TaskTemplate: { ContainerSpec: { Image: 'site' } } },
  })
  await shop.wait(20_000)

  const lost = shop.nodeOf(shop.dataNode)
  const { name } = await shop.rebuild()
  assert.deepEqual(
    collectSites(shop.manager.view).services.map(({ auth }) => auth?.length),
    [1],
  )
  await shop.untilDown(shop.dataNode)
  await shop.manager.control.removeNode({ id: lost.id, force: true })
  await shop.restore()
  // This gives up long before the delay of the failover.
  await shop.until('the restore', () => shop.moves[0]?.state === 'done')
  await shop.wait(15_000)
  const end = await startIfDown(scene)
  return shop.dataNode.name === name ? `runs on its backup${end}` : 'runs elsewhere'
}
