import { Condition } from '../../env/condition.js'
import type { Env } from '../../env/env.js'
import { WorkQueue } from '../../env/work-queue.js'
import type { TaskReport } from '../../model/objects.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { maxUpdatesPerReport, type AgentMessage } from '../../wire/index.js'

/** Maximum size of a status report, far below the limit that managers accept. */
const maxReportBytes = 512 * 1024
/**
 * How long to wait before reporting a short-lived state such as STARTING. Most tasks are RUNNING by then, so the
 * managers are spared a write.
 */
const transientMs = 500
/**
 * How many status reports may await acknowledgement at once. Normally the agent collects statuses until the previous
 * report is acknowledged. It sends sooner if the report is full, or if a task has ended, because the managers need to
 * know that right away to stop a failing update.
 */
const maxReportsInFlight = 4
/**
 * While this many tasks are on their way to RUNNING, a report waits for their statuses to join it. Each report costs the
 * managers a commit and a round of their control loops, and the engine needs much longer for so many tasks anyway.
 */
const batching = { minTasks: 10, delayMs: 200 }

type Send = (message: AgentMessage) => void

/**
 * Sends the newest status of each task until the managers confirm that it is committed. Unacknowledged statuses are
 * sent again in the next session.
 */
export class Reporter {
  readonly #env: Env
  /** The newest unacknowledged status of each task, by task ID. */
  readonly #pending = new Map<string, TaskReport>()
  /**
   * Tasks whose latest status has not been sent in this session. A task with a short-lived status is queued only after
   * `transientMs`.
   */
  readonly #unsent: WorkQueue
  /** The statuses in each unacknowledged report, by report number. */
  readonly #inFlight = new Map<number, ReadonlyMap<string, TaskReport>>()
  /** The tasks whose newest status is short-lived. */
  readonly #starting = new Set<string>()
  readonly #settled = new Condition()
  #send: Send | undefined
  #nextReport = 1
  #scheduled = false
  #cancelDelay: (() => void) | undefined
  /** True if an unsent status reports that a task has ended. */
  #hasEnded = false

  constructor(env: Env) {
    this.#env = env
    this.#unsent = new WorkQueue(env, () => this.#schedule())
  }

  /**
   * Queues a task's status.
   * @param isTransient true if another status should follow shortly. This one is then delayed, and may never be sent.
   */
  update(taskId: string, status: TaskReport, isTransient: boolean): void {
    this.#pending.set(taskId, status)
    if (!isTransient) {
      this.#starting.delete(taskId)
      if (status.state > TaskState.Running) this.#hasEnded = true
      this.#release(taskId)
      return
    }
    this.#starting.add(taskId)
    this.#unsent.delete(taskId)
    this.#unsent.addAfter(taskId, transientMs)
  }

  /** Drops the pending status of a task that no longer belongs to this node. */
  forget(taskId: string): void {
    this.#pending.delete(taskId)
    this.#starting.delete(taskId)
    this.#unsent.forget(taskId)
    this.#settled.notify()
  }

  /** Call when a session opens. Sends all unacknowledged statuses again. */
  connected(send: Send): void {
    this.#send = send
    this.#inFlight.clear()
    for (const taskId of this.#pending.keys()) if (!this.#unsent.isWaiting(taskId)) this.#unsent.add(taskId)
  }

  disconnected(): void {
    this.#send = undefined
    this.#inFlight.clear()
  }

  /**
   * Handles the managers' acknowledgement of the report with this number. Refused statuses are logged and not resent.
   */
  acknowledged(
    report: number,
    refused: readonly { readonly taskId: string; readonly reason: string }[],
  ): void {
    for (const { taskId, reason } of refused)
      this.#env.log.error({ task: taskId, reason }, 'the managers refused a task status')
    for (const [taskId, status] of this.#inFlight.get(report) ?? []) {
      if (this.#pending.get(taskId) !== status) continue
      this.#pending.delete(taskId)
      // The status may have been queued for resending. Now that it is acknowledged, that is unnecessary.
      this.#unsent.delete(taskId)
    }
    this.#inFlight.delete(report)
    this.#settled.notify()
    this.#schedule()
  }

  /** Sends all remaining statuses. Resolves when they are acknowledged or `signal` aborts. */
  idle(signal: AbortSignal): Promise<void> {
    for (const taskId of this.#pending.keys()) if (this.#unsent.isWaiting(taskId)) this.#release(taskId)
    return this.#settled.until(() => this.#pending.size === 0, signal)
  }

  /** Queues the task's status for sending, and ends its delay. */
  #release(taskId: string): void {
    this.#unsent.forget(taskId)
    this.#unsent.add(taskId)
  }

  #schedule(): void {
    if (this.#scheduled || this.#unsent.size === 0) return
    if (this.#starting.size >= batching.minTasks) {
      this.#cancelDelay ??= this.#env.after(batching.delayMs, () => this.#flush())
      return
    }
    this.#scheduled = true
    this.#env.defer(() => {
      this.#scheduled = false
      this.#flush()
    })
  }

  #flush(): void {
    this.#cancelDelay?.()
    this.#cancelDelay = undefined
    while (this.#send !== undefined && this.#isReportDue) {
      const updates = this.#takeUnsent()
      if (this.#unsent.size === 0) this.#hasEnded = false
      const report = this.#nextReport++
      this.#inFlight.set(report, updates)
      this.#send({
        type: 'status',
        report,
        updates: Array.from(updates, ([taskId, status]) => ({ taskId, status })),
      })
    }
  }

  get #isReportDue(): boolean {
    if (this.#unsent.size === 0 || this.#inFlight.size >= maxReportsInFlight) return false
    return this.#inFlight.size === 0 || this.#hasEnded || this.#unsent.size >= maxUpdatesPerReport
  }

  #takeUnsent(): ReadonlyMap<string, TaskReport> {
    const taken = new Map<string, TaskReport>()
    let bytes = 0
    for (const taskId of this.#unsent) {
      const status = this.#pending.get(taskId)
      bytes += status === undefined ? 0 : estimateMaxBytes(status)
      if (taken.size === maxUpdatesPerReport || (taken.size > 0 && bytes > maxReportBytes)) break
      if (status !== undefined) taken.set(taskId, status)
      this.#unsent.delete(taskId)
    }
    return taken
  }
}

/** Upper bound of a status's size in JSON, where one character can take six bytes. */
function estimateMaxBytes({ message, err = '', ports = [] }: TaskReport): number {
  return 6 * (message.length + err.length) + 128 * ports.length + 512
}
