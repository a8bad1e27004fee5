import type { SwarmState } from '../../routes/schema/types.js'
import { timeText } from '../change-text.js'
import { sitesIn } from '../status/site-table.js'

export type Outcome = 'converged' | 'failed'

/** A service that the deployment waits for. */
export interface Expected {
  readonly name: string
  /** The revision that the deployment gave the service. */
  readonly revision?: number | undefined
  /** True if the service must complete, not just start: it is a job, or another service waits for it to finish. */
  readonly mustComplete: boolean
  /** IDs of the tasks that had started before the deployment. */
  readonly formerTasks?: ReadonlySet<string>
  /** True if the deployment sends the user's registry logins. */
  readonly sendsLogin?: boolean
}

/** The state of one service. */
export interface ProgressLine {
  readonly text: string
  readonly isDone: boolean
}

export interface ProgressStep {
  readonly lines: readonly ProgressLine[]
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

const longestState = 'rolled-back'.length
const settled = ['converged', 'complete', 'stopped']
const undone = ['rolled-back', 'paused']

/** Tracks the services of a deployment until all are stable or one has failed. */
export class DeployProgress {
  readonly #expected: readonly Expected[]
  readonly #failingSince = new Map<string, number>()

  constructor(expected: readonly Expected[]) {
    this.#expected = expected
  }

  /**
   * Evaluates the latest status.
   * @param services all current services of the stack.
   * @param hopeless names of the services that get no grace period, because no restart can help them.
   */
  step(services: SwarmState['services'], nowMs: number, hopeless: readonly string[] = []): ProgressStep {
    const width = Math.max(...this.#expected.map(({ name }) => name.length))
    const judged = this.#expected.map((expected) => {
      const service = services.find(({ serviceName }) => serviceName === expected.name)
      const graceMs = hopeless.includes(expected.name) ? 0 : failingTimeoutMs
      const verdict = service === undefined ? 'replaced' : this.#judge(expected, service, nowMs, graceMs)
      return { name: expected.name, verdict, text: describe(service, verdict) }
    })
    const lines = judged.map(({ name, text, verdict }) => ({
      text: `${name.padEnd(width)}   ${text}`,
      isDone: verdict === 'good',
    }))
    const failed = judged.flatMap(({ name, verdict }) => (verdict === 'failed' ? name : []))
    if (judged.every(({ verdict }) => verdict === 'good')) return { lines, failed, outcome: 'converged' }
    const hasFailed = failed.length > 0 || judged.some(({ verdict }) => verdict === 'replaced')
    return { lines, failed, ...(hasFailed && { outcome: 'failed' }) }
  }

  #judge(
    { name, revision, mustComplete }: Expected,
    service: ServiceState,
    nowMs: number,
    graceMs: number,
  ): Verdict {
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
    return nowMs - sinceMs >= graceMs ? 'failed' : 'open'
  }
}

/** Whether the first certificate of one of the service's sites is still being ordered. */
export function awaitsCertificate(service: ServiceState): boolean {
  return sitesIn([service]).some(({ certificate }) => certificate === 'ordering')
}

function describe(service: ServiceState | undefined, verdict: Verdict): string {
  if (service === undefined) return 'was removed during this deployment'
  if (verdict === 'replaced')
    return `was changed again during this deployment, to revision ${service.revision}`
  const { state, stability, running, desired, reason, cron } = service
  if (cron !== undefined) return `${'scheduled'.padEnd(longestState)}   next run ${timeText(cron.nextRunAt)}`
  const row = (word: string, count: number, text = '') =>
    [word.padEnd(longestState), `${count} of ${desired}`, text].join('   ').trimEnd()
  if (verdict === 'good' && awaitsCertificate(service))
    return row('running', desired, 'waits for its certificate')
  if (verdict === 'good') return row(state === 'failing' ? 'converged' : state, desired)
  if (state === 'converged') return row(stability === 'monitoring' ? 'monitoring' : 'running', running)
  if (state === 'failing' && (stability === 'monitoring' || stability === 'stable'))
    return row(stability === 'monitoring' ? 'monitoring' : 'running', running, `restarted after ${reason}`)
  return row(state, running, reason)
}
