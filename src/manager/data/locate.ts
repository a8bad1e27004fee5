import { describeDifference, toMarker } from '../../model/volumes/data-check.js'
import {
  getHostname,
  type LocalVolume,
  type NodeRef,
  type FoundDirectory,
  type DataMarker,
} from '../../model/objects.js'
import { hasEnded } from '../../model/volumes/volume-move.js'
import type { Tx, View } from '../../store/store.js'
import { findCopy, isOnHost, serviceOfReplica } from './copies.js'
import { copiesNeededBy } from './locations.js'
import { abandonMove } from './moves.js'
import { mayRespond, type SearchResponse } from './search.js'

/**
 * Marks all local data of a swarm that was restored from a backup. Its hosts may be new, and empty. Cancels the moves
 * and restores that have not begun to install their files, because these would replace what was written since.
 */
export function markDataUnconfirmed(tx: Tx): void {
  for (const move of tx.volumeMoves.list())
    if (!hasEnded(move) && move.state !== 'installing') abandonMove(tx, move)
  for (const { id, users, lease } of tx.localVolumes.list()) {
    if (users.length > 0) tx.update('localVolumes', id, { isUnconfirmed: true, isCatalogued: undefined })
    // The lost swarm has granted it, and this one never renews it.
    if (lease !== undefined) tx.update('localVolumes', id, { lease: undefined })
  }
}

/** The result of `locate`. */
export type LocateResult =
  /** The newest files are on this node. */
  | { readonly kind: 'found'; readonly nodeId: string; readonly marker: DataMarker }
  /** The recorded directory may still be the right one, but this host has used another one of that name since. */
  | { readonly kind: 'contested'; readonly node: NodeRef }
  /** Only the user knows whether `seenOn` is the same host, which has joined again. */
  | { readonly kind: 'missing'; readonly seenOn?: FoundDirectory }
  /** A node that may have newer files has not answered yet. */
  | { readonly kind: 'unanswered' }

/**
 * Judges the answers of the nodes, after a restore of the swarm or when the copy's node was removed or has rejoined.
 * @param waitsForAll whether to wait for a node that is ready, but does not answer.
 */
export function locate(
  view: View,
  copy: LocalVolume,
  responses: readonly SearchResponse[],
  waitsForAll: boolean,
): LocateResult {
  const isAwaited = ({ node, facts }: SearchResponse) =>
    facts === undefined && mayRespond(node) && (waitsForAll || node.status.state !== 'ready')
  if (responses.some(isAwaited)) return { kind: 'unanswered' }
  // Without a marker on record, only files are evidence.
  const recorded = copy.marker?.atMs ? copy.marker : { atMs: 0, hasFiles: true, ...copy.marker }
  const own = responses.find(({ node }) => node.id === copy.nodeId)?.facts
  const isIntact = own !== undefined && describeDifference(own, recorded) === undefined
  const isOld = !isIntact && own?.marker?.oldSinceMs !== undefined
  const isRemoved = view.nodes.get(copy.nodeId) === undefined
  const sinceMs = Math.max(recorded.atMs, isIntact ? (own.marker?.atMs ?? 0) : 0)

  const newer = responses
    .flatMap(({ node, facts }) => (facts?.marker === undefined ? [] : { node, marker: toMarker(facts) }))
    .filter(({ node, marker }) => node.id !== copy.nodeId && marker.atMs >= sinceMs)
    .filter(
      ({ node, marker }) => marker.oldSinceMs === undefined && !findCopy(view, copy, node.id)?.users.length,
    )
    .toSorted((a, b) => b.marker.atMs - a.marker.atMs)
  const wasUsedThere = ({ node, marker }: (typeof newer)[number]) => marker.nodeId === node.id
  // A restored swarm's record is too old to tell whether that host still has the newest files.
  const isSameHost = ({ node }: (typeof newer)[number]) => !copy.isUnconfirmed && isOnHost(view, copy, node)
  // A directory that somebody has only copied is not the data while the original may still exist.
  const same = newer.filter(
    (response) =>
      response.marker.id === recorded.id &&
      (wasUsedThere(response) || isOld || isRemoved || isSameHost(response)),
  )
  const others = newer.filter((response) => wasUsedThere(response) && response.marker.id !== recorded.id)
  const [rival] = copy.isUnconfirmed && hasOneCopy(view, copy) ? others : []
  // If the recorded directory is retired, a restore or an empty start has replaced it. Accept the other directory then,
  // unless a copy of the recorded one is in use too.
  const successor = rival === undefined ? same[0] : isOld && same.length === 0 ? rival : undefined
  if (successor !== undefined) return { kind: 'found', nodeId: successor.node.id, marker: successor.marker }
  if (rival !== undefined)
    return { kind: 'contested', node: { nodeId: rival.node.id, hostname: getHostname(rival.node) } }
  if (isIntact) return { kind: 'found', nodeId: copy.nodeId, marker: { ...recorded, atMs: sinceMs } }
  const seen = copy.isUnconfirmed && newer.find(({ marker }) => marker.id === recorded.id)
  const seenOn = seen && { nodeId: seen.node.id, hostname: getHostname(seen.node), atMs: seen.marker.atMs }
  return { kind: 'missing', ...(seenOn && { seenOn }) }
}

/** Whether a late answer shows files that an unsearched node has used after those that the restored swarm chose. */
export function showsNewerFiles(view: View, copy: LocalVolume, { node, facts }: SearchResponse): boolean {
  const { marker } = facts ?? {}
  if (marker === undefined || marker.oldSinceMs !== undefined || copy.unsearched === undefined) return false
  return (
    marker.atMs > copy.unsearched.atMs &&
    copy.unsearched.nodes.some(({ nodeId }) => nodeId === marker.nodeId) &&
    !findCopy(view, copy, node.id)?.users.length &&
    (marker.id === copy.marker?.id || hasOneCopy(view, copy))
  )
}

/**
 * Whether each service that uses the volume needs only one copy, so that a second directory cannot be another
 * replica's.
 */
function hasOneCopy(view: View, { users }: LocalVolume): boolean {
  return users.every((replica) => copiesNeededBy(serviceOfReplica(view, replica)?.spec ?? {}) <= 1)
}
