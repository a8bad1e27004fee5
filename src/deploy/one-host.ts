// Compose runs all services on one host, and some projects depend on that. This file finds such services, and pins them
// to one node with a `node.id` constraint.
import { listRequiredNodes } from '../model/placement/constraint.js'
import { isReadOnlyBind, buildReplicaIdentity } from '../model/volumes/local-volumes.js'
import { listCommonVolumeKeys, isDeclaredScratch } from '../model/volumes/mount-kinds.js'
import type { DataNode } from '../model/volumes/service-data.js'
import { getConstraints, getMounts } from '../compose/files/binds.js'
import type { DeployedService } from '../compose/files/facts.js'
import { listDataNodes } from '../compose/files/on-node.js'
import { usesDiscovery } from '../model/services/discovery.js'
import { isDockerSocket } from '../model/services/docker-socket.js'
import type { PinCause } from '../model/labels/pins.js'
import { isPinnedToHost, pinReason, withPin } from '../model/placement/pins.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { stackLabel } from '../model/stacks/stack.js'
import { listDeployedDataMounts, withLocalDataLabels } from '../compose/stack/local-data.js'
import type { ServiceNote } from '../compose/service-note.js'
import { findExplicitName, translatedLabels } from '../model/stacks/container-names.js'

/** The services with their new constraints, and the notes and warnings to show to the user. */
interface Placed {
  readonly services: readonly ServiceSpec[]
  readonly notes: readonly ServiceNote[]
  readonly warnings: readonly string[]
}

const buildNodeConstraint = (nodeId: string) => `node.id==${nodeId}`

/**
 * Pins services to one node if they assume that everything runs on one host, as in Compose. These are services that use
 * the host network, share a tmpfs volume or mount the Docker socket, and those that a proxy such as Traefik discovers
 * through that socket. Services with their own constraints, or with data on another node, are not pinned.
 * @param deployed the stack's current services. If they are already pinned, they keep their node.
 * @param nodeId the manager that receives the deployment.
 */
export function pinToOneHost(
  services: readonly ServiceSpec[],
  deployed: readonly DeployedService[],
  nodeId: string,
): Placed {
  const unconstrained = services.filter(
    (spec) => spec.Mode?.Replicated !== undefined && getConstraints(spec).length === 0,
  )
  const hostBound = unconstrained.filter((spec) => findPinCause(spec, unconstrained) !== undefined)
  const findDeployed = (specs: readonly ServiceSpec[]) =>
    deployed.filter(({ spec: { Name } }) => specs.some((spec) => spec.Name === Name))

  const deployedHostBound = findDeployed(hostBound)
  const pinned = deployedHostBound.filter(({ spec }) => isPinnedToHost(spec))
  // Prefer the data's current node, so that the other services follow it after a move or a restore.
  const [dataNode] = pinned.flatMap(({ data }) => listDataNodes(data))
  const [constrainedId] = deployedHostBound.flatMap(({ spec }) => listRequiredNodes(spec, ['node.id']))
  const earlierHostId = dataNode?.nodeId ?? constrainedId
  const hostId = earlierHostId ?? nodeId

  const elsewhere = deployed.filter(({ nodeId: id }) => id !== undefined && id !== hostId)
  const isMovable = (spec: ServiceSpec) => !needsDeployedData(spec, elsewhere, services)
  const movable = hostBound.filter(isMovable)

  // Services that already run unpinned, for example after `docker stack deploy`, work where they are. Pinning them now
  // could move them away from their data.
  const runsUnpinned = earlierHostId === undefined && pinned.length === 0 && findDeployed(movable).length > 0
  if (runsUnpinned) return { services, notes: [], warnings: [] }

  // A service that reads the Docker socket sees only the containers of its own node.
  const hasSocketReader = movable.some(readsSocket)
  const members = unconstrained.filter(
    (spec) => hostBound.includes(spec) || (hasSocketReader && mayBeFoundThroughSocket(spec)),
  )

  const pinnedSpecs = new Map<ServiceSpec, ServiceSpec>()
  const notes: ServiceNote[] = []
  const warnings: string[] = []
  for (const spec of members) {
    const cause = findPinCause(spec, unconstrained) ?? 'proxy'
    const reason = pinReason(cause)
    if (isMovable(spec)) {
      pinnedSpecs.set(spec, withPin(spec, cause, [buildNodeConstraint(hostId)]))
      const text = `stays on the manager that first deployed it, because ${reason}`
      notes.push({ serviceName: spec.Name ?? '', text })
    } else {
      warnings.push(
        `${spec.Name}: may need the manager, because ${reason}, but runs on the node that has its data. 'skep volume move' moves a volume`,
      )
    }
  }
  return { services: services.map((spec) => pinnedSpecs.get(spec) ?? spec), notes, warnings }
}

/** Whether another service may look for this one's containers, by their labels or their `container_name`. */
function mayBeFoundThroughSocket(spec: ServiceSpec): boolean {
  return isDiscoverable(spec) || findExplicitName(buildReplicaIdentity({ spec }, 1)) !== undefined
}

/** Returns why a service must run on the stack's shared node, or undefined if it has no such need of its own. */
function findPinCause(spec: ServiceSpec, services: readonly ServiceSpec[]): PinCause | undefined {
  const { Mode, TaskTemplate: task } = spec
  const inMemory = getMounts(spec).filter(
    ({ VolumeOptions }) => VolumeOptions?.DriverConfig?.Options?.['type'] === 'tmpfs',
  )
  const others = services.filter((other) => other !== spec).flatMap(getMounts)
  if (inMemory.some(({ Source }) => others.some((mount) => mount.Source === Source))) return 'memory-volume'
  if ((Mode?.Replicated?.Replicas ?? 1) > 1) return undefined
  if (readsSocket(spec)) return 'socket'
  return task?.Networks?.some(({ Target }) => Target === 'host') ? 'host-network' : undefined
}

/**
 * True if one of the `deployed` services holds data that this service needs, either because it is the same service or
 * because they share volumes. Pinning this service away from that data would keep its tasks from starting.
 */
function needsDeployedData(
  spec: ServiceSpec,
  deployed: readonly DeployedService[],
  services: readonly ServiceSpec[],
): boolean {
  const group = new Set([spec])
  // Collect all services that share volumes, directly or indirectly. The loop also visits entries added along the way.
  for (const member of group) {
    const keys = listCommonVolumeKeys(withLocalDataLabels(member))
    for (const other of services.filter(({ Mode }) => Mode?.Global === undefined))
      if (listCommonVolumeKeys(withLocalDataLabels(other)).some((key) => keys.includes(key))) group.add(other)
  }
  return deployed.some(({ spec: before }) =>
    [...group].some((member) => member.Name === before.Name && mayHaveData(member, before)),
  )
}

/**
 * Whether the service may have data. Checks the deployed mounts, because the new spec still lacks its image's volumes.
 */
function mayHaveData(spec: ServiceSpec, before: ServiceSpec): boolean {
  return listDeployedDataMounts(before).some(({ target }) => !isDeclaredScratch(spec, target))
}

/**
 * For pinned services with local data, removes the `node.id` constraint, and records instead that their data is on that
 * node. The scheduler keeps a service with its data. Unlike a constraint, this lets a restore move the service.
 * @param shared the paths on shared storage, such as NFS. They do not count as local data.
 */
export function convertPinsToDataNodes(
  services: readonly ServiceSpec[],
  shared: readonly string[],
): { readonly services: readonly ServiceSpec[]; readonly dataNodes: readonly DataNode[] } {
  const specs: ServiceSpec[] = []
  const dataNodes: DataNode[] = []
  for (const spec of services) {
    const { Name: serviceName = '', TaskTemplate: task } = spec
    const [nodeId] = isPinnedToHost(spec) ? listRequiredNodes(spec, ['node.id']) : []
    const mounts = listDeployedDataMounts(spec).filter(
      (mount) => !isReadOnlyBind(mount) && !shared.includes(mount.source),
    )
    if (nodeId === undefined || mounts.length === 0) {
      specs.push(spec)
      continue
    }

    const Constraints = getConstraints(spec).filter((text) => text !== buildNodeConstraint(nodeId))
    specs.push({ ...spec, TaskTemplate: { ...task, Placement: { ...task?.Placement, Constraints } } })
    for (const { target } of mounts) dataNodes.push({ serviceName, target, nodeId })
  }
  return { services: specs, dataNodes }
}

/** Whether the service mounts the engine's real Docker socket, which lists only the containers of one node. */
export function readsSocket({ Labels, TaskTemplate: task }: ServiceSpec): boolean {
  // With the `skep.api` label, the service gets Skep's read-only API in place of the real Docker socket. That API
  // returns the same data on every node, so the service can run anywhere.
  if (usesDiscovery(Labels)) return false
  return task?.ContainerSpec?.Mounts?.some(({ Source = '' }) => isDockerSocket(Source)) === true
}

/** The container labels that the user has not written. */
const generatedLabels = [stackLabel, ...translatedLabels]

/**
 * True if a reverse proxy may discover the service. Traefik and others read container labels, and nginx-proxy reads
 * `VIRTUAL_HOST`.
 */
export function isDiscoverable({ TaskTemplate: task }: ServiceSpec): boolean {
  const { Labels = {}, Env = [] } = task?.ContainerSpec ?? {}
  return (
    Object.keys(Labels).some((name) => !generatedLabels.includes(name)) ||
    Env.some((variable) => variable.startsWith('VIRTUAL_HOST='))
  )
}
