// Protects users from losing data by accident. Refuses a deployment that would separate a service from its data, for
// example by renaming a volume, unless the user accepts that with `--leave-data`. Mounts that are declared as scratch
// (disposable) are not protected.
import { wrongState } from '../../model/errors.js'
import {
  getDataId,
  isSameData,
  buildReplicaIdentity,
  getMountTarget,
} from '../../model/volumes/local-volumes.js'
import { isData, isDeclaredScratch } from '../../model/volumes/mount-kinds.js'
import {
  findMountAt,
  mountName,
  listProtectedMounts,
  listWritableMounts,
  type ServiceData,
  type StoredData,
} from '../../model/volumes/service-data.js'
import type { Mount, ServiceSpec } from '../../model/spec/index.js'
import type { View } from '../../store/schema.js'
import { listDroppedMounts, listServicesWithData } from './services.js'
import { errorWithRemedies, option } from '../../model/problems/remedies.js'

/** A change of a stack, or of one service. */
export interface DataChange {
  /** The services that have data before the change. */
  readonly before: readonly ServiceData[]
  /** The specs that the change asks for. */
  readonly after: readonly ServiceSpec[]
  /** The specs in `after` whose services do not exist yet. */
  readonly created: readonly ServiceSpec[]
  /** Whether the change removes the services that `after` lacks. */
  readonly prune: boolean
  /**
   * If a deployer (a user restricted to certain stacks) makes the change: the names of the services that only an
   * administrator may remove.
   */
  readonly offLimits?: readonly string[]
  /** The mounts whose data the user gives up with `--leave-data`, in the format of `mountName`. */
  readonly leaveData: readonly string[]
}

/** Describes a deployment that gives a stack these services. */
export function stackChange(
  view: View,
  stack: string,
  after: readonly ServiceSpec[],
): Pick<DataChange, 'before' | 'after' | 'created'> {
  const created = after.filter(({ Name = '' }) => view.services.countBy('name', Name.toLowerCase()) === 0)
  return { before: listServicesWithData(view, stack), after, created }
}

/**
 * Refuses a change that drops a service's data, or that runs a service on the same data under an old and a new name.
 * @throws {SwarmError} FailedPrecondition, with each such mount and the remedies.
 */
export function checkDataIsKept(view: View, change: DataChange): void {
  for (const service of listProtectedData(change)) mustNotRunTwice(service, change)
  const dropped = listDroppedData(change)
  if (dropped.length === 0) return
  const leave = option(
    'leaveData',
    dropped.map(({ name }) => name),
  )
  const returning = change.after.flatMap((spec) => listReturningMounts(view, spec))
  const remedies = dropped.every(({ name }) => returning.includes(name))
    ? 'That is the data which an earlier update has left behind. To return to it, without the files that were written since'
    : 'To keep using the data, mount it as before. To go on without it'
  throw errorWithRemedies(
    'FailedPrecondition',
  )`${dropped.map(({ text }) => text).join('. ')}. ${remedies}, add ${leave}, which deletes nothing`
}

/** Returns the mounts with which a spec goes back to data that an earlier update left behind, by `mountName`. */
export function listReturningMounts(view: View, spec: ServiceSpec): readonly string[] {
  const names: string[] = []
  for (const copy of view.localVolumes.by('service', spec.Name)) {
    for (const { serviceName, target, slot, subpath } of listDroppedMounts(view, copy)) {
      if (serviceName !== spec.Name) continue
      const mount = findMountAt(spec, target)
      if (mount === undefined) continue
      const dataId = getDataId(mount, buildReplicaIdentity({ spec }, slot))
      if (isSameData(dataId, { ...copy, subpath })) names.push(mountName(spec, target))
    }
  }
  return names
}

/** A mount whose data a service would no longer use. */
interface DroppedData {
  /** The mount's `mountName`. */
  readonly name: string
  /** A sentence for the user, such as `db has data in volume pg on node-1, but would be removed`. */
  readonly text: string
}

/** Lists the mounts whose data a change drops, except those that the user has given up. */
export function listDroppedData(change: DataChange): readonly DroppedData[] {
  const dropped: DroppedData[] = []
  for (const service of listProtectedData(change)) {
    for (const data of service.data) {
      const name = mountName(service.spec, data.target)
      if (change.leaveData.includes(name)) continue
      const separation = describeSeparation(service, data, change)
      if (separation === undefined) continue
      dropped.push({
        name,
        text: `${service.spec.Name} has data in ${describeData(data)}, but ${separation}`,
      })
    }
  }
  return dropped
}

function listProtectedData(change: DataChange): readonly ServiceData[] {
  return change.before.map((service) => ({
    ...service,
    data: service.data.filter((data) => isProtected(service, data, change)),
  }))
}

/** Whether a mount counts as data, either before or after the change. False if the change declares it as scratch. */
function isProtected({ spec }: ServiceData, data: StoredData, { after }: DataChange): boolean {
  const next = after.find(({ Name }) => Name === spec.Name)
  if (next !== undefined && isDeclaredScratch(next, data.target)) return false
  if (data.nodes.length > 0 || isData(spec, data)) return true
  // If the change lacks the service, any other service may be its new name.
  const successors = next === undefined ? after : [next]
  return successors.some((successor) => isData(successor, data))
}

/** Says how a change separates a service from the data of one mount. Returns undefined if it does not. */
function describeSeparation(
  { spec, isRemoved }: ServiceData,
  data: StoredData,
  change: DataChange,
): string | undefined {
  const keepsIt = (other: ServiceSpec) => hasSameData(spec, data, other, findMountAt(other, data.target))
  const next = change.after.find(({ Name }) => Name === spec.Name)
  if (next !== undefined) return keepsIt(next) ? undefined : describeNewMount(next, data.target)
  if (change.created.some(keepsIt)) return undefined
  // A new service that stores data at the same path may be this service under a new name.
  const successor = change.created.find(
    (other) =>
      !change.before.some((known) => known.spec.Name === other.Name) &&
      listProtectedMounts(other).some((mount) => getMountTarget(mount) === data.target),
  )
  if (successor !== undefined)
    return `the new service ${successor.Name} ${describeNewMount(successor, data.target)}`
  const isStillMounted = change.after.some((other) =>
    listWritableMounts(other).some((mount) => hasSameData(spec, data, other, mount)),
  )
  return prunes(change, spec) && !isRemoved && !isStillMounted ? 'would be removed' : undefined
}

/** Says what a spec mounts at a path in place of the data, such as `would mount db_new at /data`. */
function describeNewMount(spec: ServiceSpec, target: string): string {
  const mount = findMountAt(spec, target)
  if (mount === undefined) return `would no longer mount it at ${target}`
  const source = mount.Source || 'something else'
  const subpath = mount.VolumeOptions?.Subpath
  if (subpath) return `would mount the directory ${subpath} of ${source} at ${target}`
  return `would mount ${source} at ${target}`
}

const isOffLimits = ({ offLimits = [] }: DataChange, { Name = '' }: ServiceSpec) => offLimits.includes(Name)
const prunes = (change: DataChange, spec: ServiceSpec) => change.prune && !isOffLimits(change, spec)

/** Refuses to rename a service if it also keeps running under its old name: both would write to the same files. */
function mustNotRunTwice({ spec, isRemoved, data }: ServiceData, change: DataChange): void {
  if (isRemoved || prunes(change, spec) || change.after.some(({ Name }) => Name === spec.Name)) return
  if (spec.Mode?.Replicated?.Replicas === 0) return
  for (const stored of data) {
    const duplicate = change.created.find((other) =>
      hasSameData(spec, stored, other, findMountAt(other, stored.target)),
    )
    if (duplicate === undefined) continue
    const fact = `${spec.Name} is no longer in the stack, but would keep writing to ${describeData(stored)} beside the new service ${duplicate.Name}`
    if (isOffLimits(change, spec))
      throw wrongState(
        `${fact}. Only an administrator can replace it: keep its name, or ask one to deploy this`,
      )
    throw errorWithRemedies(
      'FailedPrecondition',
    )`${fact}. To replace it, add ${option('prune')}. To run both, list both`
  }
}

/** Whether each replica of `other` would find in `mount` what the same replica of `spec` has written. */
function hasSameData(
  spec: ServiceSpec,
  data: StoredData,
  other: ServiceSpec,
  mount: Mount | undefined,
): boolean {
  const old = findMountAt(spec, data.target)
  if (old === undefined || mount === undefined) return false
  const slots = data.slots.length > 0 ? data.slots : [1]
  return slots.every((slot) =>
    isSameData(
      getDataId(old, buildReplicaIdentity({ spec }, slot)),
      getDataId(mount, buildReplicaIdentity({ spec: other }, slot)),
    ),
  )
}

function describeData({ type, source, nodes }: StoredData): string {
  const hostnames = [...new Set(nodes.map(({ hostname }) => hostname))].sort().join(', ')
  return `${type === 'bind' ? 'path' : 'volume'} ${source}${hostnames && ` on ${hostnames}`}`
}
