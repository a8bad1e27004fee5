import type { Env } from '../../../env/env.js'
import { LogQueue, oldestOf } from '../../../model/log-queue.js'
import {
  incompleteLogs,
  type LogBatch,
  type LogPosition,
  type LogRequest,
  type TaskLogMessage,
  type TaskPlace,
} from '../../../model/logs.js'
import type { Task } from '../../../model/objects.js'
import { encodeLogStarts, logMessageBytes, type ManagerMessage } from '../../../wire/index.js'
import { LogCursors } from './log-cursors.js'

/** The nodes as the leader knows them. */
export interface LogNodes {
  /** The open session of a node. */
  session(nodeId: string): { send(message: ManagerMessage): void } | undefined
  /** The node is known to be disconnected or down. */
  isAway(nodeId: string): boolean
  tasks(nodeId: string): readonly Task[]
  hasTask(taskId: string): boolean
}

interface NodeStream {
  readonly nodeId: string
  /** What the node calls the subscription: another name each time that it is asked. */
  name: string
  state: 'open' | 'away' | 'ended'
  readonly queue: LogQueue<TaskLogMessage>
  queuedBytes: number
  /** What the reader took since the node was last given credit. */
  takenBytes: number
  cancelTimer: () => void
}

/** What all nodes together may have sent ahead of the reader, and what each of them may whatever their number is. */
const allWindowsBytes = 32 * 1024 * 1024
const windowLimits = { leastBytes: 16 * 1024, mostBytes: 1024 * 1024 }
/** A node that sends so many windows ahead of its reader does not keep to the protocol. */
const mostWindows = 64
/** As much as the reader is given at a time. */
const batchBytes = 64 * 1024
/** How long a node may be away before something is said: after a change of leader all of them come again. */
const waitTimeoutMs = 5000

/** The reader of some tasks' logs, and the nodes that send them. */
export class LogSubscription {
  readonly id: string
  readonly request: LogRequest
  readonly #env: Env
  readonly #host: LogNodes
  readonly #windowBytes: number
  readonly #nodes = new Map<string, NodeStream>()
  /** Up to what the nodes have sent. */
  readonly #cursors: LogCursors
  readonly #reasons = new Set<string>()
  #positions = new Map<string, LogPosition>()
  #absent: TaskPlace[] = []
  #failure: Error | undefined
  #cancelled = false
  #asked = 0
  #wake: (() => void) | undefined

  /** @param nodeCount how many nodes will have something to send, as far as is known. */
  constructor(env: Env, id: string, request: LogRequest, host: LogNodes, nodeCount: number) {
    this.#env = env
    this.id = id
    this.request = request
    this.#host = host
    const { leastBytes, mostBytes } = windowLimits
    this.#windowBytes = Math.max(leastBytes, Math.min(mostBytes, Math.floor(allWindowsBytes / nodeCount)))
    this.#cursors = new LogCursors(request, (taskId) => host.hasTask(taskId))
  }

  matches(task: Pick<Task, 'id' | 'serviceId'>): boolean {
    const { serviceIds, taskIds } = this.request.selector
    return taskIds.includes(task.id) || (task.serviceId !== undefined && serviceIds.includes(task.serviceId))
  }

  /** Something of the task's log has come. */
  knows(taskId: string): boolean {
    return this.#cursors.has(taskId)
  }

  /**
   * Whether the node answers the last request. It repeats everything that it sent before. Its earlier end, which a
   * relaying manager may deliver late, is not the end.
   */
  isCurrent(nodeId: string, name: string): boolean {
    return this.#nodes.get(nodeId)?.name === name
  }

  /** Something that will not be in the stream. */
  missing(reason: string): void {
    this.#reasons.add(reason)
  }

  /** Asks the node for its part, once. */
  addNode(nodeId: string): void {
    if (this.#nodes.has(nodeId)) return
    const stream: NodeStream = {
      nodeId,
      name: '',
      state: 'away',
      queue: new LogQueue(),
      queuedBytes: 0,
      takenBytes: 0,
      cancelTimer: () => undefined,
    }
    this.#nodes.set(nodeId, stream)
    this.#ask(stream)
    if (stream.state === 'away') this.#await(stream, 'is not available')
  }

  /** The reader goes on where it was. */
  nodeOpened(nodeId: string): void {
    const stream = this.#nodes.get(nodeId)
    if (stream?.state === 'away') this.#ask(stream)
  }

  nodeLost(nodeId: string): void {
    const stream = this.#nodes.get(nodeId)
    if (stream?.state !== 'open') return
    stream.state = 'away'
    this.#await(stream, 'disconnected unexpectedly')
  }

  nodeEnded(nodeId: string, errors: readonly string[]): void {
    const stream = this.#nodes.get(nodeId)
    if (stream?.state === 'open') this.#end(stream, errors)
  }

  /** What the node sent, oldest first. */
  take(nodeId: string, batch: LogBatch): void {
    const stream = this.#nodes.get(nodeId)
    if (stream?.state !== 'open') return
    this.#cursors.took(batch)
    for (const [taskId, position] of batch.positions ?? []) this.#positions.set(taskId, position)
    stream.queue.push(batch.messages)
    for (const message of batch.messages) stream.queuedBytes += logMessageBytes(message)
    if (stream.queuedBytes > mostWindows * this.#windowBytes) {
      this.#host.session(nodeId)?.send({ type: 'log-unsubscribe', subscriptionId: stream.name })
      this.#end(stream, [`node ${nodeId} sent more than it was asked for`])
    }
    this.#wakeUp()
  }

  /** What came and nobody wants is as good as read. */
  dropped(nodeId: string, bytes: number): void {
    const stream = this.#nodes.get(nodeId)
    if (stream !== undefined) this.#giveCredit(stream, bytes)
  }

  cancel(): void {
    if (this.#cancelled) return
    this.#cancelled = true
    for (const { nodeId, name, state, cancelTimer } of this.#nodes.values()) {
      cancelTimer()
      if (state === 'open')
        this.#host.session(nodeId)?.send({ type: 'log-unsubscribe', subscriptionId: name })
    }
    this.#wakeUp()
  }

  fail(error: Error): void {
    this.#failure ??= error
    this.#wakeUp()
  }

  /** @throws {SwarmError} at the end, when something is missing. */
  async *read(): AsyncGenerator<LogBatch, void, undefined> {
    while (!this.#cancelled) {
      if (this.#failure !== undefined) throw this.#failure
      const batch = this.#next()
      if (batch !== undefined) {
        yield batch
        continue
      }
      if (this.#isOver()) break
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    if (!this.#cancelled && this.#reasons.size > 0) throw incompleteLogs([...this.#reasons])
  }

  #isOver(): boolean {
    if (this.request.options.follow) return false
    return [...this.#nodes.values()].every(
      ({ state, queue }) => state === 'ended' && queue.head === undefined,
    )
  }

  #next(): LogBatch | undefined {
    const messages = this.#nextMessages()
    const positions = this.#positions
    const absent = this.#absent
    if (messages.length + positions.size + absent.length === 0) return undefined
    this.#positions = new Map()
    this.#absent = []
    return {
      messages,
      ...(positions.size > 0 && { positions }),
      ...(absent.length > 0 && { absent }),
    }
  }

  /**
   * The oldest messages at hand. Each node sends its own in order, so that without following the whole is in
   * order, if nothing is taken while a node may still have an older one.
   */
  #nextMessages(): TaskLogMessage[] {
    const messages: TaskLogMessage[] = []
    for (let bytes = 0; bytes < batchBytes;) {
      if (!this.request.options.follow && this.#awaitsOlder()) return messages
      const next = oldestOf(this.#nodes.values())
      if (next === undefined) return messages
      let taken = 0
      for (const message of next.owner.queue.take(next.untilNs)) {
        messages.push(message)
        taken += logMessageBytes(message)
        if (bytes + taken >= batchBytes) break
      }
      bytes += taken
      next.owner.queuedBytes -= taken
      this.#giveCredit(next.owner, taken)
    }
    return messages
  }

  #awaitsOlder(): boolean {
    return [...this.#nodes.values()].some(({ state, queue }) => state !== 'ended' && queue.head === undefined)
  }

  #giveCredit(stream: NodeStream, bytes: number): void {
    stream.takenBytes += bytes
    if (stream.takenBytes < this.#windowBytes / 4 || stream.state !== 'open') return
    this.#host
      .session(stream.nodeId)
      ?.send({ type: 'log-credit', subscriptionId: stream.name, bytes: stream.takenBytes })
    stream.takenBytes = 0
  }

  /** Has the node send its part from where the reader is, if it is there. */
  #ask(stream: NodeStream): void {
    const session = this.#host.session(stream.nodeId)
    if (session === undefined) return
    stream.cancelTimer()
    stream.state = 'open'
    stream.name = `${this.id}.${++this.#asked}`
    // What waits here was sent with credit that is not given again.
    stream.takenBytes = -stream.queuedBytes
    const { selector, options } = this.request
    const own = new Set(this.#host.tasks(stream.nodeId).map(({ id }) => id))
    session.send({
      type: 'log-subscribe',
      subscriptionId: stream.name,
      serviceIds: [...selector.serviceIds],
      taskIds: [...selector.taskIds],
      options: { ...options },
      windowBytes: this.#windowBytes,
      starts: encodeLogStarts(new Map([...this.#cursors.starts()].filter(([taskId]) => own.has(taskId)))),
    })
  }

  /** A follower is told that a node is away, and waits on; another reader has to do without it. */
  #await(stream: NodeStream, how: string): void {
    const { nodeId } = stream
    stream.cancelTimer = this.#env.after(this.#host.isAway(nodeId) ? 0 : waitTimeoutMs, () => {
      if (!this.request.options.follow) {
        this.#end(stream, [`node ${nodeId} ${how}`])
        return
      }
      const task = this.#host.tasks(nodeId).findLast((each) => this.matches(each))
      if (task === undefined) return
      this.#absent.push({ nodeId, serviceId: task.serviceId ?? '', taskId: task.id })
      this.#wakeUp()
    })
  }

  #end(stream: NodeStream, errors: readonly string[]): void {
    stream.state = 'ended'
    for (const error of errors) this.missing(error)
    this.#wakeUp()
  }

  #wakeUp(): void {
    this.#wake?.()
    this.#wake = undefined
  }
}
