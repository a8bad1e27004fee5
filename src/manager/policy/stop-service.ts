import type { Service } from '../../model/objects.js'
import type { Patch } from '../../store/action.js'
import { withEndedRun } from './cron-runs.js'
import type { Tx } from '../../store/store.js'

/** Marks a service as stopped, and ends its cron run. The orchestrator then shuts its tasks down. */
export function stopService(tx: Tx, { id, cron }: Service): void {
  tx.update('services', id, {
    isStopped: true,
    outage: undefined,
    cron: cron && withEndedRun(cron, { result: 'failed', error: 'the job was stopped' }, tx.nowMs),
  })
}

/**
 * The changes for a service that was switched off, and now starts with a new release. Its user may have stopped the
 * earlier releases because they do harm, so no slot may heal with them, and no automatic rollback may start them.
 */
export const withoutEarlierReleases: Patch<Service> = {
  wasStopped: true,
  good: undefined,
  slotReleases: undefined,
}
