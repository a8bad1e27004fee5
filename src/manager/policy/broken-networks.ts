// Each node reports the peers that it cannot reach over the overlay network. From all these reports, this file works
// out which nodes are at fault, so that the scheduler can avoid them and the status can name them.
import { getOrInsert } from '../../env/maps.js'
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
 * Whether a node's state has been unchanged for long enough that no report of a lost link can date from a time when the
 * node was down. Both ends of a link keep reporting the loss until their next check.
 */
export const hasSettledState = ({ status }: Node, nowMs: number): boolean =>
  nowMs - (status.sinceMs ?? -Infinity) >= 2 * faultSearchMs

const hasReports = memoize((nodes: readonly Node[]) =>
  nodes.some(({ dataPath }) => dataPath?.faults !== undefined),
)

/**
 * Blames each lost link on one of its two nodes. Both ends report a link, but usually only one is broken: the one that
 * has lost more peers. If they have lost equally many, the worker is blamed, and then the newer node.
 * @param nowMs cluster time.
 */
export function findSuspects(nodes: readonly Node[], nowMs: number): readonly Suspect[] {
  if (!hasReports(nodes)) return []
  const links = listLostLinks(
    nodes.filter((node) => node.status.state === 'ready' && hasSettledState(node, nowMs)),
  )
  const lostPeers = new Map<Node, Set<Node>>()
  for (const { from, to } of links) {
    getOrInsert(lostPeers, from, () => new Set()).add(to)
    getOrInsert(lostPeers, to, () => new Set()).add(from)
  }

  function blame({ from, to }: LostLink): Node {
    const lostByFrom = lostPeers.get(from)?.size ?? 0
    const lostByTo = lostPeers.get(to)?.size ?? 0
    if (lostByFrom !== lostByTo) return lostByFrom > lostByTo ? from : to
    if (from.role !== to.role) return from.role === 'worker' ? from : to
    if (from.createdAtMs !== to.createdAtMs) return from.createdAtMs > to.createdAtMs ? from : to
    return from.id > to.id ? from : to
  }
  return Array.from(groupBy(links, blame), ([node, blamedLinks]) => ({ node, links: blamedLinks }))
}

/** Lists the lost links that these nodes report among themselves. */
function listLostLinks(nodes: readonly Node[]): readonly LostLink[] {
  const nodesById = new Map(nodes.map((node) => [node.id, node]))
  const links: LostLink[] = []
  for (const from of nodes) {
    for (const { peerId = '', text } of from.dataPath?.faults ?? []) {
      const to = nodesById.get(peerId)
      if (to !== undefined && to !== from) links.push({ from, to, text })
    }
  }
  return links
}

/**
 * Whether the node and at least one peer both report lost links. The reports of one side are not enough, because a
 * compromised node could send false ones.
 */
export const isCutOff = ({ node, links }: Suspect): boolean =>
  links.some(({ from }) => from === node) && links.some(({ to }) => to === node)

/**
 * Returns the IDs of the nodes that new tasks with overlay networks must avoid. The result never includes all nodes.
 */
export const cutOffNodeIds = (nodes: readonly Node[], nowMs: number): readonly string[] =>
  findSuspects(nodes, nowMs)
    .filter(isCutOff)
    .map(({ node }) => node.id)
