import { localDigestOf, localDigestOfTask } from '../../../model/local-images.js'
import type { LocalImage, Node, Task } from '../../../model/objects.js'
import { hasPlatform } from '../../../model/platform.js'
import { isJob } from '../../../model/service-mode.js'
import { isDesired } from '../../../model/task-predicates.js'
import { TaskState } from '../../../model/task-state.js'
import { awaitedImage, acceptsImageCalls } from '../../../store/local-images.js'
import type { View } from '../../../store/store.js'

/** Two copies let an image survive the loss of any one node. */
const minCopies = 2

/** The local images (those not pulled from a registry) that services use or could roll back to, and those services. */
export interface ImageUse {
  readonly digests: ReadonlySet<string>
  readonly serviceIds: ReadonlySet<string>
  /** The current images of jobs and of services without replicas. No container protects them from a prune. */
  readonly exposed: ReadonlySet<string>
}

export interface DesiredCopy {
  readonly digest: string
  readonly nodeId: string
  /** Why the node needs the image: for an assigned task, for a service update, or only for redundancy (`spare`). */
  readonly reason: 'task' | 'update' | 'spare'
}

export function imageUse(view: View): ImageUse {
  const specs = [
    ...view.services.unsorted().flatMap(({ id, spec, previousSpec }) => [
      { serviceId: id, spec },
      { serviceId: id, spec: previousSpec },
    ]),
    ...view.revisions.unsorted(),
  ].filter(({ spec }) => localDigestOf(spec) !== undefined)
  const deployed = view.deployments.unsorted().flatMap(({ services }) => services)
  const all = [...specs.map(({ spec }) => spec), ...deployed]
  const idle = view.services
    .unsorted()
    .filter(({ spec }) => isJob(spec) || spec.Mode?.Replicated?.Replicas === 0)
  return {
    digests: new Set(all.flatMap((spec) => localDigestOf(spec) ?? [])),
    serviceIds: new Set(specs.map(({ serviceId }) => serviceId)),
    exposed: new Set(idle.flatMap(({ spec }) => localDigestOf(spec) ?? [])),
  }
}

/** Returns the digest of the local image that a task is waiting for, if any. Its node may already have the image. */
export function awaitedDigest(task: Task): string | undefined {
  const { state } = task.status
  const isPreparing = state >= TaskState.Assigned && state <= TaskState.Preparing
  return isPreparing && isDesired(task) ? localDigestOfTask(task) : undefined
}

/**
 * Returns which images to copy to which nodes, urgent copies first. A node whose task is waiting for an image is
 * included even if the store says that it has the image, because a user may have removed it.
 * @param failuresOf returns how many copies to a node failed in a row. Spare copies go to other nodes if possible.
 */
export function desiredCopies(
  view: View,
  use: ImageUse,
  failuresOf: (digest: string, nodeId: string) => number,
): readonly DesiredCopy[] {
  const nodes = view.nodes.unsorted().filter(acceptsImageCalls)
  const reachable = new Set(nodes.map(({ id }) => id))
  const services = [...use.serviceIds].flatMap((id) => view.services.get(id) ?? [])
  const forTasks = services
    .flatMap(({ id }) => view.tasks.by('service', id))
    .flatMap((task): DesiredCopy[] => {
      const [digest, nodeId = ''] = [awaitedDigest(task), task.nodeId]
      return digest === undefined ? [] : [{ digest, nodeId, reason: 'task' }]
    })
  const forUpdates = services
    .flatMap((service) => awaitedImage(view, service) ?? [])
    .flatMap(({ image, nodes: lacking }) =>
      lacking.map(({ id }): DesiredCopy => ({ digest: image.id, nodeId: id, reason: 'update' })),
    )
  const urgent = [...forTasks, ...forUpdates].filter(({ nodeId }) => reachable.has(nodeId))
  const spare = [...use.digests].flatMap((digest) => {
    const image = view.localImages.get(digest)
    if (image?.holders.some((id) => reachable.has(id)) !== true) return []
    // A node that is reconnecting still counts as having the image.
    const holders = image.holders.filter((id) => (view.nodes.get(id)?.status.state ?? 'down') !== 'down')
    if (holders.length >= minCopies) return []
    const coming = urgent.filter((copy) => copy.digest === digest && failuresOf(digest, copy.nodeId) === 0)
    if (new Set([...holders, ...coming.map(({ nodeId }) => nodeId)]).size >= minCopies) return []
    const keeper = chooseKeeper(image, nodes, (nodeId) => failuresOf(digest, nodeId))
    return keeper === undefined ? [] : [{ digest, nodeId: keeper.id, reason: 'spare' } as const]
  })
  return [...urgent, ...spare]
}

/**
 * Chooses the node for a redundant copy of an image. Prefers, in this order: nodes with fewer failed copies, nodes with
 * the image's platform, nodes that are not drained, and managers.
 */
function chooseKeeper(
  image: LocalImage,
  nodes: readonly Node[],
  failuresOf: (nodeId: string) => number,
): Node | undefined {
  const cost = (node: Node) =>
    8 * failuresOf(node.id) +
    (hasPlatform(node, [image.platform]) ? 0 : 4) +
    (node.spec.Availability === 'drain' ? 2 : 0) +
    (node.role === 'manager' ? 0 : 1)
  return nodes
    .filter(({ id }) => !image.holders.includes(id))
    .sort((a, b) => cost(a) - cost(b) || (a.id < b.id ? -1 : 1))[0]
}
