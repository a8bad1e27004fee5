import { withDeadline } from '../../../env/deadline.js'
import type { ContainerInspect } from '../../../client/responses.js'
import { withAnySignal } from '../../../env/any-signal.js'
import { sleep, type Env } from '../../../env/env.js'
import { hasCode } from '../../../model/errors.js'
import { parseTime } from '../../../model/text/time.js'
import type { EngineApi } from '../../engine/api.js'
import { defaultRetries } from '../../engine/types.js'
import { hasHealthCheck } from './container-states.js'

/** How late Podman's systemd timer may be before we run the health check ourselves. Timers are accurate to a second. */
const timerSlackMs = 1500
const defaultIntervalMs = 30_000
const defaultTimeoutMs = 30_000

/** The next due time and the timing settings of a container's health check. */
export interface CheckPlan {
  readonly dueMs: number
  readonly intervalMs: number
  readonly timeoutMs: number
  readonly retries: number
  readonly startedMs: number
  readonly startPeriodMs: number
}

/**
 * Computes when a container's next health check is due. Returns undefined if it has no health check.
 * The due time includes `timerSlackMs`, to give the engine a chance to run the check first. The slack is left out if
 * skepd had to run the previous check, because the engine's timer is then evidently not working.
 * @param ownEnd the end time of the last check that skepd ran, as recorded by the engine.
 */
export function planCheck(container: ContainerInspect, ownEnd: string | undefined): CheckPlan | undefined {
  const { Healthcheck: check } = container.Config
  if (!check || !hasHealthCheck(container)) return undefined
  const startedMs = parseTime(container.State.StartedAt) ?? 0
  const latest = latestEnd(container)
  const afterMs = latest === undefined ? startedMs : (parseTime(latest) ?? startedMs)
  const isOurs = latest !== undefined && latest === ownEnd
  const intervalMs = orDefault(check.Interval, defaultIntervalMs)
  return {
    // Count the interval from the last check, or from the container's start if it has restarted since then.
    dueMs: Math.max(startedMs, afterMs) + intervalMs + (isOurs ? 0 : timerSlackMs),
    intervalMs,
    timeoutMs: orDefault(check.Timeout, defaultTimeoutMs),
    retries: check.Retries || defaultRetries,
    startedMs,
    startPeriodMs: (check.StartPeriod ?? 0) / 1e6,
  }
}

const orDefault = (ns: number | undefined, defaultMs: number): number =>
  ns === undefined || ns <= 0 ? defaultMs : ns / 1e6

const latestEnd = ({ State }: ContainerInspect): string | undefined => State.Health?.Log?.at(-1)?.End

/** The engine calls that `HealthRunner` needs. */
type CheckApi = Pick<EngineApi, 'inspectContainer' | 'runHealthCheck'>

/**
 * Runs health checks if the engine does not. Podman relies on systemd timers, so it runs no checks on a host without
 * systemd. If the timers work, this class only observes.
 *
 * Podman also waits forever for a check that hangs. So this class counts timeouts, and marks the container unhealthy
 * when they reach the check's retry limit.
 */
export class HealthRunner {
  readonly #env: Env
  readonly #api: CheckApi
  readonly #hanging = new Set<string>()

  constructor(env: Env, api: CheckApi) {
    this.#env = env
    this.#api = api
  }

  /** Keeps a container's health check running, and calls `onRun` after each run. Returns a function that stops it. */
  watch(containerId: string, onRun: () => void): () => void {
    const stop = new AbortController()
    this.#run(containerId, onRun, stop.signal).catch((error: unknown) => {
      if (!stop.signal.aborted) {
        this.#env.log.debug({ containerId, err: error }, 'stopped the health check of a container')
      }
    })
    return () => {
      stop.abort(new Error('nobody waits for the container'))
      this.#hanging.delete(containerId)
    }
  }

  /** Returns the container's state, marked unhealthy if its health check keeps timing out. */
  judge(container: ContainerInspect): ContainerInspect {
    if (!this.#hanging.has(container.Id)) return container
    return { ...container, State: { ...container.State, Health: { Status: 'unhealthy' } } }
  }

  async #run(id: string, onRun: () => void, signal: AbortSignal): Promise<void> {
    let ownEnd: string | undefined
    let waitedFor: string | undefined
    let timeouts = 0
    for (;;) {
      const container = await this.#inspect(id, signal)
      const plan = container && planCheck(container, ownEnd)
      if (plan === undefined) return
      const latest = `${container?.State.StartedAt} ${container && latestEnd(container)}`
      const leftMs = Math.min(plan.dueMs - this.#env.nowMs(), plan.intervalMs + timerSlackMs)
      // If we have already waited for this check, run it now. Recomputing the delay could postpone the check again and
      // again if the system clock has been set back.
      const waitMs = latest === waitedFor ? 0 : leftMs
      if (waitMs > 0 || container?.State.Status !== 'running') {
        // Inspect again after the wait, because a systemd timer may have run the check meanwhile.
        await sleep(this.#env, Math.max(waitMs, Math.min(plan.intervalMs, timerSlackMs)), signal)
        waitedFor = latest
        continue
      }
      const ageMs = this.#env.nowMs() - plan.startedMs
      const isStarting = ageMs >= 0 && ageMs < plan.startPeriodMs
      const isInTime = await this.#check(id, plan.timeoutMs, signal)
      timeouts = isInTime || isStarting ? 0 : timeouts + 1
      if (timeouts >= plan.retries) this.#hanging.add(id)
      else this.#hanging.delete(id)
      const after = await this.#inspect(id, signal)
      if (isInTime) ownEnd = after && latestEnd(after)
      onRun()
      // If the engine did not record this run, wait a full interval to avoid a busy loop.
      if (!isInTime || ownEnd === undefined) await sleep(this.#env, plan.intervalMs, signal)
    }
  }

  /** Runs the health check once. @returns false if it timed out. */
  #check(id: string, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    return withDeadline(this.#env, timeoutMs, async (deadline) => {
      try {
        await withAnySignal([signal, deadline], (anySignal) => this.#api.runHealthCheck(id, anySignal))
      } catch (error) {
        if (signal.aborted) throw error
        if (deadline.aborted) return false
        this.#env.log.debug({ containerId: id, err: error }, 'could not run a health check')
      }
      return true
    })
  }

  /** Inspects the container, and retries while the engine is down. */
  async #inspect(id: string, signal: AbortSignal): Promise<ContainerInspect | undefined> {
    for (;;) {
      try {
        return await this.#api.inspectContainer(id, signal)
      } catch (error) {
        if (signal.aborted || !hasCode(error, 'Unavailable')) throw error
        await sleep(this.#env, timerSlackMs, signal)
      }
    }
  }
}
