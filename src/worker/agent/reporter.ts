import type { Env } from '../../env/env.js'
import type { TaskStatus } from '../../model/objects.js'
import { TaskState } from '../../model/task-state.js'
import { maxUpdatesPerReport, type AgentMessage } from '../../wire/index.js'

/** Longest report, far below the limit of the managers. */
const maxReportBytes = 512 * 1024
/** A status on the way is told when a task has kept it for so long. Most are RUNNING by then, which saves a write. */
const onTheWayMs = 500
/**
 * Reports under way at one time. One that is not full waits for the answer to the one before, unless a task has ended:
 * an update that fails must not go on meanwhile.
 */
const maxReportsInFlight = 4

type Send = (message: AgentMessage) => void

/**
 * Sends the newest status of each task until the managers confirm that it is committed. A new session repeats what was
 * not acknowledged in the last one.
 */
export class Reporter {
  readonly #env: Env
  readonly #pending = new Map<string, TaskStatus>()
  /** Tasks whose status is on the way and not to be told yet, the oldest first, with when it will be. Monotonic ms. */
  readonly #held = new Map<string, number>()
  /** Tasks whose status the managers have not heard in this session. */
  readonly #unsent = new Set<string>()
  /** By report number: what it said. */
  readonly #inFlight = new Map<number, ReadonlyMap<string, TaskStatus>>()
  #send: Send | undefined
  #nextReport = 1
  #scheduled = false
  #isTimerSet = false
  /** One of the unsent statuses says that a task has ended. */
  #hasEnded = false
  #waiters: (() => void)[] = []

  constructor(env: Env) {
    this.#env = env
  }

  /** @param isOnTheWay if all goes well, the next status follows soon, and nobody needs to hear of this one. */
  update(taskId: string, status: TaskStatus, isOnTheWay: boolean): void {
    this.#pending.set(taskId, status)
    if (!isOnTheWay) {
      if (status.state > TaskState.Running) this.#hasEnded = true
      this.#release(taskId)
      return
    }
    this.#unsent.delete(taskId)
    if (!this.#held.has(taskId)) this.#held.set(taskId, this.#env.monotonicMs() + onTheWayMs)
    this.#releaseLater(onTheWayMs)
  }

  /** The task no longer belongs to this node, so its state is not reported. */
  forget(taskId: string): void {
    this.#pending.delete(taskId)
    this.#held.delete(taskId)
    this.#unsent.delete(taskId)
    this.#settle()
  }

  /** A session is open. */
  connected(send: Send): void {
    this.#send = send
    this.#inFlight.clear()
    for (const taskId of this.#pending.keys()) if (!this.#held.has(taskId)) this.#unsent.add(taskId)
    this.#schedule()
  }

  disconnected(): void {
    this.#send = undefined
    this.#inFlight.clear()
  }

  acknowledged(
    report: number,
    refused: readonly { readonly taskId: string; readonly reason: string }[],
  ): void {
    for (const { taskId, reason } of refused)
      this.#env.log.error({ task: taskId, reason }, 'the managers refused a task status')
    for (const [taskId, status] of this.#inFlight.get(report) ?? []) {
      if (this.#pending.get(taskId) !== status) continue
      this.#pending.delete(taskId)
      // The same status may have been told again meanwhile.
      this.#unsent.delete(taskId)
    }
    this.#inFlight.delete(report)
    this.#settle()
    this.#schedule()
  }

  /** Tells all that is left. Resolves when it is acknowledged, or with `signal`. */
  idle(signal: AbortSignal): Promise<void> {
    for (const taskId of this.#held.keys()) this.#release(taskId)
    return new Promise((resolve) => {
      this.#waiters.push(resolve)
      signal.addEventListener('abort', () => resolve(), { once: true })
      this.#settle()
    })
  }

  /** Its status can be told. */
  #release(taskId: string): void {
    this.#held.delete(taskId)
    this.#unsent.add(taskId)
    this.#schedule()
  }

  /** One timer for all: most are told before it fires. */
  #releaseLater(delayMs: number): void {
    if (this.#isTimerSet) return
    this.#isTimerSet = true
    this.#env.after(delayMs, () => {
      this.#isTimerSet = false
      const nowMs = this.#env.monotonicMs()
      for (const [taskId, untilMs] of this.#held) {
        if (untilMs > nowMs) {
          this.#releaseLater(untilMs - nowMs)
          return
        }
        this.#release(taskId)
      }
    })
  }

  #settle(): void {
    if (this.#pending.size > 0) return
    for (const resolve of this.#waiters.splice(0)) resolve()
  }

  #schedule(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    this.#env.defer(() => {
      this.#scheduled = false
      this.#flush()
    })
  }

  #flush(): void {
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

  #takeUnsent(): ReadonlyMap<string, TaskStatus> {
    const taken = new Map<string, TaskStatus>()
    let bytes = 0
    for (const taskId of this.#unsent) {
      const status = this.#pending.get(taskId)
      bytes += status === undefined ? 0 : mostBytes(status)
      if (taken.size === maxUpdatesPerReport || (taken.size > 0 && bytes > maxReportBytes)) break
      if (status !== undefined) taken.set(taskId, status)
      this.#unsent.delete(taskId)
    }
    return taken
  }
}

/** JSON takes up to six bytes for a character. */
function mostBytes({ message, err = '', ports = [] }: TaskStatus): number {
  return 6 * (message.length + err.length) + 128 * ports.length + 512
}
