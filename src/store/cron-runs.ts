import type { CronStatus, RunOutcome } from '../model/cron.js'
import type { Service } from '../model/objects.js'
import type { Tx } from './transaction.js'

/**
 * Starts a run of a cron job, which replaces the run in progress. The job loop then creates its tasks.
 * @returns the run's iteration.
 */
export function startRun(tx: Tx, { id, jobStatus }: Service, cron: CronStatus): number {
  const iteration = (jobStatus?.iteration ?? 0) + 1
  const run = { iteration, startedAtMs: tx.nowMs, startedAtClusterMs: tx.clusterMs }
  const before = withEndedRun(
    cron,
    { result: 'replaced', error: `run ${iteration} took its place` },
    tx.nowMs,
  )
  tx.update('services', id, { jobStatus: { iteration, lastExecutionMs: tx.nowMs }, cron: { ...before, run } })
  return iteration
}

/** Returns the status after the run in progress, if any, has ended at the Unix time `nowMs`. */
export function withEndedRun({ run, ...rest }: CronStatus, outcome: RunOutcome, nowMs: number): CronStatus {
  if (run === undefined) return rest
  return {
    ...rest,
    lastRun: { iteration: run.iteration, startedAtMs: run.startedAtMs, endedAtMs: nowMs, ...outcome },
    ...(outcome.result === 'succeeded' && { lastSuccessMs: nowMs }),
  }
}
