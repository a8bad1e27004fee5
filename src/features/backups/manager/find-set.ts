// Looks up a set of backups in the target. `sets.ts` makes the choice.
import { skipFailing } from '../../../env/error-boundary.js'
import { mapLimit } from '../../../env/map-limit.js'
import { isRestorable } from '../../../manager/data/copies.js'
import type { ManagerContext } from '../../../manager/part.js'
import type { BackupSet } from '../../../model/backups/backup-sets.js'
import { isLeftOut, repositoryAccess, snapshotPath } from '../../../model/backups/backups.js'
import type { VolumeRestore } from '../../../model/objects.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { parseVolumeName } from '../../../model/volumes/local-volumes.js'
import type { View } from '../../../store/schema.js'
import type { Callee } from '../../../wire/rpc/index.js'
import { backupCalls } from '../calls.js'
import { listHistory, type Snapshot } from './catalogue.js'
import { keepOutermost, listBackupPlans, listHeldData, requireTarget, type JobName } from './plans.js'
import { chooseSet } from './sets.js'

/** A node serves only a few listings at once, and the catalogue needs some too. */
const listingsAtOnce = 2

/** Some volumes and host paths that one job saves. */
export interface Wanted {
  readonly job: JobName
  readonly names: readonly string[]
}

const toPaths = (names: readonly string[]) => names.map((name) => snapshotPath(parseVolumeName(name)))

/** @throws {SwarmError} if the target cannot be read, or as `chooseSet`. */
export async function findSet(
  view: View,
  callee: Callee,
  wanted: readonly Wanted[],
  { untilMs, nowMs }: { readonly untilMs: number; readonly nowMs: number },
) {
  const plans = listBackupPlans(view, skipFailing).filter((plan) => plan.kind === 'data')
  const candidates = mapLimit(wanted, listingsAtOnce, async ({ job, names }) => ({
    job,
    names,
    replica: job.id,
    plan: plans.find(({ id }) => id === job.id),
    snapshots: await listHistory(view, callee, job, toPaths(names)),
  }))
  return chooseSet<Snapshot, Wanted>(await Promise.all(candidates), untilMs, nowMs)
}

/** Describes the part of a snapshot that a restore fetches. */
export async function describeSnapshot(
  view: View,
  callee: Callee,
  { job: { repository }, names }: Wanted,
  found: Snapshot,
): Promise<VolumeRestore['snapshot']> {
  const { id, generation, timeMs: atMs } = found
  const part = {
    repository: repositoryAccess(requireTarget(view), repository, generation),
    id,
    paths: toPaths(keepOutermost(names)),
  }
  const { bytes } = found.pathCount === names.length ? found : await callee.call(backupCalls.measure, part)
  return { repository, generation, id, atMs, bytes }
}

/** Lists a stack's data, and those parts of it that have backups. */
export function listStackData(view: View, stack: string) {
  // A job that has lost its label keeps its old backups. So one that still runs goes first, if they share a volume.
  const lastSuccessMs = (replica: string) => view.backups.get(replica)?.last?.atMs ?? 0
  const data = listHeldData(view, skipFailing)
    .filter(({ service }) => getStackName(service) === stack)
    .toSorted((a, b) => lastSuccessMs(b.replica) - lastSuccessMs(a.replica))
  const taken = new Set<string>()
  const wanted = data.flatMap(({ replica, copies }) => {
    const job = view.backups.get(replica)
    const names = copies
      .filter((copy) => isRestorable(view, replica, copy) && !taken.has(copy.source))
      .map(({ source }) => source)
    for (const name of names) taken.add(name)
    return job === undefined || names.length === 0 ? [] : { job, names }
  })
  return { data, wanted }
}

/**
 * Chooses the newest backups of a stack that belong together.
 * @param untilMs Infinity if the user has named no time.
 * @throws {SwarmError} if the swarm has no target, or cannot read it.
 */
export async function findBackupSet(
  manager: Pick<ManagerContext, 'env' | 'view' | 'nodeId' | 'getCallee'>,
  stack: string,
  untilMs: number,
): Promise<BackupSet> {
  const { env, view, nodeId, getCallee } = manager
  requireTarget(view)
  const { data, wanted } = listStackData(view, stack)
  const callee = getCallee(nodeId)
  const { members, warnings } = await findSet(view, callee, wanted, { untilMs, nowMs: env.nowMs() })
  const described = mapLimit(members, listingsAtOnce, async (member) => ({
    replica: member.replica,
    volumes: member.names.map(parseVolumeName).map((volume) => ({
      name: volume.source,
      type: volume.type,
      path: snapshotPath(volume),
    })),
    snapshot: await describeSnapshot(view, callee, member, member.chosen),
  }))
  const covered = new Set(members.flatMap(({ names }) => names))
  const unsaved = data.flatMap(({ replica, service, copies }) =>
    copies
      .filter((copy) => !covered.has(copy.source) && !isLeftOut(service, replica, copy))
      .map(({ source: name }) => ({ replica, name })),
  )
  return { members: await Promise.all(described), unsaved, warnings }
}
