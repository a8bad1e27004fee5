import { groupBy } from '../../env/group-by.js'
import { memoize } from '../../env/memoize.js'
import { faultSearchMs } from '../../model/networks/data-path.js'
import type { Node } from '../../model/objects.js'

/** A node's report that its packets to another node get lost. */
export interface LostLink {
  readonly from: Node
  readonly to: Node
  readonly text: string
}

/** A node, and the lost links that are attributed to it. */
export interface Suspect {
  readonly node: Node
  readonly links: readonly LostLink[]
}

/**
 * Whether a node has been back for so long that no report dates from its absence. Both ends of a link report a fault
 * until they have searched again, and have sent their next description.
 */
export const isSettled = ({ status }: Node, nowMs: number): boolean =>
  nowMs - (status.sinceMs ?? -Infinity) >= 2 * faultSearchMs

const hasReports = memoize((nodes: readonly Node[]) =>
  nodes.some(({ dataPath }) => dataPath?.faults !== undefined),
)

/**
 * Finds the few nodes that explain all lost links, because both ends report a link, and only one is usually broken. A
 * link counts against the end that has lost more peers. Among equals, that is a worker, and then the newer node.
 * @param nowMs cluster time.
 */
export function findSuspects(nodes: readonly Node[], nowMs: number): readonly Suspect[] {
  if (!hasReports(nodes)) return []
  const settled = nodes.filter((node) => node.status.state === 'ready' && isSettled(node, nowMs))
  const byId = new Map(settled.map((node) => [node.id, node]))
  const links = settled.flatMap((from) =>
    (from.dataPath?.faults ?? []).flatMap(({ peerId = '', text }) => {
      const to = byId.get(peerId)
      return to !== undefined && to !== from ? { from, to, text } : []
    }),
  )
  const ends = links.flatMap(({ from, to }) => [
    { node: from, peer: to },
    { node: to, peer: from },
  ])
  const lostPeers = new Map(
    [...groupBy(ends, ({ node }) => node)].map(([node, own]) => [
      node,
      new Set(own.map(({ peer }) => peer)).size,
    ]),
  )
  const isWorse = (a: Node, b: Node) =>
    ((lostPeers.get(a) ?? 0) - (lostPeers.get(b) ?? 0) ||
      Number(a.role === 'worker') - Number(b.role === 'worker') ||
      a.createdAtMs - b.createdAtMs ||
      (a.id > b.id ? 1 : -1)) > 0
  const blamed = groupBy(links, ({ from, to }) => (isWorse(from, to) ? from : to))
  return [...blamed].map(([node, own]) => ({ node, links: own }))
}

/** Whether the node and its peers agree that it is cut off. One side is not enough, because a report may be hostile. */
export const isCutOff = ({ node, links }: Suspect): boolean =>
  links.some(({ from }) => from === node) && links.some(({ to }) => to === node)

/** Returns the IDs of the nodes that new tasks in overlay networks avoid. These are never all nodes. */
export const cutOffNodeIds = (nodes: readonly Node[], nowMs: number): readonly string[] =>
  findSuspects(nodes, nowMs)
    .filter(isCutOff)
    .map(({ node }) => node.id)
