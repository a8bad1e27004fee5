// Shows the operation that restores the data of lost nodes, for `skep volume restore` and `skep host`.
import type { DaemonClient } from '../../client/daemon-client.js'
import { call } from '../../routes/call.js'
import type { LostRestorePlan } from '../../routes/schema/backups.js'
import type { OperationResponse } from '../../routes/schema/long-operations.js'
import { agrees } from '../ask.js'
import { progressLine, readWithRetries, watchOperation, watchParent } from '../operations/watch.js'
import { followMoves, hasFailed } from './move.js'

/** Asks whether to repeat the jobs, such as migrations, whose work the backups lack. */
export async function askToRerun(
  plans: readonly Pick<LostRestorePlan['restores'][number], 'jobs'>[],
): Promise<boolean> {
  const jobs = [...new Set(plans.flatMap((plan) => plan.jobs))]
  if (jobs.length === 0) return false
  return agrees(
    `The backup lacks the work of ${jobs.join(' and ')}. Answer no if that work is what you want to undo.\nRepeat it on the restored data?`,
  )
}

/** @returns the ended operation, and the IDs of the restores that have succeeded. */
export async function followLostRestore(
  api: DaemonClient,
  operationId: string,
): Promise<{ readonly operation: OperationResponse; readonly moveIds: readonly string[] }> {
  const show = progressLine()
  const moveIds: string[] = []
  const operation = await watchParent(api, operationId, show, async (setId) => {
    const { childIds = [] } = (await watchOperation(api, setId, show, () => true)) ?? {}
    const read = (id: string) => readWithRetries(() => call(api, 'GET /skep/v1/volume-moves/{id}', { id }))
    const restores = await followMoves(api, await Promise.all(childIds.map(read)))
    if (!restores.some(hasFailed)) moveIds.push(...childIds)
  })
  for (const warning of operation.warnings) console.error(`! ${warning}`)
  if (operation.state !== 'done') console.error(`! ${operation.message}`)
  return { operation, moveIds }
}
