// Keeps the short history that a cron job and a backup have of their runs.
import type { ClusterView } from '../../model/cluster/cluster-of.js'
import { clusterVersion } from '../../model/cluster/cluster-version.js'
import type { RecentRun } from '../../model/services/cron.js'

interface RunHistory {
  /** The newest first. */
  readonly recentRuns?: readonly RecentRun[]
}

/** Each run writes the whole list to the Raft log, so both limits are low. */
const maxRecentRuns = 10
const maxErrorLength = 500

export const keepsRecentRuns = (view: ClusterView): boolean => clusterVersion(view) >= 2

/** Returns the history that the runs of several jobs make. */
export function keepRecentRuns(runs: readonly RecentRun[]): readonly RecentRun[] {
  return runs.toSorted((a, b) => b.startedAtMs - a.startedAtMs).slice(0, maxRecentRuns)
}

/** Returns the fields that add `run` to the history of a job. There are none until the cluster version allows them. */
export function addRecentRun(view: ClusterView, { recentRuns = [] }: RunHistory, run: RecentRun): RunHistory {
  if (!keepsRecentRuns(view)) return {}
  const { error = '' } = run
  const brief = error.length > maxErrorLength ? { ...run, error: `${error.slice(0, maxErrorLength)}…` } : run
  return { recentRuns: [brief, ...recentRuns].slice(0, maxRecentRuns) }
}
