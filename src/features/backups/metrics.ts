import type { Collector } from '../../daemon/metrics/collector.js'
import { skipFailing } from '../../env/error-boundary.js'
import { findBackupFault, listBackupPlans } from './manager/plans.js'

/** Prometheus metrics: when each backup job last succeeded, and whether it is failing. Every manager reports them. */
export const backupMetrics: Collector = (gauge) => {
  const success = gauge(
    'skep_backup_last_success_timestamp_seconds',
    'When a backup last succeeded, as Unix time; 0 before the first success',
    ['name'],
  )
  const failing = gauge('skep_backup_failing', '1 while a backup has failed or is overdue', ['name'])

  return (_env, { swarm }) => {
    const manager = swarm.localManager()
    if (manager === undefined) return
    for (const plan of listBackupPlans(manager.view, skipFailing)) {
      const { id: name } = plan
      const job = manager.view.backups.get(name)
      success.set({ name }, (job?.last?.atMs ?? 0) / 1000)
      failing.set({ name }, Number(findBackupFault(manager.view, plan, manager.clock.nowMs()) !== undefined))
    }
  }
}
