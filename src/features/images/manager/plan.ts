import { listStoppedTasks } from '../../../manager/data/moves.js'
import {
  acceptsImageCalls,
  findAwaitedDigest,
  findAwaitedImage,
  listImagesToSave,
  isDrained,
  listStorageNodes,
} from '../../../manager/policy/local-images.js'
import { listRecentSpecs } from '../../../manager/policy/revisions.js'
import { ownerOfService } from '../../../manager/transfer/fair-queue.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { cleanAbovePercent } from '../../../model/nodes/disk.js'
import { getLocalDigest, minStorageNodes } from '../../../model/images/local-images.js'
import type { LocalImage, Node } from '../../../model/objects.js'
import { getPinnedImage, pinnedImageOfTask, type PinnedImage } from '../../../model/images/pinned-images.js'
import { hasPlatform } from '../../../model/placement/platform.js'
import { listLiveReleases, listStoredSpecs } from '../../../model/services/releases.js'
import { isJob } from '../../../model/services/service-mode.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { mayRun } from '../../../model/tasks/task-predicates.js'
import { hasEnded } from '../../../model/volumes/volume-move.js'
import type { View } from '../../../store/store.js'
import type { TransferRequest } from '../calls.js'
import { noBoundary } from '../../../env/error-boundary.js'

/** After a failed pull, the leader asks at most this many nodes for the image. */
const maxSources = 32

/** The local images (those not pulled from a registry) that services use or could roll back to, and those services. */
export interface ImageUse {
  /** The images that storage nodes keep. */
  readonly digests: ReadonlySet<string>
  /** The images of `listRecentSpecs`, which engines keep too. */
  readonly recent: ReadonlySet<string>
  /** The current images of jobs and of services without replicas. No failing task would reveal their loss. */
  readonly idle: ReadonlySet<string>
  /**
   * The images that are kept only in case their registry is down. One storage node is enough, because other nodes have
   * pulled them.
   */
  readonly mirrored: ReadonlySet<string>
  /** Whether any record has cache keys. */
  readonly hasCacheKeys: boolean
  readonly serviceIds: ReadonlySet<string>
  /** The owner of each image's transfers, by digest. */
  readonly owners: ReadonlyMap<string, string>
}

export interface DesiredTransfer extends Pick<TransferRequest, 'image' | 'into'> {
  readonly nodeId: string
}

export function computeImageUse(view: View): ImageUse {
  const current = view.services
    .unsorted()
    .flatMap((service) => listStoredSpecs(service).map((spec) => ({ serviceId: service.id, spec })))
  const specs = [...current, ...view.revisions.unsorted()].filter(
    ({ spec }) => getLocalDigest(spec) !== undefined,
  )
  const deployed = view.deployments.unsorted().flatMap(({ services }) => services)
  const all = [...specs.map(({ spec }) => spec), ...deployed]
  const idle = view.services
    .unsorted()
    .filter(({ spec, isStopped }) => isStopped || isJob(spec) || spec.Mode?.Replicated?.Replicas === 0)
  const built = new Set(all.flatMap((spec) => getLocalDigest(spec) ?? []))
  const recent = listRecentSpecs(view)
  const withCacheKeys = view.localImages.unsorted().filter(({ cacheKeys }) => cacheKeys !== undefined)
  const pinned = (withCacheKeys.length === 0 ? [] : recent).flatMap((spec) => {
    const cacheKey = getPinnedImage(spec)?.cacheKey ?? ''
    return withCacheKeys.flatMap(({ id, cacheKeys }) =>
      cacheKeys?.includes(cacheKey) ? { id, owner: ownerOfService(spec) } : [],
    )
  })
  const pinnedIds = pinned.map(({ id }) => id)
  return {
    idle: new Set(idle.flatMap(listLiveReleases).flatMap(({ spec }) => getLocalDigest(spec) ?? [])),
    digests: new Set([...built, ...pinnedIds]),
    recent: new Set([...recent.flatMap((spec) => getLocalDigest(spec) ?? []), ...pinnedIds]),
    mirrored: new Set(pinnedIds.filter((id) => !built.has(id))),
    hasCacheKeys: withCacheKeys.length > 0,
    serviceIds: new Set(specs.map(({ serviceId }) => serviceId)),
    owners: new Map([
      ...pinned.map(({ id, owner }) => [id, owner] as const),
      ...all.flatMap((spec) =>
        spec === undefined ? [] : [[getLocalDigest(spec) ?? '', ownerOfService(spec)] as const],
      ),
    ]),
  }
}

/** Returns the specs whose images a node may ask for: those of its tasks, and of the services that start there next. */
export function listRequestableSpecs(view: View, nodeId: string): readonly ServiceSpec[] {
  const own = view.tasks.by('node', nodeId).filter(mayRun)
  const arriving = view.volumeMoves
    .list()
    .filter((move) => !hasEnded(move) && move.to.nodeId === nodeId)
    .flatMap((move) => listStoppedTasks(view, move))
  const services = [...own, ...arriving].flatMap(({ serviceId }) => view.services.get(serviceId) ?? [])
  return [
    ...own.map(({ spec, serviceAnnotations }) => ({ Labels: serviceAnnotations.labels, TaskTemplate: spec })),
    ...services.flatMap(listLiveReleases).map(({ spec }) => spec),
  ]
}

/**
 * Returns the nodes to ask for a pinned image. A deployer's image comes only from a node that has run it for the same
 * stack, because other nodes may have pulled it with a login that the deployer lacks.
 */
export function listPossibleSources(
  view: View,
  { cacheKey, name, isConfined }: PinnedImage,
  target: Node,
): readonly Node[] {
  const users = new Set(
    view.tasks
      .unsorted()
      .filter(({ spec, status }) => spec.ContainerSpec?.Image === name && status.container !== undefined)
      .flatMap((task) => (pinnedImageOfTask(task)?.cacheKey === cacheKey ? (task.nodeId ?? []) : [])),
  )
  const rank = ({ id, role }: Node) => (users.has(id) ? 0 : role === 'manager' ? 1 : 2)
  return view.nodes
    .unsorted()
    .filter((node) => acceptsImageCalls(node) && (users.has(node.id) || !isConfined))
    .filter(({ description }) => hasPlatform(target, [description?.Platform ?? {}]))
    .toSorted((a, b) => rank(a) - rank(b))
    .slice(0, maxSources)
}

/** Returns the managers whose engines have an image that was never stored. No worker is trusted with the only copy. */
export function listBuilders(view: View, image: LocalImage | undefined): readonly Node[] {
  if (image === undefined || image.manifest !== undefined) return []
  return image.cachedOn.flatMap((id) => view.nodes.get(id) ?? []).filter(({ role }) => role === 'manager')
}

/** Whether a node may have built images. An uploaded image has no record until a service uses it. */
export function hasImages({ localImages, stacks }: View): boolean {
  return localImages.size > 0 || stacks.unsorted().some(({ images }) => images.length > 0)
}

/** Returns the images that a node may hold. A node that is short of room gives up those of older revisions. */
export function listAllowedImages(view: View, use: ImageUse, { diskPressure }: Node): ReadonlySet<string> {
  const freesSpace =
    diskPressure !== undefined && cleanAbovePercent(getCluster(view)?.spec.Labels) !== undefined
  return freesSpace ? use.recent : use.digests
}

/**
 * Returns which images to copy to which nodes, in the order in which each node should get them. A node whose task is
 * waiting for an image is included even if the store says that its engine has it, because a prune may have removed it.
 * @param failuresOf returns how many attempts of a transfer failed in a row. A new storage node is another node if
 * possible.
 * @param slow the IDs of nodes that are taking long to store an image.
 */
export function planTransfers(
  view: View,
  use: ImageUse,
  failuresOf: (transfer: DesiredTransfer) => number,
  slow: ReadonlySet<string>,
  tryKey = noBoundary,
): readonly DesiredTransfer[] {
  const nodes = view.nodes.unsorted().filter(acceptsImageCalls)
  const reachable = new Set(nodes.map(({ id }) => id))
  const services = [...use.serviceIds].flatMap((id) => view.services.get(id) ?? [])
  const forTasks = services
    .flatMap(({ id }) => view.tasks.by('service', id))
    .flatMap((task): DesiredTransfer[] => {
      const image = tryKey(task.id, () => findAwaitedDigest(task))
      const { nodeId } = task
      return image === undefined || nodeId === undefined ? [] : [{ image, nodeId, into: 'engine' }]
    })
  const forUpdates = services
    .flatMap((service) => tryKey(service.id, () => findAwaitedImage(view, service)) ?? [])
    .flatMap(({ image, nodes: lacking }) =>
      Array.from(lacking.keys(), (nodeId): DesiredTransfer => ({ image: image.id, nodeId, into: 'engine' })),
    )
  const requested = view.localImages
    .unsorted()
    .flatMap(({ id, requestedBy = [] }) =>
      requestedBy.map((nodeId): DesiredTransfer => ({ image: id, nodeId, into: 'engine' })),
    )
  const urgent = [...forTasks, ...forUpdates, ...requested].filter(({ nodeId }) => reachable.has(nodeId))
  const planSpareTransfers = (digest: string): DesiredTransfer[] => {
    if (use.mirrored.has(digest)) return []
    const image = view.localImages.get(digest)
    // A node that is reconnecting still counts as a storage node.
    const storageNodes = listStorageNodes(view, image).filter(({ status }) => status.state !== 'down')
    // A drained node may be about to leave, so its copy counts only if no other node can take one.
    const staying = storageNodes.filter((node) => !isDrained(node))
    if (image === undefined || staying.length >= minStorageNodes || !storageNodes.some(acceptsImageCalls))
      return []
    if (image.wasPruned === true && !use.recent.has(digest)) return []
    const candidates = nodes.filter(
      (node) =>
        (storageNodes.length < minStorageNodes || !isDrained(node)) &&
        listAllowedImages(view, use, node).has(digest),
    )
    const transferTo = (nodeId: string) => ({ image: digest, nodeId, into: 'store' }) as const
    const chosen = chooseStorageNode(view, image, candidates, slow, (nodeId) =>
      failuresOf(transferTo(nodeId)),
    )
    return chosen === undefined ? [] : [transferTo(chosen.id)]
  }
  const spare = [...use.digests].flatMap((digest) => tryKey(digest, () => planSpareTransfers(digest)) ?? [])
  // A new storage node that also runs the image fills its store and its engine in one transfer. Separate transfers are the
  // fallback.
  const isNeeded = (transfer: DesiredTransfer) =>
    urgent.some(({ image, nodeId }) => image === transfer.image && nodeId === transfer.nodeId)
  const both = spare.filter(isNeeded).map((transfer): DesiredTransfer => ({ ...transfer, into: 'both' }))
  return [...both, ...urgent, ...spare]
}

/** Returns the transfers that the leader needs, because it saves the built images with the swarm's state. */
export function planBackupTransfers(view: View, nodeId: string): readonly DesiredTransfer[] {
  if (view.nodes.get(nodeId)?.status.state !== 'ready') return []
  return listImagesToSave(view)
    .filter(
      (image) => !image.storedOn.includes(nodeId) && listStorageNodes(view, image).some(acceptsImageCalls),
    )
    .map(({ id }) => ({ image: id, nodeId, into: 'store' }))
}

/**
 * Chooses a further storage node. Prefers, in this order: nodes without disk pressure, nodes that are not slow, nodes
 * with fewer failed transfers, nodes that are not drained, nodes that hold more images and so probably have most layers,
 * and managers.
 */
function chooseStorageNode(
  view: View,
  image: LocalImage,
  nodes: readonly Node[],
  slow: ReadonlySet<string>,
  failuresOf: (nodeId: string) => number,
): Node | undefined {
  const others = nodes.filter(({ id }) => !image.storedOn.includes(id))
  if (others.length === 0) return undefined
  const held = new Map<string, number>()
  for (const id of view.localImages.unsorted().flatMap(({ storedOn: storageNodes }) => storageNodes))
    held.set(id, (held.get(id) ?? 0) + 1)
  const costs: readonly ((node: Node) => number)[] = [
    ({ diskPressure }) => Number(diskPressure !== undefined),
    ({ id }) => Number(slow.has(id)),
    ({ id }) => failuresOf(id),
    (node) => Number(isDrained(node)),
    ({ id }) => -(held.get(id) ?? 0),
    ({ role }) => Number(role !== 'manager'),
  ]
  const compare = (a: Node, b: Node) => costs.map((cost) => cost(a) - cost(b)).find((by) => by !== 0)
  return others.sort((a, b) => compare(a, b) ?? (a.id < b.id ? -1 : 1))[0]
}
