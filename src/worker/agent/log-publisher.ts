import type { Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'
import type { LogMessage, LogOptions, LogPosition, LogStart, LogStarts } from '../../model/logs/logs.js'
import { TaskState } from '../../model/tasks/task-state.js'
import {
  cutText,
  decodeLogStarts,
  maxLogErrors,
  maxStatusTextLength,
  type AgentMessage,
  type LogSubscribeMessage,
} from '../../wire/index.js'
import { LogFeed, type TaskLog } from './log-feed.js'
import { readFrom, readTail, type ReadLog } from './log-position.js'
import type { TaskManager } from './task-manager.js'

/** The log publisher's connection to the manager. */
export interface LogChannel {
  send(message: AgentMessage): void
  sendFrame(frame: Uint8Array): void
}

interface Subscription {
  readonly message: LogSubscribeMessage
  readonly feed: LogFeed
  readonly abort: AbortController
  readonly starts: LogStarts
}

/**
 * Serves `docker service logs` on this node. A manager creates a subscription for each such request, and this class
 * sends it the logs of the selected local tasks.
 * Behaviour: moby/swarmkit agent/worker.go, Subscribe.
 */
export class LogPublisher {
  readonly #env: Env
  readonly #channel: LogChannel
  readonly #managers: () => Iterable<TaskManager>
  readonly #subscriptions = new Map<string, Subscription>()

  /** @param managers returns the `TaskManager` of each task on this node. */
  constructor(env: Env, channel: LogChannel, managers: () => Iterable<TaskManager>) {
    this.#env = env
    this.#channel = channel
    this.#managers = managers
  }

  subscribe(message: LogSubscribeMessage): void {
    const { subscriptionId, options } = message
    this.unsubscribe(subscriptionId)
    const abort = new AbortController()
    const feed = new LogFeed(this.#env, this.#channel, message, abort.signal)
    const subscription: Subscription = {
      message,
      feed,
      abort,
      starts: decodeLogStarts(message.starts),
    }
    this.#subscriptions.set(subscriptionId, subscription)
    const reads = [...this.#managers()].flatMap((manager) => this.#openLog(subscription, manager))
    if (options.follow) {
      for (const read of reads) feed.follow(read)
      return
    }
    const end = (errorTexts: readonly string[]) => {
      if (abort.signal.aborted) return
      const errors = errorTexts.slice(0, maxLogErrors).map((text) => cutText(text, maxStatusTextLength))
      this.#subscriptions.delete(subscriptionId)
      this.#channel.send({ type: 'log-end', subscriptionId, errors })
    }
    // Send `log-end` even after an error, because the reader is waiting for it.
    feed.merge(reads).then(end, (error: unknown) => end([errorText(error)]))
  }

  unsubscribe(subscriptionId: string): void {
    this.#subscriptions.get(subscriptionId)?.abort.abort(new Error('the reader is gone'))
    this.#subscriptions.delete(subscriptionId)
  }

  credit(subscriptionId: string, bytes: number): void {
    this.#subscriptions.get(subscriptionId)?.feed.credit(bytes)
  }

  /** Drops all subscriptions when the session ends. Readers that are still interested subscribe again. */
  reset(): void {
    for (const id of this.#subscriptions.keys()) this.unsubscribe(id)
  }

  /** Adds a new task's log to every `--follow` subscription that selects the task. */
  taskStarted(manager: TaskManager): void {
    for (const subscription of this.#subscriptions.values()) {
      if (!subscription.message.options.follow) continue
      for (const read of this.#openLog(subscription, manager)) subscription.feed.follow(read)
    }
  }

  /** Returns a list with just this task's log, or an empty list if the subscription does not cover the task. */
  #openLog({ message, abort, feed, starts }: Subscription, manager: TaskManager): TaskLog[] {
    const { id, serviceId, nodeId } = manager.task
    if (serviceId === undefined || nodeId === undefined) return []
    const isSelected = message.taskIds.includes(id) || message.serviceIds.includes(serviceId)
    if (!isSelected) return []
    const onBegin = (position: LogPosition) => feed.begin(id, position)
    const messages = readLog(manager, message.options, starts.get(id), onBegin, abort.signal)
    return [{ taskId: id, serviceId, nodeId, messages }]
  }
}

/**
 * Reads a task's log. If the task has no container yet, this waits for one with `follow`, and otherwise yields nothing.
 * @param onBegin if only the last N lines were requested, called with the log position at which they begin.
 */
async function* readLog(
  manager: TaskManager,
  options: LogOptions,
  start: LogStart | undefined,
  onBegin: (position: LogPosition) => void,
  signal: AbortSignal,
): AsyncGenerator<readonly LogMessage[], void, undefined> {
  if (options.follow) await manager.reached(TaskState.Starting, signal)
  const { state } = manager.status
  if (state < TaskState.Starting || state === TaskState.Rejected) return
  const controller = manager.resolve()
  if (controller === undefined) return
  const read: ReadLog = (...args) => controller.logs(...args)
  if (start === undefined) yield* read(options, signal)
  else if ('tail' in start) yield* readTail(read, options, start.tail, onBegin, signal)
  else yield* readFrom(read, options, start, signal)
}
