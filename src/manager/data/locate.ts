// Decides which node has a replica's data when the stored record (a "copy", see `LocalVolume`) may be wrong. The
// evidence is the marker that nodes write onto each data directory: its ID identifies the data, its time says when a
// task last used it, and its node ID says where.
import { describeDifference, toMarker } from '../../model/volumes/data-check.js'
import {
  getHostname,
  type LocalVolume,
  type NodeRef,
  type FoundDirectory,
  type DataMarker,
} from '../../model/objects.js'
import type { Node } from '../../model/objects/node.js'
import { hasEnded } from '../../model/volumes/volume-move.js'
import { getUnsearched, isUnconfirmed } from '../../model/volumes/local-volumes.js'
import type { Tx, View } from '../../store/store.js'
import { findCopy, isOnHost, findReplicaService, toUnconfirmedState } from './copies.js'
import { countNeededCopies } from './locations.js'
import { abandonMove } from './moves.js'
import { mayRespond, type SearchResponse } from './search.js'

/**
 * Marks all local data as unconfirmed after the swarm was restored from a backup, because the swarm's hosts may be new
 * and empty. Also cancels the volume moves and restores that have not begun to install their files, because these would
 * overwrite newer data.
 */
export function markDataUnconfirmed(tx: Tx): void {
  for (const move of tx.volumeMoves.list()) {
    if (!hasEnded(move) && move.state !== 'installing') abandonMove(tx, move)
    // The target must confirm again that it has the installed files.
    else if (move.awaitsSet) tx.update('volumeMoves', move.id, { awaitsSet: undefined })
  }
  for (const copy of tx.localVolumes.list()) {
    const { id, users, lease } = copy
    const state = toUnconfirmedState(getUnsearched(copy))
    if (users.length > 0) tx.update('localVolumes', id, { state, isCatalogued: undefined })
    // The lease is from before the backup, and the restored swarm never renews it.
    if (lease !== undefined) tx.update('localVolumes', id, { lease: undefined })
  }
}

/** The result of `locate`. */
export type LocateResult =
  /** The newest files are on this node. */
  | { readonly kind: 'found'; readonly nodeId: string; readonly marker: DataMarker }
  /** This node has used a different directory of the same name more recently. The user must choose between them. */
  | { readonly kind: 'contested'; readonly node: NodeRef }
  /** No node has shown the data. `seenOn` has the same directory, but only the user knows whether it is current. */
  | { readonly kind: 'missing'; readonly seenOn?: FoundDirectory }
  /** A node that may have newer files has not responded yet. */
  | { readonly kind: 'unanswered' }

/** A directory that a node has reported, with its marker. */
interface ReportedDirectory {
  readonly node: Node
  readonly marker: DataMarker
}

/**
 * Decides from the nodes' responses where a copy's data is. This is needed after a restore of the swarm, and when the
 * copy's node was removed or has rejoined.
 * @param waitsForAll whether to wait for a node that is ready, but does not respond.
 */
export function locate(
  view: View,
  copy: LocalVolume,
  responses: readonly SearchResponse[],
  waitsForAll: boolean,
): LocateResult {
  for (const { node, facts } of responses) {
    if (facts !== undefined || !mayRespond(node)) continue
    if (waitsForAll || node.status.state !== 'ready') return { kind: 'unanswered' }
  }

  // Check the recorded node first. If the record has no marker, that node must at least have files.
  const recorded = copy.marker?.atMs ? copy.marker : { atMs: 0, hasFiles: true, ...copy.marker }
  const facts = responses.find(({ node }) => node.id === copy.nodeId)?.facts
  const isIntact = facts !== undefined && describeDifference(facts, recorded) === undefined
  const isOld = !isIntact && facts?.marker?.oldSinceMs !== undefined
  const lastUsedMs = Math.max(recorded.atMs, isIntact ? (facts.marker?.atMs ?? 0) : 0)

  // A directory with the recorded marker's ID is a copy of the same data. Another ID means other data.
  const newer = listNewerDirectories(view, copy, responses, lastUsedMs)
  const sameData = newer.filter(({ marker }) => marker.id === recorded.id)
  const successor = sameData.find((directory) => isOld || replacesOriginal(view, copy, directory))
  const rival = newer.find((directory) => directory.marker.id !== recorded.id && wasUsedThere(directory))

  if (rival !== undefined && isUnconfirmed(copy) && hasOneCopy(view, copy)) {
    const { node, marker } = rival
    // The recorded directory is old and has no successor, so a restore or an empty start has replaced it.
    if (isOld && successor === undefined) return { kind: 'found', nodeId: node.id, marker }
    return { kind: 'contested', node: { nodeId: node.id, hostname: getHostname(node) } }
  }
  if (successor !== undefined) return { kind: 'found', nodeId: successor.node.id, marker: successor.marker }
  if (isIntact) return { kind: 'found', nodeId: copy.nodeId, marker: { ...recorded, atMs: lastUsedMs } }

  const [seen] = sameData
  if (seen === undefined || !isUnconfirmed(copy)) return { kind: 'missing' }
  const seenOn = { nodeId: seen.node.id, hostname: getHostname(seen.node), atMs: seen.marker.atMs }
  return { kind: 'missing', seenOn }
}

/**
 * Lists the directories on other nodes that were in use at `sinceMs` or later, newest first. Skips those that are old,
 * or that other replicas use.
 */
function listNewerDirectories(
  view: View,
  copy: LocalVolume,
  responses: readonly SearchResponse[],
  sinceMs: number,
): readonly ReportedDirectory[] {
  const directories: ReportedDirectory[] = []
  for (const { node, facts } of responses) {
    if (facts?.marker === undefined || node.id === copy.nodeId) continue
    const marker = toMarker(facts)
    if (marker.atMs < sinceMs || marker.oldSinceMs !== undefined) continue
    if (!isUsedOnNode(view, copy, node.id)) directories.push({ node, marker })
  }
  return directories.sort((a, b) => b.marker.atMs - a.marker.atMs)
}

/**
 * Whether a task on this node has used the directory. If the directory was only copied there, its marker names another
 * node.
 */
function wasUsedThere({ node, marker }: ReportedDirectory): boolean {
  return marker.nodeId === node.id
}

/** Whether a directory with the same data takes the place of the recorded one, and is not just somebody's duplicate. */
function replacesOriginal(view: View, copy: LocalVolume, directory: ReportedDirectory): boolean {
  if (wasUsedThere(directory)) return true
  // The original is gone with its node.
  if (view.nodes.get(copy.nodeId) === undefined) return true
  // The directory is on the same host, which has joined again. That is not enough in a restored swarm, whose record is
  // too old to tell whether this host still has the newest files.
  return !isUnconfirmed(copy) && isOnHost(view, copy, directory.node)
}

/** Whether replicas use the volume's copy on this node. */
function isUsedOnNode(view: View, copy: LocalVolume, nodeId: string): boolean {
  const users = findCopy(view, copy, nodeId)?.users ?? []
  return users.length > 0
}

/** Whether a node that responds late has used its files more recently than those that the restored swarm has chosen. */
export function showsNewerFiles(view: View, copy: LocalVolume, { node, facts }: SearchResponse): boolean {
  const marker = facts?.marker
  const unsearched = getUnsearched(copy)
  if (marker === undefined || unsearched === undefined) return false
  if (marker.oldSinceMs !== undefined || marker.atMs <= unsearched.atMs) return false
  const isFromUnsearchedNode = unsearched.nodes.some(({ nodeId }) => nodeId === marker.nodeId)
  if (!isFromUnsearchedNode || isUsedOnNode(view, copy, node.id)) return false
  return marker.id === copy.marker?.id || hasOneCopy(view, copy)
}

/**
 * Whether each service that uses the volume needs only one copy, so that a second directory cannot be another
 * replica's.
 */
function hasOneCopy(view: View, { users }: LocalVolume): boolean {
  return users.every((replica) => countNeededCopies(findReplicaService(view, replica)?.spec ?? {}) <= 1)
}
