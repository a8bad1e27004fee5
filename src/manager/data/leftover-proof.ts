// Decides whether a leftover provably holds nothing unique. It must be empty, or the copy in use must have each of its
// files, byte for byte. Each function returns a reason to keep the leftover, or undefined if there is none. An
// "obstacle" means that the swarm may still need the leftover. A "doubt" means only that a user may want its files.
import type { LocalVolume } from '../../model/objects.js'
import { describeDifference, type DataFacts } from '../../model/volumes/data-check.js'
import type { Survey } from '../../model/volumes/leftovers.js'
import { isChosen, parseVolumeName } from '../../model/volumes/local-volumes.js'
import { findOriginalName } from '../../model/volumes/volume-move.js'
import type { View } from '../../store/schema.js'
import { findCopy, findReplicaService, listCopies } from './copies.js'
import type { Leftover } from './leftovers.js'
import { findActiveMove } from './moves.js'

export const mayBeUnique = 'its files may exist nowhere else'

const getOriginalName = ({ origin, volume: { name } }: Leftover): string =>
  origin === 'set-aside' ? (findOriginalName(name) ?? name) : name

const describeCopy = ({ hostname }: LocalVolume): string => `the copy in use on ${hostname}`

/** Lists the copies that existing services use in place of a leftover. */
export function listCopiesInUse(view: View, leftover: Leftover): readonly LocalVolume[] {
  return listCopies(view, parseVolumeName(getOriginalName(leftover))).filter(
    (copy) => isChosen(copy) && copy.users.some((replica) => findReplicaService(view, replica)),
  )
}

/** Finds an obstacle in the store. */
export function findObstacle(view: View, leftover: Leftover): string | undefined {
  if (leftover.volume.driver === 'bind') return 'Skep never deletes a path of the host'
  if (leftover.origin === 'newer-copy') return 'it has the newest files'

  const name = getOriginalName(leftover)
  const copies = listCopies(view, parseVolumeName(name))
  if (findActiveMove(view, name) !== undefined || copies.some(({ lock }) => lock !== undefined))
    return 'a backup, a move or a restore is running'
  if (copies.some(({ state }) => state !== undefined && !['old', 'found'].includes(state.kind)))
    return 'the restored swarm has yet to confirm the newest copy'

  for (const copy of listCopiesInUse(view, leftover)) {
    if (view.nodes.get(copy.nodeId)?.status.state !== 'ready') return `${describeCopy(copy)} is out of reach`
    if (copy.failedInit !== undefined) return `${describeCopy(copy)} has failed its first start`
  }
  return undefined
}

/**
 * Finds an obstacle in what a node says about a copy in use.
 * @param copy the record, as it was before the node reported `facts`.
 */
export function findObstacleOnDisk(copy: LocalVolume, facts: DataFacts | undefined): string | undefined {
  if (facts?.isPlain !== true) return `${describeCopy(copy)} is missing`
  const isEmptied = copy.marker?.hasFiles === true && facts.hasFiles === false
  const difference = describeDifference(facts, copy.marker) ?? (isEmptied ? 'is empty' : undefined)
  return difference === undefined ? undefined : `${describeCopy(copy)} ${difference}`
}

/** Finds a doubt that holds whatever is in the leftover. */
export function doubtLeftover(view: View, { origin, volume, node }: Leftover): string | undefined {
  // A user may have created these, and may expect to find them again.
  const isUsers = origin === 'removed' && volume.stackName === undefined
  if (isUsers || origin === 'anonymous' || origin === 'other-copy') return mayBeUnique
  if (origin === 'scratch' && volume.taskIds?.length !== 0) return 'an ended task still has it'
  // If these files are missing, their record is the only sign of the loss.
  const copy = findCopy(view, parseVolumeName(volume.name), node.id)
  return origin === 'removed' && copy?.marker?.hasFiles === true ? mayBeUnique : undefined
}

/**
 * Finds the copy in use that was moved from a leftover. Only the leftover's marker says "old", which shows that the two
 * are not one directory on shared storage.
 */
export function findSuccessor(
  copies: readonly LocalVolume[],
  { marker }: DataFacts,
): LocalVolume | undefined {
  if (marker?.oldSinceMs === undefined) return undefined
  return copies.find((copy) => copy.marker?.id === marker.id)
}

/** Compares the surveys of a leftover and of the copy in use. An earlier version of a file counts as unique. */
export function doubtFiles(leftover: Survey, successor: Survey, copy: LocalVolume): string | undefined {
  if (!leftover.isComplete || !successor.isComplete)
    return `it or ${describeCopy(copy)} is too large to compare`
  const versions = new Set(successor.files)
  if (leftover.files.every((file) => versions.has(file))) return undefined
  return `some of its files have changed or are gone in ${describeCopy(copy)}`
}
