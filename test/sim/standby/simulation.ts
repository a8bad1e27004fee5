// Runs the leader's real standby loop against two modelled databases, through power cuts, partitions, drains, changes
// of the leader, and recoveries from an old state. Messages are late or lost, and a former leader goes on until it notices.
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { sleep } from '../../../src/env/env.js'
import { observeMs, standbyCalls } from '../../../src/features/standby/calls.js'
import { doubtPairs } from '../../../src/features/standby/manager/recovery.js'
import { createStandbyLoop } from '../../../src/features/standby/manager/standby-loop.js'
import { ensureCopy } from '../../../src/manager/data/copies.js'
import { LoopRunner } from '../../../src/manager/loop/loop.js'
import { SwarmError } from '../../../src/model/errors.js'
import type { PairSlot, PairState } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { Store, type Tx } from '../../../src/store/store.js'
import type { Callee } from '../../../src/wire/rpc/index.js'
import { aCluster, aNetwork, aNode, aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { Dice } from '../../lib/fakes/dice.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { Database, stepMs } from './database.js'

const faultsMs = 120_000
const recoveryMs = 120_000
const nodeDownMs = 15_000
/** A recovery takes a person longer than any order of the lost leader is on its way. */
const operatorMs = 10_000
const labels = { 'skep.standby': 'postgres' }

interface Host {
  readonly slot: PairSlot
  readonly database: Database
  /** The task whose container runs, or ran last. */
  taskId: string
  hasPower: boolean
  isDrained: boolean
  /** When the leader last reached it. */
  seenAtMs: number
}

interface Leader {
  readonly store: Store
  readonly runner: LoopRunner
  /** The hosts that it cannot reach. */
  readonly cutFrom: Set<Host>
}

export class StandbySimulation {
  readonly counts = { acknowledged: 0, promotions: 0, recoveries: 0 }
  readonly #env: SimulatedEnv
  readonly #dice: Dice
  readonly #goesAloneFirst: boolean
  readonly #trustsOldState: boolean
  readonly #hosts: readonly Host[]
  /** The committed entries of the Raft log. */
  readonly #entries: Parameters<Store['apply']>[1][] = []
  readonly #leaders = new Set<Leader>()
  /** Numbers the reports, by their JSON. */
  readonly #revisions = new Map<string, number>()
  /** The only one that can commit. Undefined during an election. */
  #leader: Leader | undefined
  #isLinkCut = false
  #isCalm = false
  #isRecovering = false
  /** The log's length when the pair was first in sync. */
  #firstSyncIndex: number | undefined
  #ids = 0
  /** The newest acknowledged commit. A log that has it has all earlier ones. */
  #newest:
    | { readonly position: number; readonly id: number | undefined; readonly timeline: number }
    | undefined
  #violation: string | undefined

  /** Each option breaks a rule on purpose, to show that the simulation can fail. */
  constructor(seed: number, { goesAloneFirst = false, trustsOldState = false } = {}) {
    this.#env = new SimulatedEnv(seed)
    this.#dice = new Dice(seed)
    this.#goesAloneFirst = goesAloneFirst
    this.#trustsOldState = trustsOldState
    const events = {
      onAcknowledge: (database: Database, position: number) => this.#noteAcknowledgement(database, position),
      onPromote: (database: Database) => {
        this.counts.promotions++
        this.#checkHasAll(database, 'a standby that is behind was promoted')
      },
    }
    this.#hosts = ([1, 2] as const).map((slot) => {
      const database = new Database(this.#dice, events)
      return { slot, database, taskId: '', hasPower: true, isDrained: false, seenAtMs: 0 }
    })
  }

  /** @throws if an invariant breaks, or if the pair does not recover once the faults have ended. */
  async run(): Promise<void> {
    this.#write(this.#elect(), (tx) => this.#createSwarm(tx))
    while (this.#pair === undefined) await this.#step()
    for (let ms = 0; ms < faultsMs; ms += stepMs) {
      // Most faults meet a pair that is in sync, or about to be.
      if (this.#dice.chance(this.#pair?.sync === 'off' || this.#leader === undefined ? 0.004 : 0.03))
        this.#injectFault()
      await this.#step()
    }
    this.#isCalm = true
    // Each fault ends by itself within this time.
    for (let ms = 0; ms < 30_000 || !this.#isProtected(); ms += stepMs) {
      assert.ok(ms < recoveryMs, `the pair has not recovered: ${JSON.stringify(this.#pair)}`)
      await this.#step()
    }
    assert.equal(this.#leader?.store.view.clusters.get('cluster')?.loopErrors, undefined)
    for (const { runner } of this.#leaders) void runner.stop()
  }

  get #pair(): PairState | undefined {
    return this.#leader?.store.view.standbyPairs.get('db')
  }

  #isProtected(): boolean {
    const servers = this.#hosts.map(
      ({ database }) => `${database.report?.server} ${database.report?.isStreaming}`,
    )
    return this.#pair?.sync === 'on' && isDeepStrictEqual(servers.sort(), ['primary true', 'standby true'])
  }

  async #step(): Promise<void> {
    for (const host of this.#hosts) {
      if (this.#dice.chance(0.7)) host.database.write(++this.#ids)
      host.database.step(this.#isLinkCut ? undefined : this.#hosts.find((other) => other !== host)?.database)
    }
    const leader = this.#leader
    if (leader !== undefined && this.#dice.chance(0.2))
      this.#write(leader, (tx) => this.#hosts.forEach((host) => this.#orchestrate(tx, leader, host)))
    await this.#env.advanceAsync(stepMs)
    assert.equal(this.#violation, undefined, `${this.#violation}, at ${this.#env.monotonicMs()} ms`)
  }

  #noteAcknowledgement(database: Database, position: number): void {
    const { timeline, log } = database
    this.counts.acknowledged++
    if (timeline < (this.#newest?.timeline ?? 0)) this.#violation ??= 'two primaries acknowledge commits'
    this.#checkHasAll(database, 'a primary lacks an acknowledged commit')
    this.#newest = { position, id: log[position], timeline }
    if (this.#pair?.sync !== 'on' || this.#isRecovering) return
    this.#firstSyncIndex ??= this.#entries.length
    for (const host of this.#hosts)
      this.#checkHasAll(host.database, 'a standby that is behind may be promoted')
  }

  #checkHasAll({ log }: Database, violation: string): void {
    if (this.#newest !== undefined && log[this.#newest.position] !== this.#newest.id)
      this.#violation ??= violation
  }

  #injectFault(): void {
    const dice = this.#dice
    const host = dice.pick(this.#hosts)
    const forAWhile = (set: (isOn: boolean) => void) => {
      set(true)
      this.#env.after(dice.pick([500, 3000, 6000, 12_000, 28_000]), () => set(false))
    }
    const cutLink = () => forAWhile((isOn) => (this.#isLinkCut = isOn))
    const cutLeader = (leader = this.#leader) =>
      forAWhile((isOn) => (isOn ? leader?.cutFrom.add(host) : leader?.cutFrom.delete(host)))
    const cutPower = () =>
      forAWhile((isOn) => {
        host.hasPower = !isOn
        if (isOn) host.database.kill()
      })
    // With two managers and a bucket, the former leader stays with one host, and the next one is on the other.
    const splitSwarm = () => {
      cutLink()
      cutLeader()
      this.#depose(this.#hosts.find((other) => other !== host))
    }
    const restartContainer = () => host.database.runs && host.database.start()
    const drain = () => forAWhile((isOn) => (host.isDrained = isOn))
    const changeLeader = () => (dice.chance(0.5) ? this.#depose() : this.#goBack())
    dice.pick([cutLink, cutLeader, cutPower, splitSwarm, restartContainer, drain, changeLeader])()
    // An old state does harm if the pair has changed since, and one replica is out of reach.
    if (dice.chance(0.2)) this.#env.after(dice.between(5000, 20_000), () => this.#goBack(host))
  }

  /** Goes on without the last entries of the log, as a forced new cluster or a restore of the swarm does. */
  #goBack(unreachable?: Host): void {
    if (this.#leader === undefined || this.#firstSyncIndex === undefined) return
    if (this.#isCalm || this.#isRecovering) return
    for (const { runner } of this.#leaders) void runner.stop()
    this.#leaders.clear()
    this.#leader = undefined
    this.#entries.length = Math.max(this.#firstSyncIndex, this.#entries.length - this.#dice.below(30))
    this.#env.after(operatorMs, () => {
      this.counts.recoveries++
      const { cutFrom } = this.#elect(this.#trustsOldState ? () => undefined : doubtPairs)
      if (unreachable === undefined) return
      cutFrom.add(unreachable)
      this.#env.after(this.#dice.between(2000, 20_000), () => cutFrom.clear())
    })
  }

  /** @param unreachable the host that the next leader cannot reach for a while. */
  #depose(unreachable?: Host): void {
    const former = this.#leader
    if (former === undefined || this.#isRecovering) return
    this.#leader = undefined
    this.#env.after(this.#dice.pick([0, 2000, 8000, 25_000]), () => {
      this.#leaders.delete(former)
      void former.runner.stop()
    })
    this.#env.after(this.#dice.between(200, 4000), () => {
      const { cutFrom } = this.#elect()
      if (unreachable === undefined) return
      cutFrom.add(unreachable)
      this.#env.after(this.#dice.between(2000, 20_000), () => cutFrom.clear())
    })
  }

  /** @param recover runs before the leader acts on its state. */
  #elect(recover?: (tx: Tx) => void): Leader {
    const env = this.#env
    let index = this.#entries.length
    let committedAtMs = 0
    const store: Store = new Store(env, {
      propose: (data) => {
        const at = ++index
        committedAtMs = Math.max(committedAtMs, env.monotonicMs()) + this.#delayMs()
        env.after(committedAtMs - env.monotonicMs(), () => {
          if (this.#leader !== leader) return
          this.#entries.push(data)
          store.apply(at, data)
        })
        return at
      },
    })
    for (const [at, data] of this.#entries.entries()) store.apply(at + 1, data)
    const readBarrier = async () => {
      await sleep(env, this.#delayMs())
      if (this.#leader !== leader) throw new SwarmError('Unavailable', 'no leader')
    }
    const loop = createStandbyLoop({ readBarrier, getCallee: (nodeId) => this.#createCallee(leader, nodeId) })
    const leader: Leader = { store, runner: new LoopRunner(env, store, [loop]), cutFrom: new Set() }
    if (this.#goesAloneFirst) this.#goAloneFirst(leader)
    if (recover === undefined) leader.runner.start()
    else {
      this.#isRecovering = true
      void store.update(recover).then(() => {
        this.#isRecovering = false
        leader.runner.start()
      })
    }
    this.#leaders.add(leader)
    return (this.#leader = leader)
  }

  /** Tells the primary to go on alone as soon as the loop has decided that. */
  #goAloneFirst({ store, cutFrom }: Leader): void {
    const update = store.update.bind(store)
    store.update = (change) =>
      update((tx) => {
        const before = tx.standbyPairs.get('db')
        const result = change(tx)
        const { epoch = 0, sync, primarySlot, createdAtMs = 0 } = tx.standbyPairs.get('db') ?? {}
        const host = this.#hosts.find(({ slot }) => slot === primarySlot && slot === before?.primarySlot)
        if (before?.sync === 'on' && sync === 'off' && host && !cutFrom.has(host))
          host.database.takeOrder(host.database.report?.boot ?? '', {
            epoch,
            sync,
            pairedAtMs: Math.floor(createdAtMs),
            role: 'primary',
          })
        return result
      })
  }

  /** Usually short, but now and then longer than all of the loop's timeouts. */
  #delayMs(): number {
    return !this.#isCalm && this.#dice.chance(0.01)
      ? this.#dice.between(500, 9000)
      : this.#dice.between(1, 40)
  }

  #createCallee({ cutFrom }: Leader, nodeId: string): Callee {
    const host = this.#hosts.find(({ slot }) => nodeId === `node-${slot}`) ?? assert.fail(nodeId)
    const { database } = host
    const isReachable = () => host.hasPower && !cutFrom.has(host)
    const observe = (
      { taskId, revision }: { taskId: string; revision?: number },
      waitedMs = 0,
    ): Promise<unknown> => {
      const report = taskId === host.taskId ? database.report : undefined
      const known = this.#getRevision(JSON.stringify(report))
      if (known !== revision || waitedMs >= observeMs) return Promise.resolve({ revision: known, report })
      return sleep(this.#env, 250).then(() => observe({ taskId, revision }, waitedMs + 250))
    }
    // A request may still arrive after its caller has given up.
    const send = async (name: string, request: never) => {
      await sleep(this.#env, this.#delayMs())
      if (!isReachable()) return new Promise(() => undefined)
      const { boot, order } = request
      const reply =
        name === standbyCalls.order.name ? database.takeOrder(boot, order) : await observe(request)
      await sleep(this.#env, this.#delayMs())
      return isReachable() ? reply : new Promise(() => undefined)
    }
    const call = ({ name, limits }: { name: string; limits: { timeoutMs: number } }, request: never) =>
      new Promise((resolve, reject) => {
        const cancel = this.#env.after(limits.timeoutMs, () =>
          reject(new SwarmError('DeadlineExceeded', name)),
        )
        void send(name, request).then(resolve).finally(cancel)
      })
    const callee = { call, open: () => assert.fail('the loop opens no stream') }
    return callee as Callee
  }

  #getRevision(report: string): number {
    if (!this.#revisions.has(report)) this.#revisions.set(report, this.#revisions.size)
    return this.#revisions.get(report) ?? 0
  }

  /** A former leader's write never ends. */
  #write({ store }: Leader, change: (tx: Tx) => void): void {
    store.update(change).catch((error: unknown) => (this.#violation ??= String(error)))
  }

  #createSwarm(tx: Tx): void {
    tx.create('clusters', newObject(aCluster()))
    tx.create('networks', newObject(aNetwork({ id: 'net' })))
    tx.create('services', newObject(aService({ id: 'db', spec: { Labels: labels } })))
    for (const { slot } of this.#hosts) {
      tx.create('nodes', newObject(aNode({ id: `node-${slot}` })))
      const { id } = ensureCopy(tx, { type: 'volume', source: 'data' }, `node-${slot}`)
      tx.update('localVolumes', id, { users: [`db.${slot}`] })
    }
  }

  /** Stands in for the dispatcher, the orchestrator and the host's agent. */
  #orchestrate(tx: Tx, { cutFrom }: Leader, host: Host): void {
    const { slot, database } = host
    const nodeId = `node-${slot}`
    const nowMs = this.#env.monotonicMs()
    const isReachable = host.hasPower && !cutFrom.has(host)
    if (isReachable) host.seenAtMs = nowMs
    const state = nowMs - host.seenAtMs > nodeDownMs ? 'down' : 'ready'
    if (tx.nodes.get(nodeId)?.status.state !== state)
      tx.update('nodes', nodeId, { status: { state, message: '', addr: '' } })

    const [task] = tx.tasks.by('node', nodeId)
    const isWanted = task?.desiredState === TaskState.Running
    if (isWanted && (host.isDrained || state === 'down'))
      tx.update('tasks', task.id, { desiredState: TaskState.Shutdown })
    if (!isReachable) return
    if (database.runs) {
      if (!isWanted || task.id !== host.taskId) database.stop()
    } else if (task !== undefined) tx.remove('tasks', task.id)
    else if (!host.isDrained) {
      const id = (host.taskId = `task-${++this.#ids}`)
      const networks = [{ networkId: 'net', addresses: [`10.0.0.${slot}/24`], aliases: [] }]
      const status = { state: TaskState.Running, timestampMs: 0, message: '' }
      const serviceAnnotations = { name: 'db', labels }
      tx.create(
        'tasks',
        newObject(aTask({ id, serviceId: 'db', slot, nodeId, networks, status, serviceAnnotations })),
      )
      database.start()
    }
  }
}
