// Finds the data that was lost with its node, and groups it into the sets in which it is restored.
import { skipFailing } from '../../../env/error-boundary.js'
import { findReplicaService, isRestorable } from '../../../manager/data/copies.js'
import { isLeftOut, snapshotPath } from '../../../model/backups/backups.js'
import { requireCluster } from '../../../model/cluster/cluster-of.js'
import { hasCode } from '../../../model/errors.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { isWithin, parseVolumeName } from '../../../model/volumes/local-volumes.js'
import type { View } from '../../../store/schema.js'
import { listHistory } from './catalogue.js'
import { findBackup, isLost, listBackupPlans, listHeldData, type DataPlan } from './plans.js'
import type { RestoreContext } from './prepare-restore.js'
import { precedes } from './sets.js'

/** The lost data of one replica. */
export interface LostPart {
  readonly replica: string
  readonly volumes: readonly string[]
}

/** Each stack has its own set, so that one damaged repository does not stop the restore of the others. */
export interface LostSet {
  /** The stack, or else the replica. */
  readonly owner: string
  readonly parts: LostPart[]
}

/** @param nodeId limits the list to one node's data. */
export function listLostParts(view: View, nodeId?: string): readonly LostPart[] {
  const parts: LostPart[] = []
  for (const { replica, copies } of listHeldData(view, skipFailing)) {
    const lost = copies.filter((copy) => isLost(view, copy) && copy.nodeId === (nodeId ?? copy.nodeId))
    if (lost.length > 0) parts.push({ replica, volumes: lost.map(({ source }) => source).toSorted() })
  }
  return parts.toSorted((a, b) => (a.replica < b.replica ? -1 : 1))
}

/** Parts that have the same or nested names get separate sets, because they cannot be restored at once. */
export function groupIntoSets(view: View, parts: readonly LostPart[]): readonly LostSet[] {
  const sets: LostSet[] = []
  for (const part of parts) {
    const service = findReplicaService(view, part.replica)
    const owner = (service && getStackName(service)) ?? part.replica
    const set = sets.find((set) => set.owner === owner && !set.parts.some((other) => overlap(other, part)))
    if (set === undefined) sets.push({ owner, parts: [part] })
    else set.parts.push(part)
  }
  return sets
}

function overlap(a: LostPart, b: LostPart): boolean {
  return a.volumes.some((one) => b.volumes.some((other) => isWithin(one, other) || isWithin(other, one)))
}

/** Warns of the databases that keep their rows while the files of their stack go back, as after a standby has taken over. */
export function warnOfNewerDatabases(view: View, parts: readonly LostPart[]): readonly string[] {
  const plans = listBackupPlans(view, skipFailing).filter((plan) => plan.kind === 'data')
  const isRestored = ({ id }: DataPlan) => parts.some(({ replica }) => replica === id)
  return plans
    .filter((plan) => !isRestored(plan))
    .flatMap((database) => {
      const files = plans.filter((plan) => isRestored(plan) && precedes(database, plan)).map(({ id }) => id)
      if (files.length === 0) return []
      return `${database.id} is not restored, so its newer rows may lack their files in ${files.join(', ')}`
    })
}

/** Separates the data that has a backup from the rest. @throws {SwarmError} if the target cannot be read. */
export async function splitByBackup(context: RestoreContext, parts: readonly LostPart[]) {
  const saved: LostPart[] = []
  const unsaved: { readonly replica: string; readonly volume: string }[] = []
  for (const { replica, volumes: all } of parts) {
    const volumes: string[] = []
    for (const volume of all) {
      if (await hasBackup(context, replica, volume)) volumes.push(volume)
      else unsaved.push({ replica, volume })
    }
    if (volumes.length > 0) saved.push({ replica, volumes })
  }
  return { saved, unsaved }
}

async function hasBackup({ view, nodeId, getCallee }: RestoreContext, replica: string, name: string) {
  const volume = parseVolumeName(name)
  if (isRestorable(view, replica, volume)) return true
  if (requireCluster(view).backupTarget === undefined) return false
  if (isLeftOut(findReplicaService(view, replica), replica, volume)) return false
  // A restored swarm may not know the newest backups.
  try {
    const job = findBackup(view, name, replica)
    return (await listHistory(view, getCallee(nodeId), job, [snapshotPath(volume)])).length > 0
  } catch (error) {
    if (hasCode(error, 'NotFound')) return false
    throw error
  }
}
