// Asks nodes whether they have a local volume or host path, and interprets their responses. A "copy" is the record of a
// volume on one node (`LocalVolume`). An "old" copy holds outdated files that its replicas have left behind.
import { mapLimit } from '../../env/map-limit.js'
import { mayHaveData, type DataFacts } from '../../model/volumes/data-check.js'
import { isChosen, isCurrent, volumeKey, type VolumeName } from '../../model/volumes/local-volumes.js'
import type { Node } from '../../model/objects.js'
import type { LocalVolume } from '../../model/objects/local-volume.js'
import type { View } from '../../store/schema.js'
import type { InspectData } from '../../wire/calls/inspect-data.js'
import { listCopies, isOnHost } from './copies.js'

const nodesAtOnce = 100

/** One node's response about one volume or path. */
export interface SearchResponse {
  readonly node: Node
  /** Undefined if the node did not respond. */
  readonly facts: DataFacts | undefined
}

/** A volume or path, and the nodes to ask about it. */
export interface Question {
  readonly volume: VolumeName
  readonly nodes: readonly Node[]
}

/** Whether a search should wait for a node that has not responded. A user can end that wait by draining the node. */
export function mayRespond({ status, spec }: Node): boolean {
  return status.state !== 'down' && spec.Availability !== 'drain'
}

/** Sends each node one request with all the volumes to ask it about. Returns the responses by `volumeKey`. */
export async function askNodes(
  inspect: InspectData,
  questions: readonly Question[],
): Promise<ReadonlyMap<string, readonly SearchResponse[]>> {
  const asked = new Map<string, { readonly node: Node; readonly volumes: Map<string, VolumeName> }>()
  for (const { volume, nodes } of questions) {
    for (const node of nodes) {
      const entry = asked.get(node.id) ?? { node, volumes: new Map<string, VolumeName>() }
      asked.set(node.id, entry)
      entry.volumes.set(volumeKey(volume), volume)
    }
  }
  const entries = [...asked.values()]
  const replies = await Promise.all(
    mapLimit(entries, nodesAtOnce, ({ node, volumes }) => inspect(node, [...volumes.values()])),
  )
  const responses = new Map(
    questions.map(({ volume }): [string, SearchResponse[]] => [volumeKey(volume), []]),
  )
  for (const [at, { node, volumes }] of entries.entries()) {
    for (const [index, key] of [...volumes.keys()].entries())
      responses.get(key)?.push({ node, facts: replies[at]?.[index] })
  }
  return responses
}

/** The result of a search: where a task should start. */
interface Finding {
  /** The nodes that have files. If there are none, the nodes with an empty directory, unless every node has one. */
  readonly withData: readonly (SearchResponse & { readonly facts: DataFacts })[]
  /** The nodes that may have files, but did not respond. */
  readonly unsearched: readonly Node[]
}

/** Derives the search result from the nodes' responses. Ignores copies that are in use or old. */
export function summarizeSearch(
  view: View,
  volume: VolumeName,
  responses: readonly SearchResponse[],
): Finding {
  const copies = listCopies(view, volume)
  const responded: (SearchResponse & { readonly facts: DataFacts })[] = []
  const unsearched: Node[] = []
  for (const response of responses) {
    const { node, facts } = response
    const isInUse = copies.some((copy) => copy.nodeId === node.id && isChosen(copy))
    if (isInUse || showsOldCopy(view, copies, response)) continue
    if (facts !== undefined) responded.push({ node, facts })
    else if (mayRespond(node)) unsearched.push(node)
  }

  const existing = responded.filter(({ facts }) => facts.isLocal && facts.exists)
  const withFiles = existing.filter(({ facts }) => mayHaveData(facts))
  if (withFiles.length > 0) return { withData: withFiles, unsearched }
  // All nodes see the same files on a network file system, so a silent node hides nothing.
  if (responded.some(({ facts }) => !facts.isLocal)) return { withData: [], unsearched: [] }
  // An empty directory that every node has says nothing about where the task belongs.
  if (existing.length === responded.length) return { withData: [], unsearched }
  return { withData: existing, unsearched }
}

/** Whether the node's directory is an old copy, according to its marker or to one of these records. */
function showsOldCopy(view: View, copies: readonly LocalVolume[], { node, facts }: SearchResponse): boolean {
  if (facts?.marker?.oldSinceMs !== undefined) return true
  for (const copy of copies) {
    if (isCurrent(copy)) continue
    if (copy.nodeId === node.id) return true
    // The host has joined again as a new node, and still has the same directory.
    if (isOnHost(view, copy, node) && copy.marker?.id === facts?.marker?.id) return true
  }
  return false
}
