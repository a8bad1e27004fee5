// Decides which images to copy to which nodes. Does no I/O. A "storage node" keeps an image in skepd's blob store for
// the whole swarm, while an engine's copy is only a cache. A "pinned" image is a registry's `NAME@DIGEST` that the
// swarm has copied after a failed pull. Its "cache key" is a hash of that name and its owner.

import { listStoppedTasks } from '../../../manager/data/moves.js'
import {
  acceptsImageCalls,
  findAwaitedDigest,
  findAwaitedImage,
  listImagesToSave,
  isDrainedNode,
  listStorageNodes,
} from '../../../manager/policy/local-images.js'
import { listRecentSpecs, listKnownSpecs } from '../../../manager/releases/revisions.js'
import { listDeployedSpecs } from '../../../manager/releases/deployed.js'
import { ownerOfService } from '../../../manager/transfer/fair-queue.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { cleanAbovePercent } from '../../../model/nodes/disk.js'
import { getLocalDigest, minStorageNodes } from '../../../model/images/local-images.js'
import type { LocalImage, Node, Service } from '../../../model/objects.js'
import { getPinnedImage, pinnedImageOfTask, type PinnedImage } from '../../../model/images/pinned-images.js'
import { hasPlatform } from '../../../model/placement/platform.js'
import { listLiveReleases } from '../../../model/services/releases.js'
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
  /**
   * The current images of jobs, stopped services and services without replicas. No failing task would reveal their
   * loss.
   */
  readonly idle: ReadonlySet<string>
  /**
   * The images that are kept only in case their registry is down. One storage node is enough, because other nodes have
   * pulled them.
   */
  readonly mirrored: ReadonlySet<string>
  /** Whether any record has cache keys. */
  readonly hasCacheKeys: boolean
  readonly serviceIds: ReadonlySet<string>
  /** The owner of each image, by digest. Owners take turns at transfers, so that one stack cannot starve the others. */
  readonly owners: ReadonlyMap<string, string>
}

export interface DesiredTransfer extends Pick<TransferRequest, 'image' | 'into'> {
  readonly nodeId: string
}

export function computeImageUse(view: View): ImageUse {
  const serviceSpecs = view.services
    .unsorted()
    .flatMap((service) => listKnownSpecs(view, service).map((spec) => ({ serviceId: service.id, spec })))
    .filter(({ spec }) => getLocalDigest(spec) !== undefined)
  const deployedSpecs = view.deployments.unsorted().flatMap((deployment) => listDeployedSpecs(deployment))
  const allSpecs = [...serviceSpecs.map(({ spec }) => spec), ...deployedSpecs]
  const built = new Set(listLocalDigests(allSpecs))

  const recent = listRecentSpecs(view)
  const withCacheKeys = view.localImages.unsorted().filter(({ cacheKeys }) => cacheKeys !== undefined)
  const owners = findPinnedImageOwners(recent, withCacheKeys)
  const pinned = [...owners.keys()]
  for (const spec of allSpecs) {
    if (spec !== undefined) owners.set(getLocalDigest(spec) ?? '', ownerOfService(spec))
  }

  const idleReleases = view.services.unsorted().filter(isIdle).flatMap(listLiveReleases)
  return {
    idle: new Set(listLocalDigests(idleReleases.map(({ spec }) => spec))),
    digests: new Set([...built, ...pinned]),
    recent: new Set([...listLocalDigests(recent), ...pinned]),
    mirrored: new Set(pinned.filter((digest) => !built.has(digest))),
    hasCacheKeys: withCacheKeys.length > 0,
    serviceIds: new Set(serviceSpecs.map(({ serviceId }) => serviceId)),
    owners,
  }
}

/** Whether a service may have no running task. */
function isIdle({ spec, isStopped }: Service): boolean {
  return isStopped || isJob(spec) || spec.Mode?.Replicated?.Replicas === 0
}

function listLocalDigests(specs: readonly (ServiceSpec | undefined)[]): string[] {
  return specs.map((spec) => getLocalDigest(spec)).filter((digest) => digest !== undefined)
}

/** Finds the `images` that are copies of the registry images in `specs`. Returns each one's owner, by digest. */
function findPinnedImageOwners(
  specs: ReturnType<typeof listRecentSpecs>,
  images: readonly LocalImage[],
): Map<string, string> {
  const owners = new Map<string, string>()
  if (images.length === 0) return owners
  for (const spec of specs) {
    const cacheKey = getPinnedImage(spec)?.cacheKey ?? ''
    for (const { id, cacheKeys } of images) {
      if (cacheKeys?.includes(cacheKey)) owners.set(id, ownerOfService(spec))
    }
  }
  return owners
}

/** Returns the specs whose images a node may ask for: those of its tasks, and of the services that start there next. */
export function listRequestableSpecs(view: View, nodeId: string): readonly ServiceSpec[] {
  const tasks = view.tasks.by('node', nodeId).filter(mayRun)
  const arriving = view.volumeMoves
    .list()
    .filter((move) => !hasEnded(move) && move.to.nodeId === nodeId)
    .flatMap((move) => listStoppedTasks(view, move))
  const services = [...tasks, ...arriving].flatMap(({ serviceId }) => view.services.get(serviceId) ?? [])
  return [
    ...tasks.map(({ spec, serviceAnnotations }) => ({
      Labels: serviceAnnotations.labels,
      TaskTemplate: spec,
    })),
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
  // The nodes that have created a container from the image.
  const users = new Set<string>()
  for (const task of view.tasks.unsorted()) {
    if (task.spec.ContainerSpec?.Image !== name || task.status.container === undefined) continue
    if (pinnedImageOfTask(task)?.cacheKey === cacheKey && task.nodeId !== undefined) users.add(task.nodeId)
  }
  const rank = ({ id, role }: Node) => {
    if (users.has(id)) return 0
    return role === 'manager' ? 1 : 2
  }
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

/** Returns the images that a node may hold. A node with disk pressure gives up those of older revisions. */
export function listAllowedImages(view: View, use: ImageUse, { diskPressure }: Node): ReadonlySet<string> {
  const freesSpace =
    diskPressure !== undefined && cleanAbovePercent(getCluster(view)?.spec.Labels) !== undefined
  return freesSpace ? use.recent : use.digests
}

/**
 * Returns which images to copy to which nodes, in the order in which each node should get them. A node whose task is
 * waiting for an image is included even if the store says that its engine has it, because a prune may have removed it.
 * @param countFailures returns how many attempts of a transfer failed in a row. A node with fewer failures is preferred
 * as a new storage node.
 * @param slow the IDs of nodes that are taking long to store an image.
 */
export function planTransfers(
  view: View,
  use: ImageUse,
  countFailures: (transfer: DesiredTransfer) => number,
  slow: ReadonlySet<string>,
  tryKey = noBoundary,
): readonly DesiredTransfer[] {
  const nodes = view.nodes.unsorted().filter(acceptsImageCalls)
  const reachable = new Set(nodes.map(({ id }) => id))
  const urgent = planEngineTransfers(view, use, tryKey).filter(({ nodeId }) => reachable.has(nodeId))

  /** Plans a copy to one more storage node, if the image has too few. */
  const planSpareTransfer = (digest: string): DesiredTransfer | undefined => {
    if (use.mirrored.has(digest)) return undefined
    const image = view.localImages.get(digest)
    if (image === undefined) return undefined
    // A node that is reconnecting still counts as a storage node.
    const storageNodes = listStorageNodes(view, image).filter(({ status }) => status.state !== 'down')
    // A drained node may be about to leave, so its copy counts only if no other node can take one.
    const staying = storageNodes.filter((node) => !isDrainedNode(node))
    if (staying.length >= minStorageNodes) return undefined
    const hasSource = storageNodes.some(acceptsImageCalls)
    if (!hasSource) return undefined
    if (image.wasPruned === true && !use.recent.has(digest)) return undefined

    const allowsDrained = storageNodes.length < minStorageNodes
    const candidates = nodes
      .filter((node) => allowsDrained || !isDrainedNode(node))
      .filter((node) => listAllowedImages(view, use, node).has(digest))
    const transferTo = (nodeId: string) => ({ image: digest, nodeId, into: 'store' }) as const
    const chosen = chooseStorageNode(view, image, candidates, slow, (nodeId) =>
      countFailures(transferTo(nodeId)),
    )
    return chosen === undefined ? undefined : transferTo(chosen.id)
  }
  const spare: DesiredTransfer[] = []
  for (const digest of use.digests) {
    const transfer = tryKey(digest, () => planSpareTransfer(digest))
    if (transfer !== undefined) spare.push(transfer)
  }

  // A new storage node that also runs the image fills its store and its engine in one transfer. Separate transfers are the
  // fallback.
  const isNeeded = (transfer: DesiredTransfer) =>
    urgent.some(({ image, nodeId }) => image === transfer.image && nodeId === transfer.nodeId)
  const both = spare.filter(isNeeded).map((transfer): DesiredTransfer => ({ ...transfer, into: 'both' }))
  return [...both, ...urgent, ...spare]
}

/** Returns the transfers into engines that a task, a rolling update or a node's own request is waiting for. */
function planEngineTransfers(view: View, use: ImageUse, tryKey: typeof noBoundary): DesiredTransfer[] {
  const transfers: DesiredTransfer[] = []
  const add = (image: string, nodeId: string) => transfers.push({ image, nodeId, into: 'engine' })
  const services = [...use.serviceIds]
    .map((id) => view.services.get(id))
    .filter((service) => service !== undefined)

  for (const service of services) {
    for (const task of view.tasks.by('service', service.id)) {
      const digest = tryKey(task.id, () => findAwaitedDigest(task))
      if (digest !== undefined && task.nodeId !== undefined) add(digest, task.nodeId)
    }
  }
  for (const service of services) {
    const awaited = tryKey(service.id, () => findAwaitedImage(view, service))
    if (awaited === undefined) continue
    for (const nodeId of awaited.nodes.keys()) add(awaited.image.id, nodeId)
  }
  for (const image of view.localImages.unsorted()) {
    for (const nodeId of image.requestedBy ?? []) add(image.id, nodeId)
  }
  return transfers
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
  countFailures: (nodeId: string) => number,
): Node | undefined {
  const others = nodes.filter(({ id }) => !image.storedOn.includes(id))
  if (others.length === 0) return undefined
  const imageCounts = new Map<string, number>()
  for (const { storedOn } of view.localImages.unsorted()) {
    for (const id of storedOn) imageCounts.set(id, (imageCounts.get(id) ?? 0) + 1)
  }
  const costs: readonly ((node: Node) => number)[] = [
    ({ diskPressure }) => Number(diskPressure !== undefined),
    ({ id }) => Number(slow.has(id)),
    ({ id }) => countFailures(id),
    (node) => Number(isDrainedNode(node)),
    ({ id }) => -(imageCounts.get(id) ?? 0),
    ({ role }) => Number(role !== 'manager'),
  ]
  const compare = (a: Node, b: Node) => {
    for (const cost of costs) {
      const difference = cost(a) - cost(b)
      if (difference !== 0) return difference
    }
    return a.id < b.id ? -1 : 1
  }
  return others.sort(compare)[0]
}
