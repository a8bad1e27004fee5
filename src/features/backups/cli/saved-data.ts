import { call, type Api } from '../../../routes/call.js'
import { findData, findCurrentProject } from '../../../cli/names/index.js'
import { tolerating } from '../../../client/daemon-client.js'
import { groupBy } from '../../../env/group-by.js'

/**
 * Resolves the names of volumes, services and stacks to the volumes and host paths that have a backup. Groups them by
 * replica, because each snapshot belongs to one replica. If only some of a service's or stack's data has a backup, it
 * prints a warning and leaves the rest out.
 * @param replica the value of `--replica`, such as `db.2`. The result has the full name, such as `shop_db.2`.
 */
export async function findSavedData(api: Api, wanted: readonly string[], replica: string) {
  const { backups: recorded, savedNames } = await call(api, 'GET /skep/v1/backups')
  const found = await findData(api, wanted, savedNames)
  // The swarm's records can lag behind the backup target, so look there for the names that they lack.
  const unrecorded = found.flat().filter((name) => !savedNames.includes(name))
  const backups: { readonly name: string; readonly saved: readonly string[] }[] = []
  for (const { name, volumes, saved, leftOut = [] } of recorded) {
    const all = [...saved]
    for (const volume of volumes.filter((volume) => unrecorded.includes(volume) && !leftOut.includes(volume)))
      if (await isInTarget(api, volume, name)) all.push(volume)
    backups.push({ name, saved: all })
  }
  const names = found.flatMap((data) => {
    const unsaved = data.filter(
      (name) => unrecorded.includes(name) && !backups.some(({ saved }) => saved.includes(name)),
    )
    if (unsaved.length === data.length) return data
    for (const name of unsaved) console.error(`! ${name} has no backup, and is left out`)
    return data.filter((name) => !unsaved.includes(name))
  })
  // If several replicas share a volume, choose the replica whose backup has the most of the wanted names.
  const count = (saved: readonly string[]) => saved.filter((name) => names.includes(name)).length
  const replicas = backups.toSorted((a, b) => count(b.saved) - count(a.saved))
  const findReplica = (name: string) => replicas.find(({ saved }) => saved.includes(name))?.name
  const own = `${findCurrentProject()?.stack}_${replica}`
  return {
    groups: [...groupBy([...new Set(names)], findReplica).values()],
    replica: backups.some(({ name }) => name === own) ? own : replica,
  }
}

/** Whether the backup target has a snapshot of a volume or path. @throws if the target cannot be read. */
async function isInTarget(api: Api, name: string, replica: string): Promise<boolean> {
  const query = { volume: name, replica }
  const response = await tolerating([404], call(api, 'GET /skep/v1/backups/snapshots', { query }))
  return response !== undefined && response.snapshots.length > 0
}
