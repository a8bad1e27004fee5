import { asError } from '../../../env/as-error.js'
import type { Env } from '../../../env/env.js'
import { clusterError } from '../../../model/errors.js'
import type { LogBatch, LogRequest, LogSelector, LogSource, TaskLocation } from '../../../model/logs/logs.js'
import type { Task } from '../../../model/objects.js'
import { isAssigned } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { Commit, View } from '../../../store/store.js'
import { logMessageBytes, type LogFrame } from '../../../wire/index.js'
import { LogSubscription, type SessionOf } from './log-subscription.js'

/**
 * Connects log readers to the nodes that run the selected tasks.
 * Behaviour: moby/swarmkit manager/logbroker.
 */
export class LogBroker {
  readonly #env: Env
  readonly #view: View
  readonly #session: SessionOf
  readonly #subscriptions = new Map<string, LogSubscription>()

  constructor(env: Env, view: View, session: SessionOf) {
    this.#env = env
    this.#view = view
    this.#session = session
  }

  /** See `Dispatcher.logs`. The subscription begins with the first read. */
  async *read(request: LogRequest, signal: AbortSignal): AsyncGenerator<LogBatch, void, undefined> {
    if (signal.aborted) return
    const tasks = listSelectedTasks(this.#view, request.selector)
    const nodeCount = new Set(tasks.map(({ nodeId }) => nodeId)).size
    const subscription = new LogSubscription(this.#env, this.#view, this.#session, request, nodeCount)
    const onAbort = () => subscription.cancel()
    signal.addEventListener('abort', onAbort, { once: true })
    this.#subscriptions.set(subscription.id, subscription)
    try {
      for (const task of tasks) this.#include(subscription, task)
      for (const taskId of request.selector.taskIds) {
        if (this.#view.tasks.get(taskId) === undefined) subscription.missing(`task ${taskId} not found`)
      }
      yield* subscription.read()
    } finally {
      this.#subscriptions.delete(subscription.id)
      signal.removeEventListener('abort', onAbort)
      subscription.cancel()
    }
  }

  stop(): void {
    for (const subscription of this.#subscriptions.values()) {
      subscription.fail(clusterError('Unavailable', 'the manager lost its leadership while it read the logs'))
    }
  }

  onCommit({ changes }: Commit): void {
    this.#each(this.#subscriptions.values(), (subscription) => {
      if (!subscription.request.options.follow) return
      for (const { table, after } of changes)
        if (table === 'tasks' && after && subscription.matches(after)) this.#include(subscription, after)
    })
  }

  onNodeOpened(nodeId: string): void {
    this.#each(this.#subscriptions.values(), (subscription) => subscription.nodeOpened(nodeId))
  }

  onNodeLost(nodeId: string): void {
    this.#each(this.#subscriptions.values(), (subscription) => subscription.nodeLost(nodeId))
  }

  onFrame(nodeId: string, frame: LogFrame): void {
    this.#each(this.#current(nodeId, frame.subscriptionId), (subscription) =>
      this.#take(subscription, nodeId, frame),
    )
  }

  onEnd(nodeId: string, subscriptionId: string, errors: readonly string[]): void {
    this.#each(this.#current(nodeId, subscriptionId), (subscription) =>
      subscription.nodeEnded(nodeId, errors),
    )
  }

  /**
   * Runs `work` on each subscription. An unexpected error ends only that subscription, and its reader gets the error.
   */
  #each(subscriptions: Iterable<LogSubscription>, work: (subscription: LogSubscription) => void): void {
    for (const subscription of subscriptions) {
      try {
        work(subscription)
      } catch (error) {
        subscription.fail(asError(error))
      }
    }
  }

  #take(subscription: LogSubscription, nodeId: string, { messages, positions = new Map() }: LogFrame): void {
    const verdicts = new Map<LogSource, boolean>()
    const isOwn = (source: LogSource) => {
      const known = verdicts.get(source) ?? this.#maySendLogs(nodeId, source, subscription)
      verdicts.set(source, known)
      return known
    }
    subscription.take(nodeId, {
      messages: messages.filter((message) => {
        if (isOwn(message.source)) return true
        subscription.dropped(nodeId, logMessageBytes(message))
        return false
      }),
      positions: new Map(
        [...positions].filter(([taskId]) => this.#view.tasks.get(taskId)?.nodeId === nodeId),
      ),
    })
  }

  /**
   * Returns the subscription that a node's message belongs to, as a list of one or none. `name` has the form
   * `SUBSCRIPTION.REQUEST`. Messages may still arrive after the reader has left, or after a newer request to the node.
   */
  #current(nodeId: string, name = ''): readonly LogSubscription[] {
    const subscription = this.#subscriptions.get(name.slice(0, name.indexOf('.')))
    return subscription?.isCurrent(nodeId, name) === true ? [subscription] : []
  }

  /**
   * Whether this node may send logs for the task, which requires that the task is assigned to it. If the task has
   * already been removed from the store, it is enough that the subscription knows it.
   */
  #maySendLogs(nodeId: string, location: TaskLocation, subscription: LogSubscription): boolean {
    if (location.nodeId !== nodeId) return false
    const task = this.#view.tasks.get(location.taskId)
    if (task === undefined) return subscription.knows(location.taskId)
    return task.nodeId === nodeId && task.serviceId === location.serviceId && subscription.matches(task)
  }

  #include(subscription: LogSubscription, task: Task): void {
    const { options, selector } = subscription.request
    const isChosen = selector.taskIds.includes(task.id)
    if (task.nodeId === undefined || !isAssigned(task)) {
      if (isChosen && !options.follow) subscription.missing(`task ${task.id} has not been scheduled`)
      return
    }
    // A task that has not started has no logs.
    if (!options.follow && !isChosen && task.status.state < TaskState.Running) return
    subscription.addNode(task.nodeId)
  }
}

/** Returns the existing tasks that match a log selector. */
export function listSelectedTasks(view: View, { serviceIds, taskIds }: LogSelector): readonly Task[] {
  const tasks = [
    ...serviceIds.flatMap((serviceId) => view.tasks.by('service', serviceId)),
    ...taskIds.flatMap((taskId) => view.tasks.get(taskId) ?? []),
  ]
  return [...new Set(tasks)]
}
