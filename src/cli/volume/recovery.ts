// After a volume is restored from a backup, the swarm restarts its service and makes a new backup. That phase is the
// "recovery", and this file shows its progress.
import type { DaemonClient } from '../../client/daemon-client.js'
import { getOperationId } from '../../model/operations/operations.js'
import { call } from '../../routes/call.js'
import type { VolumeMoveResponse } from '../../routes/schema/local-volumes.js'
import type { OperationResponse } from '../../routes/schema/long-operations.js'
import { setFailure } from '../outcome.js'
import { progressLine, readWithRetries, watchOperation } from '../operations/watch.js'

/**
 * Waits until the applications run on their restored data, and have a new backup. Call it after the last restore,
 * because an application may need several volumes before it can start.
 * @param options `patience` is how many readings, one each second, may show an obstacle, such as a task's delay before its restart.
 * @returns the exit code.
 */
export async function followRecoveries(
  client: DaemonClient,
  moveIds: readonly string[],
  { patience = 60, namesRestarts = true } = {},
): Promise<number> {
  let code = 0
  let blocked = 0
  // A recovery that is `waiting` needs another command first.
  const givesUp = ({ step, obstacle }: OperationResponse) =>
    step === 'waiting' || (obstacle !== undefined && ++blocked > patience)
  for (const id of moveIds) {
    await watchOperation(client, getOperationId('recovery', id), progressLine(), givesUp)
    const move = await readWithRetries(() => call(client, 'GET /skep/v1/volume-moves/{id}', { id }))
    if (!reportRecovery(move, namesRestarts)) code = 1
  }
  return code
}

/** @returns whether it has worked. */
function reportRecovery({ recovery, lacking }: VolumeMoveResponse, namesRestarts: boolean): boolean {
  if (recovery === undefined) return true
  const { replica, step, restarted, awaited, obstacle } = recovery
  // The user has chosen not to restore other data of the replica, for example in order to load a dump instead.
  if (lacking !== undefined) {
    console.error(
      `! ${replica} does not run yet, because it lacks ${lacking.join(' and ')}: see 'skep status'`,
    )
    return true
  }
  if (namesRestarts && restarted.length > 0) console.log(`Started ${restarted.join(', ')} again.`)
  if (obstacle === '') return true
  const fault = step === 'starting' ? `${awaited} does not work yet` : 'its new backup has failed'
  const text = `${replica} has its data, but ${fault}: ${obstacle}. See 'skep status'`
  console.error(`! ${text}`)
  setFailure(text)
  return false
}
