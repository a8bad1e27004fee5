import type { ContainerInspect } from '../../engine/responses.js'
import { withAnySignal } from '../../../env/any-signal.js'
import { sleep, type Env } from '../../../env/env.js'
import { errorText, hasCode } from '../../../model/errors.js'
import { parseTime } from '../../../model/time.js'
import type { EngineApi } from './api.js'
import { hasHealthCheck } from './container-states.js'

/** How late a systemd timer may be (its accuracy is a second) before nobody seems to run the check. */
const timerSlackMs = 1500
const defaultIntervalMs = 30_000
const defaultTimeoutMs = 30_000
const defaultRetries = 3

/** When a container's check is due, and what its times are. Undefined without a check. */
export interface CheckPlan {
  readonly dueMs: number
  readonly intervalMs: number
  readonly timeoutMs: number
  readonly retries: number
  readonly startedMs: number
  readonly startPeriodMs: number
}

/**
 * When the next run of a container's check is due. The engine's timer is given `timerSlackMs` more, until a
 * run of our own turns out to be the latest one: then there is no timer.
 * @param ownEnd when the latest run of our own ended, in the engine's words.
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
    // Runs of an earlier start of the container do not count.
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

/** The engine calls that it takes. */
type CheckApi = Pick<EngineApi, 'inspectContainer' | 'runHealthCheck'>

/**
 * Runs health checks where the engine has nobody who does: Podman leaves them to timers of systemd, which a
 * host without systemd has not. Where the timers work, this looks and does nothing.
 *
 * Podman also waits forever for a check that hangs (`curl` to a server that no longer answers): runs that
 * outlast the check's timeout are counted here, and make the container unhealthy after its retries.
 */
export class HealthRunner {
  readonly #env: Env
  readonly #api: CheckApi
  readonly #hanging = new Set<string>()

  constructor(env: Env, api: CheckApi) {
    this.#env = env
    this.#api = api
  }

  /** Sees to a running container's check until the returned function is called. `onRun`: after each run. */
  watch(containerId: string, onRun: () => void): () => void {
    const stop = new AbortController()
    this.#run(containerId, onRun, stop.signal).catch((error: unknown) => {
      if (!stop.signal.aborted) {
        this.#env.log.debug({ containerId, err: errorText(error) }, 'stopped the health check of a container')
      }
    })
    return () => {
      stop.abort(new Error('nobody waits for the container'))
      this.#hanging.delete(containerId)
    }
  }

  /** The engine's state of a container, with details that the engine cannot see. */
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
      // Once it was waited for, it is due: the clock may have been set back since.
      const waitMs = latest === waitedFor ? 0 : leftMs
      if (waitMs > 0 || container?.State.Status !== 'running') {
        // Then look again: a timer may have been there first.
        await sleep(this.#env, Math.max(waitMs, Math.min(plan.intervalMs, timerSlackMs)), signal)
        waitedFor = latest
        continue
      }
      const ageMs = this.#env.nowMs() - plan.startedMs
      const isStarting = ageMs >= 0 && ageMs < plan.startPeriodMs
      const isInTime = await this.#check(id, plan.timeoutMs, signal)
      timeouts = isInTime || isStarting ? 0 : timeouts + 1
      if (timeouts >= plan.retries) this.#hanging.add(id)
      const after = await this.#inspect(id, signal)
      if (isInTime) ownEnd = after && latestEnd(after)
      onRun()
      // A run that left no trace must not be followed by the next one at once.
      if (!isInTime || ownEnd === undefined) await sleep(this.#env, plan.intervalMs, signal)
    }
  }

  /** One run. @returns false when it outlasts its timeout. */
  async #check(id: string, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    const late = new AbortController()
    const cancel = this.#env.after(timeoutMs, () => late.abort(new Error('the check hangs')))
    try {
      await withAnySignal([signal, late.signal], (ended) => this.#api.runHealthCheck(id, ended))
      return true
    } catch (error) {
      if (signal.aborted) throw error
      if (late.signal.aborted) return false
      this.#env.log.debug({ containerId: id, err: errorText(error) }, 'could not run a health check')
      return true
    } finally {
      cancel()
    }
  }

  /** Undefined once it is gone. An engine that is away is waited for. */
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
