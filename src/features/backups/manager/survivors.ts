import { findCopy, findReplicaCopy, isMissing } from '../../../manager/data/copies.js'
import { askNodes, type SearchResponse } from '../../../manager/data/search.js'
import { useCommand } from '../../../manager/data/waits.js'
import { nodeArgument } from '../../../manager/policy/node-argument.js'
import { formatSecond } from '../../../model/volumes/data-check.js'
import { getOldSinceMs, parseVolumeName, volumeKey } from '../../../model/volumes/local-volumes.js'
import { getHostname, type LocalVolume } from '../../../model/objects.js'
import type { View } from '../../../store/schema.js'
import type { InspectData } from '../../../wire/calls/inspect-data.js'
import { errorWithRemedies, option, otherStep } from '../../../model/problems/remedies.js'
import { argv } from '../../../model/text/shell.js'
import { findStandby } from './history.js'

/**
 * Checks that data which counts as lost is really gone, before a restore replaces it with an older backup. It asks all
 * nodes for the files, because the data's host may have joined the swarm again as a new node.
 * @param restore `atMs` is the time of the backup.
 * @throws {SwarmError} FailedPrecondition if a node still has the files, or may have them and does not respond.
 */
export async function mustBeLost(
  view: View,
  inspect: InspectData,
  restore: { readonly replica: string; readonly names: readonly string[]; readonly atMs: number },
): Promise<void> {
  const { replica, names, atMs } = restore
  const copies = names
    .flatMap((name) => findReplicaCopy(view, replica, volumeKey(parseVolumeName(name))) ?? [])
    .filter((copy) => isMissing(view, copy))
  const nodes = view.nodes.list().filter(({ status, witness }) => status.state !== 'down' && witness !== true)
  const responses = await askNodes(
    inspect,
    copies.map((volume) => ({ volume, nodes })),
  )
  const [obstacle] = copies.flatMap((copy) => {
    const answers = responses.get(volumeKey(copy)) ?? []
    return findObstacle(view, copy, answers) ?? findSurvivingStandby(view, replica, copy, answers) ?? []
  })
  if (obstacle !== undefined)
    throw errorWithRemedies(
      'FailedPrecondition',
    )`the backup is from ${formatSecond(atMs)}, and ${obstacle.fact}: ${obstacle.remedy}${obstacle.goal}, or add ${option('replace')} to restore the backup anyway`
}

/** A standby that was not in sync does not take over by itself, but it usually has more rows than a backup. */
function findSurvivingStandby(
  view: View,
  replica: string,
  copy: LocalVolume,
  responses: readonly SearchResponse[],
) {
  const standby = findStandby(view, replica)
  const mirror = standby === undefined ? undefined : findReplicaCopy(view, standby, volumeKey(copy))
  const response = responses.find(({ node }) => node.id === mirror?.nodeId)
  if (response === undefined) return undefined
  // In a rebuild, an empty host may have the identity of the standby's node.
  if (response.facts !== undefined && response.facts.hasFiles !== true) return undefined
  const command = argv('skep volume forget', copy.source, { '--node': nodeArgument(view, copy) })
  return {
    fact: `the standby on ${getHostname(response.node)} may have newer rows`,
    remedy: otherStep('give up the lost primary', command),
    goal: ' to let it take over',
  }
}

/**
 * Says why lost data must not be restored yet: a node may still have its files. Skep keeps a marker with each data
 * directory, which says when it was last in use. Files count even if their marker is older than the backup, because
 * markers are renewed only every few minutes.
 */
function findObstacle(view: View, copy: LocalVolume, responses: readonly SearchResponse[]) {
  const mayBeItsHost = ({ node }: SearchResponse) =>
    node.id === copy.nodeId || getHostname(node) === copy.hostname
  const survivors = responses.filter((response) => {
    const { hasFiles, marker } = response.facts ?? {}
    const record = findCopy(view, copy, response.node.id)
    const isTaken = record !== undefined && record.id !== copy.id && record.users.length > 0
    if (hasFiles !== true || isTaken) return false
    if (marker === undefined) return copy.marker?.id === undefined && mayBeItsHost(response)
    return marker.oldSinceMs === undefined && marker.atMs > ((record && getOldSinceMs(record)) ?? 0)
  })
  const own = survivors.find(({ facts }) => facts?.marker?.id === copy.marker?.id)
  const found = own ?? survivors[0]
  if (found === undefined) {
    const silent = responses.find((response) => response.facts === undefined && mayBeItsHost(response))
    return (
      silent && {
        fact: `${nodeArgument(view, silent.node)} has not said whether it still has ${volumeKey(copy)}`,
        remedy: 'wait for that node',
        goal: '',
      }
    )
  }
  const { node, facts: { marker } = {} } = found
  const age = marker === undefined ? 'of unknown age' : `in use at ${formatSecond(marker.atMs)} or later`
  const use = otherStep('use that copy', useCommand(view, copy, nodeArgument(view, node)))
  return {
    fact: `${getHostname(node)} ${own ? 'still has' : 'has another'} ${volumeKey(copy)}, ${age}`,
    remedy: use,
    goal: ' to keep these files',
  }
}
