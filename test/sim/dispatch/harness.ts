import assert from 'node:assert/strict'
import { Agent, type TaskStorage } from '../../../src/worker/agent/index.js'
import { Dispatcher } from '../../../src/manager/dispatcher/index.js'
import { sleep, type Env } from '../../../src/env/env.js'
import type { NetworkTables } from '../../../src/model/networks/data-path.js'
import { vxlanIdsOption, type Task } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import type { Store } from '../../../src/store/store.js'
import { aNetwork, aNode, aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { FakeExecutor } from '../../lib/fakes/fake-executor.js'
import { FakeLog } from '../../lib/fakes/fake-log.js'
import { instantStore } from '../../lib/fakes/instant-store.js'
import { MemoryLink } from '../../lib/fakes/memory-connection.js'
import { MemoryTaskStorage } from '../../lib/fakes/memory-task-storage.js'
import { buildIndex, completeTables, sorted } from '../../lib/fakes/told-tables.js'
import { SimulatedEnv, withWallClock } from '../../lib/fakes/simulated-env.js'

const networkIds = ['ingress', 'front', 'back']

/** One run of an agent's process: killed, nothing of it happens any more. */
class Process {
  isAlive = true
  readonly env: Env

  constructor(env: Env) {
    this.env = {
      ...withWallClock(env, { aheadMs: 0 }),
      after: (delayMs, fn) => env.after(delayMs, () => (this.isAlive ? fn() : undefined)),
    }
  }
}

class SimNode {
  readonly id: string
  readonly engine: FakeExecutor
  readonly disk = new MemoryTaskStorage()
  process: Process
  agent: Agent
  link: MemoryLink | undefined
  /** The network tables that are in force. They outlive the agent. */
  kernel: NetworkTables | undefined

  constructor(id: string, env: SimulatedEnv) {
    this.id = id
    this.engine = new FakeExecutor(env)
    this.process = new Process(env)
    this.agent = undefined as never
  }
}

/**
 * Nodes with agents and a dispatcher, over connections that have latency and break. Task states that go
 * back, and containers that are made twice, are found at once.
 */
export class DispatchHarness {
  readonly env: SimulatedEnv
  readonly store: Store
  readonly nodes: SimNode[] = []
  readonly violations: string[] = []
  /** Whether increments of assignments get lost now and then. */
  losesIncrements = true
  #dispatcher: Dispatcher
  #leaderships = 1
  #tasks = 0

  constructor(seed: number) {
    this.env = new SimulatedEnv(seed)
    this.store = instantStore(this.env)
    this.#dispatcher = new Dispatcher(this.env, this.store, { managerId: 'm1' })
    this.store.watch(({ changes }) => {
      for (const change of changes) {
        if (change.table !== 'tasks' || change.before === undefined || change.after === undefined) continue
        const [from, to] = [change.before.status.state, change.after.status.state]
        if (to < from) this.violations.push(`${change.id} went back from ${from} to ${to}`)
      }
    })
  }

  async start(nodeCount: number): Promise<void> {
    await this.store.update((tx) => {
      for (let number = 1; number <= nodeCount; number++)
        tx.create('nodes', newObject(aNode({ id: `n${number}`, index: number })))
      for (let number = 1; number <= 3; number++) {
        const Data = Buffer.from(`secret ${number}`).toString('base64')
        const spec = { Name: `s${number}`, Data }
        tx.create('secrets', { id: `s${number}`, spec })
      }
      for (const [at, id] of networkIds.entries()) {
        const driverState = { name: 'overlay', options: { [vxlanIdsOption]: String(4096 + at) } }
        const spec = { Name: id, Driver: 'overlay', Ingress: id === 'ingress' }
        tx.create('networks', newObject(aNetwork({ id, spec, driverState })))
        const virtualIPs = [{ networkId: id, addr: '10.0.0.2/24' }]
        const ports = [{ TargetPort: 80, PublishedPort: 8080 }]
        tx.create(
          'services',
          newObject(aService({ id: `in-${id}`, endpoint: { spec: {}, ports, virtualIPs } })),
        )
      }
    })
    this.#dispatcher.start()
    for (const { id } of this.store.view.nodes.list()) {
      const node = new SimNode(id, this.env)
      node.engine.behaviours.set('slow', { prepareMs: 3000, startMs: 500, listenMs: 400, stopMs: 2000 })
      node.engine.behaviours.set('job', { startMs: 20, exit: { code: 0, afterMs: 4000 } })
      node.engine.behaviours.set('crash', { exit: { code: 3, afterMs: 1500 } })
      node.engine.behaviours.set('flaky', { prepareFailures: 2, removeFailures: 1 })
      node.engine.behaviours.set('broken', { prepareError: 'No such image: broken' })
      this.nodes.push(node)
      this.boot(node)
    }
  }

  /** Starts the agent's process on what disk and engine hold. */
  boot(node: SimNode): void {
    const process = new Process(this.env)
    node.process = process
    node.agent = new Agent(process.env, {
      nodeId: node.id,
      hostname: node.id,
      executor: new FakeExecutor(process.env, node.engine),
      openStorage: () => Promise.resolve(diskOf(process, node.disk)),
      network: {
        description: { addr: '' },
        setTables: async (tables) => {
          await sleep(process.env, this.env.randomInt(50))
          node.kernel = tables
        },
      },
      dial: () => this.#dial(node, process),
    })
    node.agent
      .start()
      .catch((error: unknown) => this.violations.push(`agent did not start: ${String(error)}`))
  }

  /** The process is gone in the middle of whatever it did; the host resets its connections. */
  kill(node: SimNode): void {
    node.process.isAlive = false
    node.link?.cut()
  }

  async changeLeader(): Promise<void> {
    const old = this.#dispatcher
    this.#leaderships++
    this.#dispatcher = new Dispatcher(this.env, this.store, { managerId: `m${this.#leaderships}` })
    await old.stop()
    this.#dispatcher.start()
  }

  /** The one that leads. */
  get dispatcher(): Dispatcher {
    return this.#dispatcher
  }

  /** A task of the service `web` that runs until the end, on any node, with a log that is written to. */
  async startTalking(): Promise<FakeLog> {
    const { id: nodeId, engine } = this.#pick(this.nodes)
    const id = `t${String(++this.#tasks).padStart(4, '0')}`
    const log = new FakeLog()
    engine.logs.set(id, log)
    const status = { state: TaskState.Assigned, timestampMs: 0, message: 'scheduler assigned task to node' }
    const task = aTask({ id, nodeId, serviceId: 'web', status })
    await this.store.update((tx) => void tx.create('tasks', newObject(task)))
    return log
  }

  /** Creates a task, by default on a random node and in a random network. @returns its node. */
  createTask(node = this.#pick(this.nodes), network?: string): SimNode {
    const id = `t${String(++this.#tasks).padStart(4, '0')}`
    const image = this.#pick(['steady', 'steady', 'slow', 'job', 'crash', 'flaky', 'broken'])
    const secretIds = ['s1', 's2', 's3'].slice(0, this.env.randomInt(4))
    const networkId = network ?? this.#pick(['', ...networkIds])
    const task = aTask({
      id,
      nodeId: node.id,
      ...(networkId !== '' && {
        serviceId: `in-${networkId}`,
        networks: [{ networkId, addresses: ['10.0.0.7/24'], aliases: [] }],
      }),
      spec: { ContainerSpec: { Image: image, Secrets: secretIds.map((SecretID) => ({ SecretID })) } },
      desiredState: this.env.randomInt(4) === 0 ? TaskState.Ready : TaskState.Running,
      status: { state: TaskState.Assigned, timestampMs: 0, message: 'scheduler assigned task to node' },
    })
    this.#write(() => this.store.update((tx) => void tx.create('tasks', newObject(task))))
    return node
  }

  /** READY to RUNNING to SHUTDOWN to gone. */
  advanceTask(): void {
    const tasks = this.store.view.tasks.list()
    if (tasks.length === 0) return
    const { id, desiredState, status } = this.#pick(tasks)
    this.#write(() =>
      this.store.update((tx) => {
        if (tx.tasks.get(id) === undefined) return
        if (desiredState === TaskState.Ready) tx.update('tasks', id, { desiredState: TaskState.Running })
        else if (desiredState === TaskState.Running)
          tx.update('tasks', id, { desiredState: TaskState.Shutdown })
        else if (status.state > TaskState.Running || this.env.randomInt(4) === 0) tx.remove('tasks', id)
      }),
    )
  }

  /** Checks that, once all is quiet, managers and agents agree on the desired state. */
  checkConverged(): void {
    assert.deepEqual(this.violations, [])
    const index = buildIndex(this.store)
    for (const node of this.nodes) {
      assert.equal(this.store.view.nodes.get(node.id)?.status.state, 'ready', node.id)
      assert.ok(node.kernel !== undefined, `${node.id} has network tables`)
      assert.deepEqual(sorted(node.kernel), sorted(completeTables(index, node.id)), `networks of ${node.id}`)
      const tasks = this.store.view.tasks.by('node', node.id)
      for (const task of tasks) this.#checkTask(node, task)
      const known = new Set(tasks.map(({ id }) => id))
      const leftovers = [...node.engine.containers.keys()].filter((id) => !known.has(id))
      assert.deepEqual(leftovers, [], `containers without a task on ${node.id}`)
      assert.deepEqual(
        [...node.disk.rows.keys()].sort(),
        [...known].sort(),
        `tasks on the disk of ${node.id}`,
      )
      assert.deepEqual(
        node.engine.made.filter((id, at) => node.engine.made.indexOf(id) !== at),
        [],
        `containers made twice on ${node.id}`,
      )
    }
  }

  #checkTask(node: SimNode, { id, desiredState, spec, status }: Task): void {
    const image = spec.ContainerSpec?.Image ?? ''
    const container = node.engine.containers.get(id)
    const { applied: _applied, ...reported } = status
    const own = node.disk.rows.get(id)
    assert.deepEqual(reported, own?.status, `status of ${id} (${image}) at both ends`)
    const what = `${id} (${image}, desired ${desiredState}, is ${status.state}: ${status.err ?? status.message})`
    if (desiredState === TaskState.Shutdown) {
      assert.ok(status.state >= TaskState.Complete, what)
      assert.notEqual(container?.state, 'running', what)
      return
    }
    const ends: Readonly<Record<string, number>> = {
      broken: TaskState.Rejected,
      job: TaskState.Complete,
      crash: TaskState.Failed,
    }
    const end = ends[image] ?? TaskState.Running
    if (desiredState === TaskState.Ready) {
      assert.equal(status.state, image === 'broken' ? TaskState.Rejected : TaskState.Ready, what)
      return
    }
    assert.equal(status.state, end, what)
    if (end === TaskState.Running) assert.equal(container?.state, 'running', what)
    if (image === 'crash') assert.equal(status.err, 'task: non-zero exit (3)')
  }

  #dial(node: SimNode, process: Process) {
    if (!process.isAlive) return new Promise<never>(() => undefined)
    if (this.env.randomInt(10) === 0) return Promise.reject(new Error('connection refused'))
    // One queue per link: latency differs from message to message, the order stays.
    let lastMs = 0
    const link = new MemoryLink({
      later: (deliver) => {
        lastMs = Math.max(lastMs, this.env.monotonicMs() + this.env.randomInt(20))
        this.env.after(lastMs - this.env.monotonicMs(), deliver)
      },
      loses: (data) =>
        this.losesIncrements &&
        typeof data === 'string' &&
        data.includes('"kind":"incremental"') &&
        this.env.randomInt(20) === 0,
    })
    node.link = link
    this.#dispatcher.accept(link.ends[1], { nodeId: node.id }, '10.0.0.1')
    return Promise.resolve(link.ends[0])
  }

  #write(write: () => Promise<unknown>): void {
    write().catch((error: unknown) => this.violations.push(`a write failed: ${String(error)}`))
  }

  #pick<T>(items: readonly T[]): T {
    const item = items[this.env.randomInt(items.length)]
    assert.ok(item !== undefined)
    return item
  }
}

/** A disk that takes its time, in order; what it had not yet taken when the process died is lost. */
function diskOf({ env }: Process, disk: MemoryTaskStorage): TaskStorage {
  let lastMs = 0
  const later = <T>(fn: () => Promise<T>): Promise<T> =>
    new Promise((resolve, reject) => {
      lastMs = Math.max(lastMs, env.monotonicMs() + env.randomInt(30))
      env.after(lastMs - env.monotonicMs(), () => void fn().then(resolve, reject))
    })
  return {
    load: () => later(() => disk.load()),
    putTasks: (tasks) => later(() => disk.putTasks(tasks)),
    putStatus: (id, status) => later(() => disk.putStatus(id, status)),
    unassign: (ids) => later(() => disk.unassign(ids)),
    remove: (id) => later(() => disk.remove(id)),
    loadTables: () => later(() => disk.loadTables()),
    putTables: (tables) => later(() => disk.putTables(tables)),
    clear: () => later(() => disk.clear()),
    close: () => Promise.resolve(),
  }
}
