// Records the start and the end of a cron job's runs in `Service.cron`. A cron job is a job with a schedule, and each
// of its runs is one job iteration.
import type { CronStatus, RunOutcome } from '../../model/services/cron.js'
import type { Service } from '../../model/objects.js'
import type { Tx } from '../../store/transaction.js'
import { addRecentRun } from './recent-runs.js'

/**
 * Records a new run of a cron job, replacing any run in progress. The job orchestrator then creates its tasks.
 * @returns the job iteration number of the new run.
 */
export function startRun(tx: Tx, { id, jobStatus }: Service, cron: CronStatus): number {
  const iteration = (jobStatus?.iteration ?? 0) + 1
  const run = { iteration, startedAtMs: tx.nowMs, startedAtClusterMs: tx.clusterMs }
  const before = withEndedRun(tx, cron, { result: 'replaced', error: `run ${iteration} took its place` })
  tx.update('services', id, { jobStatus: { iteration, lastExecutionMs: tx.nowMs }, cron: { ...before, run } })
  return iteration
}

/** Returns the cron status with its current run, if any, recorded as having ended now. */
export function withEndedRun(tx: Tx, cron: CronStatus, outcome: RunOutcome): CronStatus {
  const { run, skipped, ...rest } = cron
  if (run === undefined) return cron
  // A successful run clears the record of a skipped run, but only if it started after the skip. An earlier run does not
  // make up for the skipped one: for example, its backup would lack the newer data.
  const makesUp = outcome.result === 'succeeded' && run.iteration !== skipped?.afterIteration
  const lastRun = { iteration: run.iteration, startedAtMs: run.startedAtMs, endedAtMs: tx.nowMs, ...outcome }
  return {
    ...rest,
    ...(skipped && !makesUp && { skipped }),
    lastRun,
    ...addRecentRun(tx, cron, lastRun),
    ...(outcome.result === 'succeeded' && { lastSuccessMs: tx.nowMs }),
  }
}
