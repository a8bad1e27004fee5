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
 * The changes for a stopped service that starts with a new release. The user may have stopped it because its earlier
 * releases do damage. So no slot may restart with them, and an automatic rollback stops the service again.
 */
export const forgetReleasesPatch: Patch<Service> = {
  wasStopped: true,
  good: undefined,
  slotReleases: undefined,
}
