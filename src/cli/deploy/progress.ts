import type { SwarmState } from '../../routes/schema/types.js'
import { timeText } from '../change-text.js'

export type Outcome = 'converged' | 'failed'

/** A service that the deployment waits for. */
export interface Expected {
  readonly name: string
  /** The revision that the deployment gave the service. */
  readonly revision?: number | undefined
  /** True if the service must complete, not just start: it is a job, or another service waits for it to finish. */
  readonly mustComplete: boolean
}

export interface ProgressStep {
  /** A line for each service whose state has changed, or has been open for long. */
  readonly lines: readonly string[]
  readonly outcome?: Outcome
  /** Names of the services whose tasks have failed. */
  readonly failed: readonly string[]
}

type ServiceState = SwarmState['services'][number]
type Verdict = 'good' | 'open' | 'failed' | 'replaced'

/**
 * How long a service may keep failing before the deployment is declared failed. The grace period helps services that
 * crash until one of their dependencies is up.
 */
const failingTimeoutMs = 30_000

/** After this long without a change, the lines of the unfinished services are repeated. */
const maxSilenceMs = 20_000

const longestState = 'rolled-back'.length
const settled = ['converged', 'complete', 'stopped']
const undone = ['rolled-back', 'paused']

/** Tracks the services of a deployment until all are stable or one has failed. */
export class DeployProgress {
  readonly #expected: readonly Expected[]
  readonly #shown = new Map<string, string>()
  #shownAtMs = 0
  readonly #failingSince = new Map<string, number>()

  constructor(expected: readonly Expected[]) {
    this.#expected = expected
  }

  /**
   * Evaluates the latest status.
   * @param services all current services of the stack.
   */
  step(services: SwarmState['services'], nowMs: number): ProgressStep {
    const width = Math.max(...this.#expected.map(({ name }) => name.length))
    const judged = this.#expected.map((expected) => {
      const service = services.find(({ serviceName }) => serviceName === expected.name)
      const verdict = service === undefined ? 'replaced' : this.#judge(expected, service, nowMs)
      return { name: expected.name, verdict, text: describe(service, verdict) }
    })
    const isQuiet = nowMs - this.#shownAtMs >= maxSilenceMs
    const lines = judged.flatMap(({ name, text, verdict }) => {
      if (this.#shown.get(name) === text && !(isQuiet && verdict === 'open')) return []
      this.#shown.set(name, text)
      this.#shownAtMs = nowMs
      return `${name.padEnd(width)}   ${text}`
    })
    const failed = judged.flatMap(({ name, verdict }) => (verdict === 'failed' ? name : []))
    if (judged.every(({ verdict }) => verdict === 'good')) return { lines, failed, outcome: 'converged' }
    const hasFailed = failed.length > 0 || judged.some(({ verdict }) => verdict === 'replaced')
    return { lines, failed, ...(hasFailed && { outcome: 'failed' }) }
  }

  #judge({ name, revision, mustComplete }: Expected, service: ServiceState, nowMs: number): Verdict {
    const { state, stability, revision: current, lastChange } = service
    if (revision !== undefined && current !== 0 && current !== revision) {
      if (current < revision) return 'open'
      if (current > revision + 1 || lastChange?.cause !== 'failure') return 'replaced'
      return state === 'updating' ? 'open' : 'failed'
    }
    // Deploying a cron job does not run it, so the results of its runs do not affect the deployment's outcome.
    if (service.cron !== undefined) return 'good'
    if (undone.includes(state) || stability === 'given-up') return 'failed'
    if (stability === 'stable') {
      this.#failingSince.delete(name)
      // The swarm still reports a service as failing for a while after it has recovered.
      const isUp = state === 'converged' || state === 'failing'
      return (isUp ? !mustComplete : settled.includes(state)) ? 'good' : 'open'
    }
    if (stability !== 'restarting') return 'open'
    const sinceMs = this.#failingSince.get(name) ?? nowMs
    this.#failingSince.set(name, sinceMs)
    return nowMs - sinceMs >= failingTimeoutMs ? 'failed' : 'open'
  }
}

function describe(service: ServiceState | undefined, verdict: Verdict): string {
  if (service === undefined) return 'was removed during this deployment'
  if (verdict === 'replaced')
    return `was changed again during this deployment, to revision ${service.revision}`
  const { state, stability, running, desired, reason, cron } = service
  if (cron !== undefined) return `${'scheduled'.padEnd(longestState)}   next run ${timeText(cron.nextRunAt)}`
  const row = (word: string, count: number, text = '') =>
    [word.padEnd(longestState), `${count} of ${desired}`, text].join('   ').trimEnd()
  if (verdict === 'good') return row(state === 'failing' ? 'converged' : state, desired)
  if (state === 'converged') return row(stability === 'monitoring' ? 'monitoring' : 'running', running)
  // All replicas are up again, but `running` leaves out those that failed recently, so show `desired` instead.
  if (state === 'failing' && (stability === 'monitoring' || stability === 'stable'))
    return row(stability === 'monitoring' ? 'monitoring' : 'running', desired, `restarted after ${reason}`)
  return row(state, running, reason)
}
