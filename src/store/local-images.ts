import { nodeMatches, tryParseConstraints } from '../model/constraint.js'
import { localDigestOf, localDigestOfTask, type FoundImage } from '../model/local-images.js'
import type { LocalImage, Node, Service } from '../model/objects.js'
import { hasPlatform } from '../model/platform.js'
import { runsAsDesired } from '../model/task-predicates.js'
import type { View } from './schema.js'
import type { Tx } from './transaction.js'

/** Records local images in the store. Call it in the same transaction that writes the services that use them. */
export function recordImages(tx: Tx, images: readonly FoundImage[] = []): void {
  for (const { digest, platform, nodeId } of images) {
    if (tx.localImages.get(digest) !== undefined) setHolder(tx, digest, nodeId, true)
    else tx.create('localImages', { id: digest, platform, holders: [nodeId], failures: {} })
  }
}

/** Records whether a node has an image, and clears its last failure. Writes nothing if nothing changes. */
export function setHolder(tx: Tx, digest: string, nodeId: string, holds: boolean): void {
  const image = tx.localImages.get(digest)
  if (image === undefined) return
  const { [nodeId]: failure, ...failures } = image.failures
  if (image.holders.includes(nodeId) === holds && failure === undefined) return
  const others = image.holders.filter((id) => id !== nodeId)
  tx.update('localImages', digest, { holders: holds ? [...others, nodeId] : others, failures })
}

/** Whether the leader can ask this node to send or receive an image. */
export function acceptsImageCalls(node: Node): boolean {
  return node.status.state === 'ready' && storesImages(node)
}

function storesImages(node: Node): boolean {
  return node.witness !== true
}

interface AwaitedImage {
  readonly image: LocalImage
  /** The nodes that still lack the image. Never empty. */
  readonly nodes: readonly Node[]
}

/**
 * Returns the nodes that still need a copy of a service's new image (`skep.image=local`) before the rolling update can
 * stop old tasks. Every eligible node needs it, because the scheduler picks a node for the new task only after the old
 * one has stopped.
 */
export function awaitedImage(view: View, { id, spec }: Service): AwaitedImage | undefined {
  const digest = localDigestOf(spec)
  const image = digest === undefined ? undefined : view.localImages.get(digest)
  if (image === undefined) return undefined
  const runsOtherImage = view.tasks
    .by('service', id)
    .some((task) => runsAsDesired(task) && localDigestOfTask(task) !== digest)
  if (!runsOtherImage) return undefined
  const constraints = tryParseConstraints(spec.TaskTemplate?.Placement?.Constraints) ?? []
  const holders = new Set(image.holders)
  const nodes = view.nodes
    .list()
    .filter((node) => !holders.has(node.id) && node.spec.Availability === 'active' && storesImages(node))
    // Include `unknown` nodes, because after a leader election, ready nodes have that state until they reconnect.
    .filter(({ status }) => status.state === 'ready' || status.state === 'unknown')
    .filter((node) => hasPlatform(node, [image.platform]) && nodeMatches(constraints, node))
  return nodes.length === 0 ? undefined : { image, nodes }
}

const namedNodes = 3

/** Formats a status such as `waits for its image to reach node-2, node-3`. Adds the reason if a copy has failed. */
export function imageWaitText(view: View, service: Service): string | undefined {
  const awaited = awaitedImage(view, service)
  if (awaited === undefined) return undefined
  const { image, nodes } = awaited
  const names = nodes.map(hostnameOf).sort()
  const more = names.length > namedNodes ? ` and ${names.length - namedNodes} more` : ''
  const [failure] = nodes.flatMap(({ id }) => image.failures[id] ?? [])
  const reason = failure === undefined ? '' : ` (${failure})`
  return `waits for its image to reach ${names.slice(0, namedNodes).join(', ')}${more}${reason}`
}

export function hostnameOf({ id, description }: Node): string {
  return description?.Hostname ?? id
}
