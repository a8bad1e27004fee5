import type { Service } from '../../model/objects.js'
import type { Patch } from '../../store/action.js'
import { withEndedRun } from './cron-runs.js'
import type { Tx } from '../../store/store.js'

/** Marks a service as stopped, and ends its cron run. The orchestrator then shuts its tasks down. */
export function stopService(tx: Tx, { id, cron }: Service): void {
  tx.update('services', id, {
    isStopped: true,
    outage: undefined,
    cron: cron && withEndedRun(tx, cron, { result: 'failed', error: 'the job was stopped' }),
  })
}

/**
 * The patch for a stopped service that is started with a new spec. The user may have stopped the service because its
 * earlier specs (releases) were harmful, so Skep forgets them. No task then restarts with an earlier release, and an
 * automatic rollback stops the service again instead of running one.
 */
export const forgetReleasesPatch: Patch<Service> = {
  wasStopped: true,
  good: undefined,
  slotReleases: undefined,
}
