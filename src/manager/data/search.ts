import { mapLimit } from '../../env/map-limit.js'
import { mayHaveData, type DataFacts } from '../../model/volumes/data-check.js'
import { isChosen, isCurrent, volumeKey, type VolumeName } from '../../model/volumes/local-volumes.js'
import type { Node } from '../../model/objects.js'
import type { View } from '../../store/schema.js'
import type { InspectData } from '../../wire/calls/inspect-data.js'
import { listCopies, isOnHost } from './copies.js'

const nodesAtOnce = 100

/** One node's answer about one volume or path. */
export interface SearchResponse {
  readonly node: Node
  /** Undefined if the node did not answer. */
  readonly facts: DataFacts | undefined
}

/** A volume or path, and the nodes to ask about it. */
export interface Question {
  readonly volume: VolumeName
  readonly nodes: readonly Node[]
}

/** Whether a search waits for a node that has not answered. A user who drains the node gives up on it. */
export function mayRespond({ status, spec }: Node): boolean {
  return status.state !== 'down' && spec.Availability !== 'drain'
}

/** Asks each node once. Returns the answers by `volumeKey`. */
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
  /** The nodes that have files. If none has, those that have an empty directory, unless all have one. */
  readonly withData: readonly (SearchResponse & { readonly facts: DataFacts })[]
  /** The nodes that may have files, but did not answer. */
  readonly unsearched: readonly Node[]
}

/** Derives the search result from the nodes' answers. Ignores copies that are in use, or old by their record or marker. */
export function summarizeSearch(view: View, volume: VolumeName, all: readonly SearchResponse[]): Finding {
  const retired = listCopies(view, volume).filter((copy) => !isCurrent(copy))
  const isOld = ({ node, facts }: SearchResponse) =>
    facts?.marker?.oldSinceMs !== undefined ||
    retired.some(
      (copy) =>
        copy.nodeId === node.id || (isOnHost(view, copy, node) && copy.marker?.id === facts?.marker?.id),
    )
  const isTaken = ({ node }: SearchResponse) =>
    listCopies(view, volume).some((copy) => copy.nodeId === node.id && isChosen(copy))
  const responses = all.filter((response) => !isOld(response) && !isTaken(response))
  const given = responses.flatMap(({ node, facts }) => (facts === undefined ? [] : { node, facts }))
  const existing = given.filter(({ facts }) => facts.isLocal && facts.exists)
  const withFiles = existing.filter(({ facts }) => mayHaveData(facts))
  // All nodes see the same files on a network file system, so a silent node hides nothing.
  const isShared = withFiles.length === 0 && given.some(({ facts }) => !facts.isLocal)
  const empty = isShared || existing.length === given.length ? [] : existing
  return {
    withData: withFiles.length > 0 ? withFiles : empty,
    unsearched: isShared
      ? []
      : responses.flatMap(({ node, facts }) => (facts === undefined && mayRespond(node) ? node : [])),
  }
}
