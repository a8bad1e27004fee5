import type { Env } from '../../../env/env.js'
import { newId } from '../../../env/id.js'
import { LogQueue, findOldest } from '../../../model/logs/log-queue.js'
import {
  incompleteLogs,
  type LogBatch,
  type LogPosition,
  type LogRequest,
  type TaskLogMessage,
  type TaskLocation,
} from '../../../model/logs/logs.js'
import type { Task } from '../../../model/objects.js'
import type { View } from '../../../store/store.js'
import { encodeLogStarts, logMessageBytes, type ManagerMessage } from '../../../wire/index.js'
import { LogCursors } from './log-cursors.js'

/** Returns the open session of a node. */
export type SessionOf = (nodeId: string) => { send(message: ManagerMessage): void } | undefined

interface NodeStream {
  readonly nodeId: string
  /** The subscription ID in the latest log request to this node. Every request gets a new ID. */
  name: string
  state: 'open' | 'waiting' | 'ended'
  readonly queue: LogQueue<TaskLogMessage>
  queuedBytes: number
  /** Bytes that the reader consumed since the node last received credit. */
  takenBytes: number
  cancelTimer: () => void
}

/** Total flow-control window of a subscription, divided among its nodes. `windowLimits` bounds each node's share. */
const allWindowsBytes = 32 * 1024 * 1024
/**
 * The smaller total window for a user who is not an administrator, who could open many streams and read none of them.
 */
const userWindowsBytes = 128 * 1024
const windowLimits = { leastBytes: 16 * 1024, mostBytes: 1024 * 1024 }
/** A node with more unread log data than this many windows is ignoring flow control, so its stream is closed. */
const mostWindows = 64
/** Approximate size limit of one batch for the reader. */
const batchBytes = 64 * 1024
/** Grace period before a node is reported as unavailable, since every node has to reconnect after a leader change. */
const waitTimeoutMs = 5000

/** One reader's subscription to the logs of some tasks, with a stream from each of their nodes. */
export class LogSubscription {
  readonly id: string
  readonly request: LogRequest
  readonly #env: Env
  readonly #view: View
  readonly #session: SessionOf
  readonly #windowBytes: number
  readonly #nodes = new Map<string, NodeStream>()
  /** How far each task's log has been received. */
  readonly #cursors: LogCursors
  readonly #reasons = new Set<string>()
  #positions = new Map<string, LogPosition>()
  #absent: TaskLocation[] = []
  #failure: Error | undefined
  #cancelled = false
  #asked = 0
  #wake: (() => void) | undefined

  /** @param nodeCount the expected number of nodes that will send logs. */
  constructor(env: Env, view: View, session: SessionOf, request: LogRequest, nodeCount: number) {
    this.#env = env
    this.id = newId(env)
    this.request = request
    this.#view = view
    this.#session = session
    const { leastBytes, mostBytes } = windowLimits
    const allBytes = request.isRestricted ? userWindowsBytes : allWindowsBytes
    this.#windowBytes = Math.max(leastBytes, Math.min(mostBytes, Math.floor(allBytes / nodeCount)))
    this.#cursors = new LogCursors(request, (taskId) => view.tasks.get(taskId) !== undefined)
  }

  matches(task: Pick<Task, 'id' | 'serviceId'>): boolean {
    const { serviceIds, taskIds } = this.request.selector
    return taskIds.includes(task.id) || (task.serviceId !== undefined && serviceIds.includes(task.serviceId))
  }

  /** Whether any part of the task's log has arrived. */
  knows(taskId: string): boolean {
    return this.#cursors.has(taskId)
  }

  /**
   * Whether `name` is the subscription ID of the latest log request to the node. Responses to earlier requests can
   * arrive late through a relaying manager, and must be ignored.
   */
  isCurrent(nodeId: string, name: string): boolean {
    return this.#nodes.get(nodeId)?.name === name
  }

  /** Records why some logs will be missing from the stream. */
  missing(reason: string): void {
    this.#reasons.add(reason)
  }

  /** Requests the logs from a node, unless they are already requested. */
  addNode(nodeId: string): void {
    if (this.#nodes.has(nodeId)) return
    const stream: NodeStream = {
      nodeId,
      name: '',
      state: 'waiting',
      queue: new LogQueue(),
      queuedBytes: 0,
      takenBytes: 0,
      cancelTimer: () => undefined,
    }
    this.#nodes.set(nodeId, stream)
    this.#ask(stream)
    if (stream.state === 'waiting') this.#await(stream, 'is not available')
  }

  /** Resumes a node's stream at its last position after the node reconnects. */
  nodeOpened(nodeId: string): void {
    const stream = this.#nodes.get(nodeId)
    if (stream?.state === 'waiting') this.#ask(stream)
  }

  nodeLost(nodeId: string): void {
    const stream = this.#nodes.get(nodeId)
    if (stream?.state !== 'open') return
    stream.state = 'waiting'
    this.#await(stream, 'disconnected unexpectedly')
  }

  nodeEnded(nodeId: string, errors: readonly string[]): void {
    const stream = this.#nodes.get(nodeId)
    if (stream?.state === 'open') this.#end(stream, errors)
  }

  /** Queues a batch from a node. Its messages are ordered oldest first. */
  take(nodeId: string, batch: LogBatch): void {
    const stream = this.#nodes.get(nodeId)
    if (stream?.state !== 'open') return
    this.#cursors.took(batch)
    for (const [taskId, position] of batch.positions ?? []) this.#positions.set(taskId, position)
    stream.queue.push(batch.messages)
    for (const message of batch.messages) stream.queuedBytes += logMessageBytes(message)
    if (stream.queuedBytes > mostWindows * this.#windowBytes) {
      this.#session(nodeId)?.send({ type: 'log-unsubscribe', subscriptionId: stream.name })
      this.#end(stream, [`node ${nodeId} sent more than it was asked for`])
    }
    this.#wakeUp()
  }

  /** Grants the node flow-control credit for messages that were discarded, as if the reader had consumed them. */
  dropped(nodeId: string, bytes: number): void {
    const stream = this.#nodes.get(nodeId)
    if (stream !== undefined) this.#giveCredit(stream, bytes)
  }

  cancel(): void {
    if (this.#cancelled) return
    this.#cancelled = true
    for (const { nodeId, name, state, cancelTimer } of this.#nodes.values()) {
      cancelTimer()
      if (state === 'open') this.#session(nodeId)?.send({ type: 'log-unsubscribe', subscriptionId: name })
    }
    this.#wakeUp()
  }

  fail(error: Error): void {
    this.#failure ??= error
    this.#wakeUp()
  }

  /** @throws {SwarmError} at the end of the stream, if some logs are missing. */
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
   * Returns the oldest queued messages. Each node sends its messages in order. Without `follow`, this waits while any
   * node may still send an older message, so the merged stream is in order too.
   */
  #nextMessages(): TaskLogMessage[] {
    const messages: TaskLogMessage[] = []
    for (let bytes = 0; bytes < batchBytes;) {
      if (!this.request.options.follow && this.#awaitsOlder()) return messages
      const next = findOldest(this.#nodes.values())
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
    const session = this.#session(stream.nodeId)
    session?.send({ type: 'log-credit', subscriptionId: stream.name, bytes: stream.takenBytes })
    stream.takenBytes = 0
  }

  /** Asks the node to send its logs, resuming after the last message received. Does nothing if it has no session. */
  #ask(stream: NodeStream): void {
    const session = this.#session(stream.nodeId)
    if (session === undefined) return
    stream.cancelTimer()
    stream.state = 'open'
    stream.name = `${this.id}.${++this.#asked}`
    // The new request gives the node a full flow-control window, so messages that are already queued must not earn it
    // extra credit when they are read.
    stream.takenBytes = -stream.queuedBytes
    const { selector, options } = this.request
    const nodeTaskIds = new Set(this.#view.tasks.by('node', stream.nodeId).map(({ id }) => id))
    session.send({
      type: 'log-subscribe',
      subscriptionId: stream.name,
      serviceIds: [...selector.serviceIds],
      taskIds: [...selector.taskIds],
      options: { ...options },
      windowBytes: this.#windowBytes,
      starts: encodeLogStarts(
        new Map([...this.#cursors.starts()].filter(([taskId]) => nodeTaskIds.has(taskId))),
      ),
    })
  }

  /**
   * Waits for a node to reconnect. If that times out, gives up on the node's logs. With `follow`, it keeps waiting
   * instead, and tells the reader that the node is unreachable.
   */
  #await(stream: NodeStream, how: string): void {
    const { nodeId } = stream
    const state = this.#view.nodes.get(nodeId)?.status.state ?? 'down'
    stream.cancelTimer = this.#env.after(['down', 'disconnected'].includes(state) ? 0 : waitTimeoutMs, () => {
      if (!this.request.options.follow) {
        this.#end(stream, [`node ${nodeId} ${how}`])
        return
      }
      const task = this.#view.tasks.by('node', nodeId).findLast((each) => this.matches(each))
      if (task?.serviceId === undefined) return
      this.#absent.push({ nodeId, serviceId: task.serviceId, taskId: task.id })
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
