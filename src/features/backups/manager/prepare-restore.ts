// Chooses the snapshots of a restore, and makes the checks that need the target or the nodes.
import type { ManagerContext } from '../../../manager/part.js'
import { parseTimeLimit } from '../../../model/backups/backups.js'
import { badRequest, SwarmError } from '../../../model/errors.js'
import type { RestoreTerms } from '../../../model/objects.js'
import { argv, quoteCommand } from '../../../model/text/shell.js'
import { parseVolumeName } from '../../../model/volumes/local-volumes.js'
import type { View } from '../../../store/schema.js'
import { createDataInspector } from '../../../wire/calls/inspect-data.js'
import { describeSnapshot, findSet, type Wanted } from './find-set.js'
import { findBackupToRestore, requireTarget } from './plans.js'
import { mustBeLost } from './survivors.js'

export type RestoreContext = Pick<ManagerContext, 'env' | 'view' | 'nodeId' | 'getCallee'>

/** The data of one replica. */
interface RestorePart {
  readonly volumes: readonly string[]
  readonly replica?: string
}

/** Finds the job that has saved each part of a set. */
export function findJobs(view: View, parts: readonly RestorePart[]): readonly Wanted[] {
  return parts.map(({ volumes, replica = '' }) => {
    const names = [...new Set(volumes.map((name) => parseVolumeName(name).source))]
    if (names.length === 0) throw badRequest('name the volumes of each part')
    return { job: findBackupToRestore(view, names[0] ?? '', replica), names }
  })
}

/**
 * @returns the arguments of `Control.restoreSet`, and warnings about the choice.
 * @throws {SwarmError} if a part has no backup, or as `findSet` and `mustBeLost`.
 */
export async function prepareSet(
  { env, view, nodeId, getCallee }: RestoreContext,
  wanted: readonly Wanted[],
  { at, targetId, replace, rerunsJobs }: RestoreTerms,
) {
  requireTarget(view)
  const ownNode = getCallee(nodeId)
  const times = { untilMs: parseTimeLimit(at), nowMs: env.nowMs() }
  const { members, warnings } = await findSet(view, ownNode, wanted, times)
  const unsaved = wanted.find((part) => !members.some(({ names }) => names === part.names))
  if (unsaved !== undefined) throw noBackupError(unsaved.names, at)

  const inspect = createDataInspector(env, getCallee)
  const parts = []
  for (const member of members) {
    const { replica, names, chosen } = member
    if (!replace) await mustBeLost(view, inspect, { replica, names, atMs: chosen.timeMs })
    const snapshot = await describeSnapshot(view, ownNode, member, chosen)
    parts.push({ names, as: '', node: targetId, replica, snapshot, rerunsJobs })
  }
  return { parts, warnings }
}

export function noBackupError(names: readonly string[], at: string): SwarmError {
  const command = quoteCommand(argv('skep backup ls', ...names.slice(0, 1)))
  return new SwarmError(
    'NotFound',
    `no backup${at && ` until ${at}`} has ${names.join(' and ')}: see ${command}`,
  )
}
