import { epoch } from '../../../src/model/cluster/data-format.js'
import { Reporter } from '../../../src/worker/agent/reporter.js'
import { createAllocatorLoop } from '../../../src/manager/allocator/allocator.js'
import { createControl, type Control } from '../../../src/manager/control/index.js'
import { Sealer, type SqlOp } from '../../../src/env/db/index.js'
import { Dispatcher } from '../../../src/manager/dispatcher/index.js'
import type { Env } from '../../../src/env/env.js'
import { EventLog } from '../../../src/manager/events/event-log.js'
import { orchestratorLoops } from '../../../src/manager/orchestrator-loops.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { createRebalancerLoop, createSchedulerLoop } from '../../../src/manager/scheduler/index.js'
import { LoopRunner } from '../../../src/manager/loop/loop.js'
import { ObjectPersistence } from '../../../src/store/persistence.js'
import { Store } from '../../../src/store/store.js'
import {
  encodeMessage,
  type AgentMessage,
  type Connection,
  type ManagerMessage,
} from '../../../src/wire/index.js'
import { aNode, newObject } from './builders.js'

/** Counters for the per-object work that a leader has done so far. */
export interface Counts {
  /** The number of Raft log entries. */
  entries: number
  logBytes: number
  /** The number of statements that write objects and events to the database. `rowBytes` is the size of their data. */
  statements: number
  rowBytes: number
  /** Calls of `JSON.stringify`. */
  encodings: number
  /** The number of messages between the leader and its nodes, in both directions, excluding heartbeats. */
  messages: number
}

/** How long a container takes from its assignment to its start. */
const startMs = 300

/**
 * Runs a leader's store and control loops, with a log and a database that only count, and with nodes whose containers
 * always start. It counts JSON encodings for the whole process, so use only one per test file.
 */
export class CountedLeader {
  readonly store: Store
  readonly control: Control
  readonly counts: Counts = { entries: 0, logBytes: 0, statements: 0, rowBytes: 0, encodings: 0, messages: 0 }
  readonly #env: Env
  readonly #loops: LoopRunner
  readonly #dispatcher: Dispatcher
  readonly #persistence: ObjectPersistence

  constructor(env: Env) {
    this.#env = env
    this.store = new Store(env, { propose: (data) => this.#propose(data) })
    this.control = createControl(env, this.store)
    const sealer = Sealer.of(new Uint8Array(32))
    const db = {
      read: () => Promise.resolve([]),
      write: (ops: readonly SqlOp[]) => Promise.resolve(ops.forEach((op) => this.#countStatement(op))),
    }
    const events = new EventLog(env, db, sealer)
    this.store.watch((commit) => events.onCommit(commit))
    this.#persistence = new ObjectPersistence(env, db, sealer, this.store, () => undefined, events)
    const loops = [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop, createRebalancerLoop]
    this.#loops = new LoopRunner(env, this.store, loops)
    this.#dispatcher = new Dispatcher(env, this.store, { managerId: 'leader' })
    JSON.stringify = new Proxy(JSON.stringify, {
      apply: (stringify, json, args) => {
        this.counts.encodings++
        return Reflect.apply(stringify, json, args) as string
      },
    })
  }

  /** Starts leading `nodeCount` nodes, which register during the next event-loop turns. */
  async start(nodeCount: number): Promise<void> {
    const ids = Array.from({ length: nodeCount }, (_, index) => `node-${index}`)
    await this.store.update((tx) => {
      for (const id of ids) tx.create('nodes', newObject(aNode({ id })))
    })
    this.#loops.start()
    this.#dispatcher.start()
    for (const id of ids)
      this.#dispatcher.accept(new QuickNode(this.#env, id, this.counts), { nodeId: id }, '10.0.0.1')
  }

  async stop(): Promise<void> {
    await Promise.all([this.#loops.stop(), this.#dispatcher.close()])
    await this.#persistence.stop()
  }

  #propose(data: Uint8Array): number {
    const index = ++this.counts.entries
    this.counts.logBytes += data.byteLength
    setImmediate(() => this.store.apply(index, data))
    return index
  }

  #countStatement({ params }: SqlOp): void {
    this.counts.statements++
    for (const value of params) if (value instanceof Uint8Array) this.counts.rowBytes += value.byteLength
  }
}

/** A fake node session that soon reports each assigned task as running. */
class QuickNode implements Connection {
  readonly bufferedAmount = 0
  readonly #env: Env
  readonly #nodeId: string
  readonly #counts: Counts
  readonly #knownIds = new Set<string>()
  readonly #reporter: Reporter
  #receive: (data: string) => void = () => undefined

  constructor(env: Env, nodeId: string, counts: Counts) {
    this.#env = env
    this.#counts = counts
    this.#nodeId = nodeId
    this.#reporter = new Reporter(env)
  }

  onMessage(listener: (data: string | Buffer) => void): void {
    this.#receive = listener
    setImmediate(() =>
      this.#say({
        type: 'hello',
        protocol: epoch,
        description: aNode({ id: this.#nodeId }).description ?? {},
      }),
    )
  }

  send(data: string | Uint8Array): void {
    const message = JSON.parse(String(data)) as ManagerMessage
    if (message.type !== 'heartbeat') this.#counts.messages++
    if (message.type === 'session') {
      this.#beat(message.heartbeatPeriodMs)
      this.#reporter.connected((report) => this.#say(report))
    } else if (message.type === 'status-ack') this.#reporter.acknowledged(message.report, message.refused)
    else if (message.type === 'heartbeat') this.#beat(message.periodMs)
    else if (message.type === 'assignments')
      this.#run(message.changes.flatMap((change) => ('task' in change ? change.task.id : [])))
  }

  close(): void {
    // The fake node ignores this.
  }

  onClose(): void {
    // The fake node's connection never closes by itself.
  }

  #beat(periodMs: number): void {
    this.#env.after(periodMs, () => this.#say({ type: 'heartbeat' }))
  }

  #run(taskIds: readonly string[]): void {
    const ids = taskIds.filter((id) => !this.#knownIds.has(id))
    if (ids.length === 0) return
    for (const id of ids) {
      this.#knownIds.add(id)
      this.#note(id, TaskState.Preparing, 'preparing')
    }
    this.#env.after(startMs, () => ids.forEach((id) => this.#note(id, TaskState.Running, 'started')))
  }

  #note(taskId: string, state: TaskState, message: string): void {
    const container = { containerId: 'c'.repeat(64), pid: 4711, exitCode: 0 }
    const status = { state, timestampMs: this.#env.nowMs(), message, container }
    this.#reporter.update(taskId, status, state < TaskState.Running)
  }

  #say(message: AgentMessage): void {
    if (message.type !== 'heartbeat') this.#counts.messages++
    this.#receive(encodeMessage(message))
  }
}
