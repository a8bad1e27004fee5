import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { createCsr, formatUnlockKey, generateKey } from '../../../src/ca/index.js'
import { restoreSwarm } from '../../../src/features/backups/worker/restore-swarm.js'
import type { Manager } from '../../../src/manager/manager.js'
import { findProblems } from '../../../src/manager/problems/index.js'
import { repositoryAccess, swarmJobId, swarmRepository } from '../../../src/model/backups/backups.js'
import { requireCluster } from '../../../src/model/cluster/cluster-of.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { backupSteps } from '../../../src/model/objects.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { isRunning } from '../../../src/model/tasks/task-predicates.js'
import { backupCalls } from '../../../src/features/backups/calls.js'
import { seeds } from '../seeds.js'
import { SimulatedBucket } from './bucket.js'
import type { Cluster } from './cluster.js'
import { unfinishedWork } from './convergence.js'
import { target } from './failover-shop.js'
import { faults } from './faults.js'
import { Invariants } from './invariants.js'
import type { Machine } from './machine.js'
import { Operator } from './operator.js'
import { obstacles } from './planned-stops.js'
import * as program from './program.js'
import { simulateHistory } from './simulation.js'
import { pause } from './world.js'

const build = { ...program, clusterVersion: latestClusterVersion }
const [volume, replica, repository] = ['shop_data', 'shop_db.1', 'stacks/shop']
const maxStopMs = 15_000
/** The time for an election. */
const marginMs = 10_000
const hourMs = 3600_000

/** A swarm with a bucket, and a database that stops for its backups. It fails the seed if the database loses data. */
class Shop {
  readonly cluster: Cluster
  readonly operator: Operator
  readonly bucket: SimulatedBucket
  /** The machine with the database's data, as the finished moves and restores say. */
  #dataNode: Machine | undefined
  readonly #seenMoves = new Set<string>()

  constructor(cluster: Cluster) {
    this.cluster = cluster
    this.operator = new Operator(cluster, new Invariants(cluster))
    this.bucket = new SimulatedBucket(cluster.world)
    cluster.equip = (machine) => (machine.bucket = this.bucket)
    this.bucket.onPublish = ({ paths, isTorn, machine }) => {
      if (paths.includes('/swarm')) return
      if (isTorn) cluster.world.fail(new Error('a backup was published that was made while the database ran'))
      if (machine !== this.dataNode.name)
        cluster.world.fail(new Error(`a backup has the old copy on ${machine}`))
    }
  }

  get view() {
    return this.cluster.leader?.manager?.view
  }

  get job() {
    return this.view?.backups.get(replica)
  }

  get dataNode(): Machine {
    for (const { id, state, to } of this.cluster.managers.flatMap(({ view }) => view.volumeMoves.list())) {
      if (state !== 'done' || this.#seenMoves.has(id)) continue
      this.#seenMoves.add(id)
      this.#dataNode = this.cluster.machines.find(({ name }) => name === to.hostname)
    }
    return this.#dataNode ?? assert.fail('the database has not started')
  }

  async start(
    roles: readonly ('manager' | 'worker')[],
    labels: Readonly<Record<string, string>>,
  ): Promise<void> {
    const { cluster, operator } = this
    await operator.init(build)
    for (const role of roles) assert.ok(await operator.join(build, role))
    for (const machine of cluster.machines) this.watch(machine)
    const Labels = {
      [stackLabel]: 'shop',
      'skep.backup.mode': 'stop',
      'skep.backup.max-stop': `${maxStopMs}ms`,
      ...labels,
    }
    const Mounts = [{ Type: 'volume', Source: volume, Target: '/data' }]
    const ContainerSpec = { Image: 'app:1', Mounts, Labels: { 'skep.sim.stop': '500ms' } }
    const spec = {
      Name: 'shop_db',
      Labels,
      Mode: { Replicated: { Replicas: 1 } },
      TaskTemplate: { ContainerSpec },
    }
    const { control, view, getCallee } = cluster.leader?.manager ?? assert.fail('no leader')
    const request = {
      repository: repositoryAccess(target, swarmRepository),
      swarmId: requireCluster(view).id,
    }
    await getCallee(view.nodes.list()[0]?.id ?? '').call(backupCalls.open, request)
    await control.setBackupTarget({ target })
    await control.createService({ spec })
    await this.settle()
  }

  watch(machine: Machine): void {
    machine.engine.onStart(() => {
      this.#dataNode ??= machine
      if (this.dataNode !== machine)
        this.cluster.world.fail(new Error(`the database starts without its data on ${machine.name}`))
    })
  }

  openProblems() {
    const manager = this.cluster.leader?.manager ?? assert.fail('no leader')
    const facts = { view: manager.view, nowMs: manager.clock.nowMs(), unixMs: 0, hasLeader: true }
    const { open } = findProblems({
      ...facts,
      parts: manager.parts,
      managerStatus: (node) => manager.managerStatus(node),
    })
    return open
  }

  problems(): string {
    return this.openProblems()
      .flatMap(({ kind, text }) => (kind.endsWith('backup') ? `${kind}: ${text}` : []))
      .join('\n')
  }

  async until(what: string, condition: () => boolean, timeoutMs = 300_000, everyMs = 100): Promise<void> {
    const isMet = await this.cluster.until(timeoutMs, condition, everyMs)
    assert.ok(
      isMet,
      `waited in vain for ${what}: ${unfinishedWork(this.cluster).join()} ${JSON.stringify(this.job)}`,
    )
  }

  settle(): Promise<void> {
    const isIdle = () =>
      this.view?.backups.list().every(({ run, isRequested }) => !run && !isRequested) === true
    return this.until('the swarm to rest', () => isIdle() && unfinishedWork(this.cluster).length === 0)
  }

  async request(check = false): Promise<void> {
    await (this.cluster.leader?.manager ?? assert.fail('no leader')).control.startBackup({
      name: 'shop',
      check,
    })
  }

  async backUp(): Promise<void> {
    const { length } = this.bucket.published(repository)
    await this.request()
    await this.settle()
    assert.equal(this.job?.failure, undefined)
    assert.ok(this.bucket.published(repository).length > length)
  }

  async restore(node = ''): Promise<string> {
    const { id = '', time = '' } = this.bucket.published(repository).at(-1) ?? {}
    const snapshot = { repository, id, atMs: Date.parse(time), bytes: 0 }
    const { control } = this.cluster.leader?.manager ?? assert.fail('no leader')
    return (await control.restoreVolume({ names: [volume], as: '', node, replica, snapshot })).id
  }

  /** Destroys all machines, and starts an empty one. */
  async replaceMachines() {
    const { cluster, bucket } = this
    for (const machine of cluster.machines) machine.losePower()
    const fresh = cluster.add(build)
    // The restored Raft log has other entries at the same indexes.
    cluster.observers.length = 0
    cluster.machines.splice(0, cluster.machines.length - 1)
    this.watch(fresh)
    await cluster.start(fresh)
    const node = fresh.node ?? assert.fail()
    const request = { atMs: Infinity, listenAddr: '', advertiseAddr: fresh.address }
    const restoreFrom = (from: typeof target) =>
      restoreSwarm(node, { target: from, ...request }, bucket.sandboxOn(fresh, node.partHost.env))
    return { fresh, restoreFrom }
  }

  /** The remedies for the waiting database. */
  remedies(): string {
    return this.view?.tasks.list().find(({ nodeId }) => nodeId === undefined)?.status.err ?? ''
  }

  /** Breaks the leader, the database's node or the bucket. @returns what repairs it. */
  injectFault(victim: (typeof victims)[number]): () => unknown {
    const { cluster, bucket } = this
    if (victim === 'bucket') {
      bucket.isDown = true
      return () => (bucket.isDown = false)
    }
    const fault = faults[cluster.world.chance.pick(['kill', 'power loss', 'isolation'])] ?? assert.fail()
    return fault(cluster, (victim === 'leader' ? cluster.leader : undefined) ?? this.dataNode)
  }
}

const victims = ['leader', 'node', 'bucket'] as const

function history(name: string, play: (shop: Shop) => Promise<void>): void {
  test(name, async () => {
    for (const seed of seeds(1, 3)) {
      const { failure } = await simulateHistory(seed, (cluster) => play(new Shop(cluster)))
      assert.equal(failure, undefined, `seed ${seed}: ${failure}`)
    }
  })
}

history('a fault in any step ends the stop in time, and publishes no partial copy', async (shop) => {
  const { cluster } = shop
  await shop.start(['manager', 'manager'], { 'skep.backup': '@yearly' })
  for (const [at, step] of backupSteps.entries()) {
    for (const victim of step === 'copying changes' ? victims : [cluster.world.chance.pick(victims)]) {
      await shop.request()
      await shop.until(
        step,
        () => backupSteps.findIndex((one) => one === shop.job?.run?.step) >= at,
        60_000,
        1,
      )
      const repair = shop.injectFault(victim)
      await pause(cluster.world, maxStopMs + marginMs)
      const locked = cluster.leader?.manager?.view.localVolumes
        .list()
        .filter(({ lock }) => lock !== undefined)
      assert.deepEqual(
        locked,
        [],
        `the database is still stopped after a fault of the ${victim} in the step ${step}`,
      )
      await repair()
      await shop.settle()
    }
  }
  await shop.backUp()
})

history('a backup fails if its replica does not return, and keeps the snapshot', async (shop) => {
  await shop.start([], { 'skep.backup': '@yearly' })
  await shop.request()
  await shop.until('the stop', () => shop.job?.run?.step === 'copying changes', 60_000, 1)
  const { length } = shop.bucket.published(repository)
  obstacles['refusing nodes']?.(shop.cluster, shop.dataNode)
  await shop.until('the end', () => shop.job?.run === undefined)
  assert.deepEqual(shop.job?.failure, {
    count: 1,
    error: 'the data is saved, but shop_db.1 did not start again',
  })
  assert.equal(shop.job.recentRuns?.[0]?.result, 'failed')
  assert.equal(shop.bucket.published(repository).length, length + 1)
})

history('backups follow moves, and restores end under faults', async (shop) => {
  const { cluster } = shop
  const { chance } = cluster.world
  await shop.start(['manager', 'manager'], { 'skep.backup': '@yearly' })
  await shop.backUp()
  const other = () => chance.pick(cluster.machines.filter((machine) => machine !== shop.dataNode))
  await shop.request()
  await shop.until('the first copy', () => shop.job?.run?.step === 'copying')
  const to = other()
  await cluster.leader?.manager?.control.moveVolume({ name: volume, to: to.name, replace: true })
  await shop.settle()
  assert.equal(shop.bucket.published(repository).at(-1)?.machine, to.name)

  for (const victim of victims) {
    const dataNode = chance.pick(cluster.machines)
    const id = await shop.restore(dataNode.name)
    await pause(cluster.world, chance.below(3500))
    const repair = shop.injectFault(victim)
    await pause(cluster.world, chance.below(20_000))
    await repair()
    await shop.settle()
    assert.equal(shop.view?.volumeMoves.get(id)?.state, 'done')
    assert.equal(shop.dataNode, dataNode)
  }

  const lost = shop.dataNode
  const lostId = lost.membership?.identity.nodeId
  lost.losePower()
  await shop.until('the loss', () => shop.view?.nodes.get(lostId)?.status.state === 'down')
  await shop.request()
  await shop.until('the failure', () =>
    /shop_db.1 failed: volume shop_data is on host., which is down/.test(shop.problems()),
  )
  await shop.restore()
  await shop.until('the database', () =>
    shop.dataNode.engine.containers().some(({ state }) => state === 'running'),
  )
  await cluster.start(lost)
  await shop.until('a retry', () => shop.cluster.leader !== undefined && shop.job?.failure === undefined)
  await shop.settle()
  assert.notEqual(shop.dataNode, lost)
})

history('empty data never follows a backup with files, also after the target was off', async (shop) => {
  await shop.start([], { 'skep.backup': '@yearly' })
  for (const bytes of [0, 0, 1]) {
    shop.bucket.dataBytes = bytes
    await shop.backUp()
  }
  const { control } = shop.cluster.leader?.manager ?? assert.fail()
  await control.setBackupTarget({})
  await control.setBackupTarget({ target, isEmpty: false })
  shop.bucket.dataBytes = 0
  await shop.request()
  await shop.settle()
  assert.match(shop.problems(), /its data is empty/)
  const [failed, saved] = shop.job?.recentRuns ?? []
  assert.deepEqual([failed?.result, saved?.result], ['failed', 'succeeded'])
  assert.match(failed?.error ?? '', /its data is empty/)
  assert.equal(shop.bucket.published(repository).length, 3)
})

history('a slow backup and a slow restore show their progress', async (shop) => {
  await shop.start([], { 'skep.backup': '@yearly' })
  await shop.backUp()
  shop.bucket.isDown = true
  await shop.request()
  await shop.until('the backup', () => shop.job?.run?.doneBytes === 4)
  const id = await shop.restore()
  await shop.until('the restore', () => shop.view?.volumeMoves.get(id)?.copiedBytes === 5)
  shop.bucket.isDown = false
  await shop.settle()
})

history('schedules run by themselves, and the status notices a backup that hangs', async (shop) => {
  const { cluster, bucket } = shop
  await shop.start([], { 'skep.backup': '0 3 * * *' })
  const counts = () => [repository, swarmRepository].map((name) => bucket.published(name).length)
  const after = async (durationMs: number) => {
    cluster.skip(durationMs)
    await pause(cluster.world, 11_000)
    await shop.settle()
    return counts()
  }
  // The swarm is saved for the target, and for the new service.
  assert.deepEqual(await after(2 * hourMs), [0, 2])
  assert.deepEqual(await after(2 * hourMs), [1, 3])
  assert.deepEqual(await after(9 * hourMs), [1, 4])
  // The first of January is a Thursday.
  assert.equal((await after(3 * 24 * hourMs))[0], 2)
  assert.notEqual(shop.view?.backups.get(`(check of ${repository})`)?.last, undefined)

  bucket.isDown = true
  await shop.request()
  await pause(cluster.world, 5000)
  const [manager = assert.fail()] = cluster.machines
  manager.kill()
  cluster.skip(7 * hourMs)
  await cluster.start(manager)
  await pause(cluster.world, 20_000)
  assert.match(
    shop.problems(),
    /^(.* the backup of the swarm is overdue.*\n)?backup: no success since \S+: the backup of shop_db.1 is overdue/,
  )
  bucket.isDown = false
  await shop.settle()
  assert.equal(shop.problems(), '')
})

history(
  'a backup stops no task that could not return, and saves no copy that its task has left',
  async (shop) => {
    await shop.start(['worker'], { 'skep.backup': '@yearly' })
    const { control, view } = shop.cluster.leader?.manager ?? assert.fail()
    const dataNode = shop.dataNode.membership?.identity.nodeId ?? ''
    const setAvailability = (Availability: 'active' | 'pause' | 'drain') => {
      const { id, version, spec } = view.nodes.get(dataNode) ?? assert.fail()
      return control.updateNode({ id, version, spec: { ...spec, Availability } })
    }
    const failure = async () => {
      await shop.request()
      await shop.settle()
      return shop.problems()
    }
    await setAvailability('pause')
    assert.match(await failure(), /could not start again after a stop: its node's availability is pause/)
    assert.equal(view.tasks.size, 1)
    await setAvailability('active')
    await shop.backUp()
  },
)

history('a backup stops the services that write to a subdirectory, or fails', async (shop) => {
  await shop.start([], { 'skep.backup': '@yearly' })
  const { control, view } = shop.cluster.leader?.manager ?? assert.fail()
  const create = async (Name: string, Source: string, Labels: Readonly<Record<string, string>>) => {
    const ContainerSpec = { Image: 'app:1', Mounts: [{ Type: 'bind', Source, Target: '/data' }] }
    const Mode = { Replicated: { Replicas: 1 } }
    await control.createService({ spec: { Name, Labels, Mode, TaskTemplate: { ContainerSpec } } })
    await shop.settle()
  }
  await create('site', '/srv/site', { 'skep.backup': '@yearly', 'skep.backup.mode': 'stop' })
  await create('uploads', '/srv/site/a/b', { 'skep.data': 'all' })
  await create('other', '/srv/sites', { 'skep.data': 'all' })
  await create('cache', '/srv/site/tmp', { 'skep.scratch': 'all' })
  await control.startBackup({ name: 'site', check: false })
  await shop.until('the second copy', () => view.backups.get('site.1')?.run?.step === 'copying changes')
  const running = view.tasks.list().filter(isRunning)
  assert.deepEqual(running.map((task) => task.serviceAnnotations.name).toSorted(), [
    'cache',
    'other',
    'shop_db',
  ])
  await shop.settle()
  assert.equal(shop.problems(), '')

  await create('loose', '/srv/site/c', {})
  await control.startBackup({ name: 'site', check: false })
  await shop.settle()
  assert.match(shop.problems(), /site.1 failed: Skep cannot stop loose, which writes to \/srv\/site\/c/)
})

history(
  'after a stop that has failed, the next replica stops only when the first one is back',
  async (shop) => {
    await shop.start([], { 'skep.backup': '@yearly' })
    const { control, view } = shop.cluster.leader?.manager ?? assert.fail()
    const Labels = { 'skep.backup': '@yearly', 'skep.backup.mode': 'stop', 'skep.backup.max-stop': '1s' }
    const Mounts = [{ Type: 'volume', Source: 'pair-{{.Task.Slot}}', Target: '/data' }]
    const ContainerSpec = {
      Image: 'app:1',
      Mounts,
      Labels: { 'skep.sim.stop': '3s', 'skep.sim.start': '40s' },
    }
    const spec = {
      Name: 'pair',
      Labels,
      Mode: { Replicated: { Replicas: 2 } },
      TaskTemplate: { ContainerSpec },
    }
    const { id } = await control.createService({ spec })
    const running = () => view.tasks.by('service', id).filter(isRunning).length
    await shop.until('both replicas', () => running() === 2)
    await shop.settle()
    shop.cluster.observers.push(() => assert.ok(running() > 0, 'both replicas are down'))
    await control.startBackup({ name: 'pair', check: false })
    await shop.until('both failures', () => shop.problems().match(/max-stop/g)?.length === 2)
    await shop.settle()
  },
)

history(
  'each change of access is saved at once, also if the leader dies, and no other change',
  async (shop) => {
    const { cluster, bucket } = shop
    await shop.start([], { 'skep.backup': '@yearly' })
    const [machine = assert.fail()] = cluster.machines
    const manager = () => machine.manager ?? assert.fail()
    const isSaved = async (change: (control: Manager['control']) => Promise<unknown>) => {
      const { length } = bucket.published(swarmRepository)
      await change(manager().control)
      return cluster.until(30_000, () => bucket.published(swarmRepository).length > length)
    }
    const relabel = (labels: Readonly<Record<string, string>>) => (control: Manager['control']) => {
      const [{ id, version, spec } = assert.fail()] = manager().view.services.list()
      const next = { ...spec, Labels: { ...spec.Labels, ...labels } }
      return control.updateService({ id, version, spec: next, registryAuthFrom: 'spec', rollback: 'none' })
    }
    const csrPem = createCsr(generateKey({ randomBytes }))
    const user = {
      name: 'ann',
      role: 'admin',
      stacks: [],
      lifetimeMs: hourMs,
      csrPem,
      replace: false,
    } as const
    const { version, spec } = requireCluster(manager().view)
    const rotation = { rotateWorkerToken: true, rotateManagerToken: false, rotateManagerUnlockKey: false }
    const listening = { ...spec, Labels: { 'skep.access.listen': '0.0.0.0:2376' } }

    assert.ok(await isSaved((control) => control.updateSwarm({ version, spec: listening, ...rotation })))
    assert.ok(!(await isSaved(relabel({ 'skep.http': 'example.org:80', 'skep.http.tls': 'off' }))))
    for (const list of ['203.0.113.0/24', '203.0.113.7'])
      assert.ok(await isSaved(relabel({ 'skep.http.allow': list })))
    assert.ok(
      await isSaved((control) => control.changeGrants({ stack: 'shop', add: ['port=80'], remove: [] })),
    )
    assert.ok(await isSaved((control) => control.addUser(user)))
    assert.ok(
      await isSaved(async (control) => {
        await control.removeUser({ name: 'ann' })
        machine.kill()
        await cluster.start(machine)
      }),
    )
  },
)

history('a repository that has vanished is created again only after the target was off', async (shop) => {
  await shop.start([], { 'skep.backup': '@yearly' })
  await shop.backUp()
  const { control } = shop.cluster.leader?.manager ?? assert.fail()
  shop.bucket.repositories.delete(repository)
  await pause(shop.cluster.world, 1000)
  await control.setBackupTarget({ target: { ...target, image: 'restic:new' }, isEmpty: false })
  await control.startBackup({ name: 'shop', check: false })
  await shop.until('the failure', () => /shop_db.1 failed: .*no repository/.test(shop.problems()))
  await control.setBackupTarget({})
  await control.setBackupTarget({ target, isEmpty: false })
  await shop.backUp()
  assert.equal(shop.bucket.published(repository).length, 1)
})

history('the status notices data whose backups have lapsed', async (shop) => {
  await shop.start([], { 'skep.backup': '@yearly' })
  await shop.backUp()
  const { control, view } = shop.cluster.leader?.manager ?? assert.fail()
  await control.setBackupTarget({ target, isEmpty: true })
  assert.equal(shop.problems(), 'backup: shop_db.1 has had no backup since the target was set')
  await shop.backUp()
  await control.setBackupTarget({
    target: { ...target, credentials: 'AWS_SECRET_ACCESS_KEY=new' },
    isEmpty: false,
  })
  assert.equal(shop.problems(), '')
  await control.setBackupTarget({ target: { ...target, url: 's3:https://s3/earlier' }, isEmpty: false })
  assert.equal(shop.problems(), 'backup: shop_db.1 has had no backup since the target was set')
  await shop.backUp()
  assert.equal(shop.problems(), '')
  const relabel = async (labels: Readonly<Record<string, string>>) => {
    const [{ id, version, spec } = assert.fail()] = view.services.list()
    const next = { ...spec, Labels: { [stackLabel]: 'shop', ...labels } }
    await control.updateService({ id, version, spec: next, registryAuthFrom: 'spec', rollback: 'none' })
  }
  await relabel({})
  assert.equal(shop.problems(), 'no-backup: shop_db.1 had backups, but has lost the label skep.backup')
  await relabel({ 'skep.backup': '@yearly', 'skep.backup.mode': 'stop' })
  await control.setBackupTarget({})
  assert.match(shop.problems(), /^no-backup: shop_db has the label skep.backup, but .* no backup target$/)
})

history('a database that backups leave out is reported', async (shop) => {
  await shop.start([], { 'skep.backup': '@yearly' })
  const { control, view } = shop.cluster.leader?.manager ?? assert.fail('no leader')
  const Mounts = [
    { Type: 'volume', Source: 'config', Target: '/etc/mysql' },
    { Type: 'volume', Target: '/var/lib/mysql' },
  ]
  const Labels = view.services.list()[0]?.spec.Labels ?? assert.fail()
  await control.createService({
    spec: { Name: 'sql', Labels, TaskTemplate: { ContainerSpec: { Image: 'mysql', Mounts } } },
  })
  await shop.settle()
  assert.match(shop.problems(), /no-backup: sql .* leave out its database in \/var\/lib\/mysql/)
})

for (const hasBackup of [true, false])
  history(
    `a swarm that is lost just ${hasBackup ? 'after' : 'before'} a first backup learns that from the bucket`,
    async (shop) => {
      const { cluster, bucket } = shop
      await shop.start([], { 'skep.backup': '@yearly' })
      // This saves the swarm with its database.
      await cluster.leader?.manager?.control.setBackupTarget({ target })
      await shop.settle()
      if (hasBackup) {
        await shop.request()
        await shop.until('the backup', () => bucket.published(repository).length > 0, 60_000, 1)
      }
      const { fresh, restoreFrom } = await shop.replaceMachines()
      await restoreFrom(target)
      bucket.refusal = 'Fatal: connection refused'
      await pause(cluster.world, 30_000)
      assert.match(shop.remedies(), /skep volume restore shop_data.* if the target has one/)
      const { control } = fresh.manager ?? assert.fail()
      const takeOver = () => control.setBackupTarget({ target, isEmpty: false, takesOver: true })
      await assert.rejects(takeOver(), /cannot take over/)

      bucket.refusal = undefined
      await shop.until('the answer', () => !shop.remedies().includes('if the target has one'))
      assert.equal(shop.remedies().includes('skep volume restore shop_data'), hasBackup)
      await (hasBackup ? assert.rejects(takeOver(), /cannot take over/) : takeOver())
    },
  )

history('lost data is not said to have a backup that the bucket lacks', async (shop) => {
  await shop.start([], { 'skep.backup': '@yearly' })
  await shop.backUp()
  shop.bucket.repositories.get(repository)?.snapshots.splice(0)
  await (await shop.replaceMachines()).restoreFrom(target)
  await pause(shop.cluster.world, 30_000)
  assert.match(shop.remedies(), /files back, or run 'skep volume forget/)
})

history('a rebuilt swarm waits for its data, and saves nothing until it takes over', async (shop) => {
  const { cluster, bucket } = shop
  await shop.start(['worker'], { 'skep.backup': '* * * * *' })
  await shop.backUp()
  const { fresh, restoreFrom } = await shop.replaceMachines()
  const wrong = { ...target, key: formatUnlockKey(Buffer.alloc(32, 2)) }
  await assert.rejects(restoreFrom(wrong), /the key does not open/)
  await restoreFrom(target)
  const saved = JSON.stringify([...bucket.repositories])
  await pause(cluster.world, 150_000)
  assert.equal(JSON.stringify([...bucket.repositories]), saved)
  assert.match(shop.problems(), /^backup: .*all backups are paused until shop_db.1 has shop_data again/)
  const { control, view } = fresh.manager ?? assert.fail()
  const takeOver = () => control.setBackupTarget({ target, isEmpty: false, takesOver: true })
  await assert.rejects(takeOver(), /cannot take over before it has volume shop_data again/)
  await shop.operator.tidy()
  await control.setBackupTarget({})
  await control.setBackupTarget({ target })
  await shop.restore()
  await pause(cluster.world, 150_000)
  assert.equal(shop.dataNode.name, fresh.name, JSON.stringify(view.volumeMoves.list()))
  assert.ok(view.tasks.list().some(isRunning))
  assert.equal(JSON.stringify([...bucket.repositories]), saved)
  assert.equal(shop.problems(), 'backup: the swarm was restored, and makes no backups until it takes over')
  await takeOver()
  await shop.backUp()
  assert.equal(shop.view?.backups.get(swarmJobId)?.failure, undefined)
})

history(
  'a bucket that fails for a day stops no task, and its problem outlasts an acknowledgement',
  async (shop) => {
    const { cluster, bucket } = shop
    await shop.start([], { 'skep.backup': '@hourly' })
    await shop.backUp()
    const { control, view } = cluster.leader?.manager ?? assert.fail()
    const running = () => view.tasks.list().flatMap((task) => (isRunning(task) ? task.id : []))
    const before = running()
    const problemsAfter = async (hours: number) => {
      cluster.skip(hours * hourMs)
      await pause(cluster.world, 20_000)
      return shop.openProblems().filter(({ services }) => services.includes('shop_db'))
    }
    bucket.refusal = 'Fatal: no space left on device'
    const [{ id, services, text } = assert.fail()] = await problemsAfter(1)
    assert.match(text, /^no success since \S+Z: the backup of shop_db.1 failed: .*no space left/)
    await control.acknowledgeProblem({ id, services })
    assert.deepEqual(await problemsAfter(23), [])
    assert.equal((await problemsAfter(1))[0]?.text, text)
    assert.deepEqual(running(), before)
    bucket.refusal = undefined
    await shop.backUp()
  },
)

history('a lost pack fails the backup, and has the earlier ones checked', async (shop) => {
  await shop.start([], { 'skep.backup': '@yearly' })
  await shop.backUp()
  shop.bucket.lacksPackIn = repository
  await shop.request()
  await shop.settle()
  assert.match(shop.problems(), /shop_db.1 failed: .* has lost 1 of its packs/)
  assert.equal(shop.bucket.published(repository).length, 1)
  assert.equal(shop.view?.backups.get(`(check of ${repository})`)?.successes, 1)
  await shop.backUp()
})
