// Restores from the backups all volumes that were lost with their node. The backup "target" is the repository that
// holds the snapshots, such as an S3 bucket.
import { tolerating } from '../../client/daemon-client.js'
import { errorText } from '../../model/errors.js'
import { call, type Api } from '../../routes/call.js'

/** Whether the backup target has a snapshot of a volume or path. @throws if the target cannot be read. */
export async function isInTarget(api: Api, name: string, replica: string): Promise<boolean> {
  const query = { volume: name, replica }
  const response = await tolerating([404], call(api, 'GET /skep/v1/backups/snapshots', { query }))
  return response !== undefined && response.snapshots.length > 0
}

/**
 * Restores all data that was lost with its node, replica by replica, and names what is still missing.
 * @returns how many replicas had lost data, and whether all have it again.
 */
export async function restoreLostData(
  api: Api,
  restore: (names: readonly string[], replica: string) => Promise<unknown>,
): Promise<{ readonly count: number; readonly isComplete: boolean }> {
  /** For each replica handled so far, its volumes and paths that have no backup. */
  const unsaved = new Map<string, readonly string[]>()
  for (;;) {
    // Replicas can share a volume, so each restore may shorten the list.
    const { target, backups } = await call(api, 'GET /skep/v1/backups')
    const lacking = backups.filter(({ lost }) => lost.length > 0)
    const next = lacking.find(({ name }) => !unsaved.has(name))
    if (next === undefined) {
      for (const { name: replica, lost } of lacking)
        for (const name of lost) {
          const reason = unsaved.get(replica)?.includes(name) ? ', which has no backup' : ''
          console.error(`! ${replica} still lacks ${name}${reason}: see 'skep status'`)
        }
      return { count: unsaved.size, isComplete: lacking.length === 0 }
    }
    const { name: replica, lost, saved, leftOut = [] } = next
    const restorable: string[] = []
    const withoutBackup: string[] = []
    unsaved.set(replica, withoutBackup)
    try {
      for (const name of lost) {
        const mayBeSaved = target !== '' && !leftOut.includes(name)
        const hasBackup = saved.includes(name) || (mayBeSaved && (await isInTarget(api, name, replica)))
        if (hasBackup) restorable.push(name)
        else withoutBackup.push(name)
      }
      if (restorable.length > 0) await restore(restorable, replica)
    } catch (error) {
      console.error(`${replica}: ${errorText(error)}`)
    }
  }
}
