import { readLabel, badLabel } from '../labels/index.js'
import type { ServiceSpec } from '../spec/index.js'

/** The service label that makes a job run on a schedule, such as `0 3 * * *`. */
export const cronLabel = 'skep.cron'
export const timezoneLabel = 'skep.cron.timezone'

/** The settings of a cron job, from its labels. */
export interface CronRules {
  readonly schedule: string
  /** An IANA name, such as `Europe/Berlin`. */
  readonly timezone: string
  /** The policy for a run that is due while the previous one is in progress. */
  readonly overlap: 'skip' | 'replace'
  /** How long after its scheduled time a run may still start. */
  readonly catchUpMs: number
  /** The time limit for one run. `Infinity` if the job has no timeout. */
  readonly timeoutMs: number
}

/** The Unix times from `fromMs` up to, but not including, `untilMs`. */
export interface TimeSpan {
  readonly fromMs: number
  readonly untilMs: number
}

/** The stored state of a cron job. */
export interface CronStatus {
  /** The periods whose scheduled runs have been started or skipped, in order. Each ends at a scheduled run time. */
  readonly handled: readonly TimeSpan[]
  /** The run in progress. Tasks are created for the job only while this is set. */
  readonly run?: CronRun
  readonly lastRun?: EndedRun
  /** When the last successful run ended. */
  readonly lastSuccessMs?: number
  /** The latest scheduled run that did not start. Cleared when a later run succeeds. */
  readonly skipped?: SkippedRun
  /** The runs that have ended or were skipped, the newest first. */
  readonly recentRuns?: readonly RecentRun[]
}

export interface SkippedRun {
  readonly scheduledMs: number
  /** `overlap`: the previous run was still in progress. `late`: the catch-up window had passed. */
  readonly cause: 'overlap' | 'late'
  /** The `iteration` of the last run that started before the skipped one, or 0. */
  readonly afterIteration: number
}

export interface CronRun {
  /** The `jobIteration` of the run's tasks. */
  readonly iteration: number
  readonly startedAtMs: number
  /** The start time in cluster time (see `ClusterClock`), from which the run's timeout is measured. */
  readonly startedAtClusterMs: number
}

export const runResults = ['succeeded', 'failed', 'timed-out', 'replaced'] as const

export interface RunOutcome {
  readonly result: (typeof runResults)[number]
  /** The exit code of the run: 0 on success, or that of the container that made it fail, if there is one. */
  readonly exitCode?: number
  /** Why the run did not succeed. */
  readonly error?: string
}

export interface EndedRun extends RunOutcome, Pick<CronRun, 'iteration' | 'startedAtMs'> {
  readonly endedAtMs: number
}

/** A run of a cron job or of a backup that has ended, or that was skipped. Times are in Unix ms. */
export interface RecentRun {
  readonly result: (typeof runResults)[number] | 'skipped'
  /** For a skipped run, the time at which it was due. */
  readonly startedAtMs: number
  /** Absent for a skipped run. */
  readonly endedAtMs?: number
  /** For a cron job, the `jobIteration` of the run's tasks. */
  readonly iteration?: number
  readonly exitCode?: number
  /** Why the run did not succeed. */
  readonly error?: string
  /** For a backup, the end of the error output of `skep.backup.before`. Only administrators may see it. */
  readonly lastLines?: readonly string[]
}

/**
 * Parses the cron labels of a service. `checkSchedule` checks the schedule and the time zone.
 * @returns undefined if the service has no schedule.
 * @throws {SwarmError} InvalidArgument for a malformed label, or a setting without a schedule.
 */
export function parseCronRules(labels: Readonly<Record<string, string>> = {}): CronRules | undefined {
  const schedule = labels[cronLabel]
  if (schedule === undefined) {
    const stray = Object.keys(labels).find((name) => name.startsWith(`${cronLabel}.`))
    if (stray === undefined) return undefined
    throw badLabel(stray, `label ${stray} needs a schedule, such as ${cronLabel}="0 3 * * *"`)
  }
  return {
    schedule,
    timezone: readLabel(labels, timezoneLabel),
    overlap: readLabel(labels, 'skep.cron.overlap'),
    catchUpMs: readLabel(labels, 'skep.cron.catch-up'),
    timeoutMs: readLabel(labels, 'skep.cron.timeout') ?? Infinity,
  }
}

/** Whether the label `skep.cron` was removed from a job. Such a job runs only on request. */
export function hasLostSchedule({
  cron,
  spec,
}: {
  readonly cron?: CronStatus
  readonly spec: ServiceSpec
}): boolean {
  return cron !== undefined && spec.Labels?.[cronLabel] === undefined
}

/**
 * Returns the time of the next scheduled run. If the leader has not checked the schedule for the current time yet,
 * returns `nowMs`.
 */
export function nextRunMs(handled: readonly TimeSpan[], nowMs: number): number {
  return handled.find(({ fromMs, untilMs }) => fromMs <= nowMs && nowMs < untilMs)?.untilMs ?? nowMs
}
