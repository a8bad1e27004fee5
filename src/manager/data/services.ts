import { isNamedAfter } from '../../model/access/access.js'
import {
  getDataId,
  isSameData,
  listSpecMounts,
  buildReplicaIdentity,
  parseServiceName,
  parseSlot,
  getMountTarget,
  overlaps,
  parseVolumeName,
} from '../../model/volumes/local-volumes.js'
import { isDeclaredScratch } from '../../model/volumes/mount-kinds.js'
import type { LocalVolume, RecordedMount, RemovedService, Service } from '../../model/objects.js'
import { isOneOff } from '../../model/services/one-off.js'
import { earlierReleases } from '../../model/services/releases.js'
import {
  mountAt,
  mountName,
  mountLocation,
  protectedMounts,
  type ServiceData,
  type StoredData,
} from '../../model/volumes/service-data.js'
import type { Mount, ServiceSpec, WithName } from '../../model/spec/index.js'
import { stackLabel, getStackName } from '../../model/stacks/stack.js'
import type { Tx, View } from '../../store/store.js'
import { hostnameOfCopy, serviceOfReplica, withoutMounts } from './copies.js'
import { listTaskDataMounts, hasStarted, mayMount, mountsCopy } from './mounts.js'

/** The store remembers this many removed services. It forgets the oldest first. */
export const maxRemovedServices = 1000

/**
 * Lists the services that have data, including removed ones.
 * @param stack limits the list to one stack.
 * @param sources adds the services of other stacks that mount one of these volumes, or overlap with one of these paths.
 */
export function servicesWithData(
  view: View,
  stack?: string,
  sources: readonly string[] = [],
): readonly ServiceData[] {
  const volumes = sources.map(parseVolumeName)
  const isAskedFor = (mount: Mount) => {
    const { source } = mountLocation(mount)
    return sources.includes(source) || volumes.some((volume) => overlaps(volume, parseVolumeName(source)))
  }
  const isWanted = ({ spec }: Service | RemovedService) =>
    stack === undefined ||
    getStackName({ spec }) === stack ||
    (sources.length > 0 && protectedMounts(spec).some(isAskedFor))
  const removed = view.removedServices.list().filter(({ id }) => view.services.countBy('name', id) === 0)
  const isOnlyStack = stack !== undefined && sources.length === 0
  const existing = isOnlyStack ? view.services.by('stack', stack) : view.services.list()
  return [
    ...existing.filter(isWanted).map((service) => ({
      spec: pickDataFields(service.spec),
      isRemoved: false,
      data: listStoredData(view, service),
    })),
    ...removed
      .filter(isWanted)
      .map((service) => ({ spec: service.spec, isRemoved: true, data: remainingData(view, service) })),
  ].filter(({ data }) => data.length > 0)
}

/** Returns the mounts in which an existing service has stored data. */
export function listStoredData(view: View, service: Service): readonly StoredData[] {
  const { id, spec } = service
  if (isOneOff(spec)) return []
  const local = listSpecMounts(spec).map(({ index }) => spec.TaskTemplate?.ContainerSpec?.Mounts?.[index])
  const isUsedWithoutRecord = ({ Source }: Mount) =>
    view.tasks.by('service', id).some((task) => {
      const at = task.spec.ContainerSpec?.Mounts?.findIndex((mount) => mount.Source === Source) ?? -1
      // If the task has a record that is gone, the user has run `skep volume forget`.
      const wasRecorded =
        task.data?.isRecorded === true &&
        task.status.data?.localMounts?.includes(at) !== false &&
        listTaskDataMounts(view, task).some(({ index }) => index === at)
      return at !== -1 && hasStarted(task) && !wasRecorded
    })
  return storedData(view, service, (mount) => !local.includes(mount) || isUsedWithoutRecord(mount))
}

/**
 * Whether an update has taken the data of a recorded mount away from its service. Docker's API cannot ask the user
 * first. Data that is still mounted elsewhere counts only if the service has got something else in its place.
 */
export function isDropped(view: View, copy: LocalVolume, recorded: RecordedMount): boolean {
  const service = serviceOfReplica(view, recorded.serviceName)
  if (service === undefined || recorded.isReadOnly || isDeclaredScratch(service.spec, recorded.target))
    return false
  if (copy.marker?.hasFiles === false || copy.users.length === 0) return false
  const replica = buildReplicaIdentity(service, recorded.slot)
  const hasIt = (mount: Mount) =>
    isSameData(getDataId(mount, replica), { ...copy, subpath: recorded.subpath })
  const there = mountAt(service.spec, recorded.target)
  if (there !== undefined) return !hasIt(there)
  const isOthers = copy.users.some(
    (other) => (serviceOfReplica(view, other) ?? service) !== service && mayMount(view, other, copy),
  )
  return !isOthers && !replica.spec.ContainerSpec?.Mounts?.some(hasIt)
}

export function droppedMounts(view: View, copy: LocalVolume): readonly RecordedMount[] {
  return copy.mountedBy.filter((mount) => isDropped(view, copy, mount))
}

/** Accepts that services go on without the data of these dropped mounts. A rollback finds it again. */
export function leaveMounts(tx: Tx, copy: LocalVolume, mounts: readonly RecordedMount[]): LocalVolume {
  const { users, mountedBy } = withoutMounts(copy, mounts)
  // A replica may still mount the volume at another path, or another directory of it.
  const staying = copy.users.filter((replica) => {
    const service = serviceOfReplica(tx, replica)
    return users.includes(replica) || service === undefined || mountsCopy(service, replica, copy)
  })
  return tx.update('localVolumes', copy.id, { users: staying, mountedBy })
}

/** Carries out `--leave-data`. @param names the mounts that the user gives up, each from `mountName`. */
export function leaveDroppedData(tx: Tx, names: readonly string[]): void {
  for (const copy of names.length === 0 ? [] : tx.localVolumes.list()) {
    const named = droppedMounts(tx, copy).filter((mount) =>
      names.includes(mountName({ Name: mount.serviceName }, mount.target)),
    )
    const mountedBy = copy.mountedBy.map((mount): RecordedMount =>
      named.includes(mount) ? { ...mount, isAbandoned: true } : mount,
    )
    if (named.length > 0) settleLeftMounts(tx, tx.update('localVolumes', copy.id, { mountedBy }))
  }
}

/** Ends `RecordedMount.isAbandoned` once the earlier releases are gone, or the good one is the spec again and keeps its data. */
export function settleLeftMounts(tx: Tx, copy: LocalVolume): void {
  const due = copy.mountedBy.filter(({ isAbandoned, serviceName }) => {
    const service = isAbandoned && serviceOfReplica(tx, serviceName)
    return service !== undefined && earlierReleases(service).length === 0
  })
  if (due.length === 0) return
  const rest = leaveMounts(
    tx,
    copy,
    due.filter((mount) => isDropped(tx, copy, mount)),
  )
  const unmarked = (marked: RecordedMount) => {
    const { isAbandoned: _, ...mount } = marked
    return mount
  }
  tx.update('localVolumes', copy.id, {
    mountedBy: rest.mountedBy.map((mount) => (due.includes(mount) ? unmarked(mount) : mount)),
  })
}

/** Remembers the image and the mounts of a stack's service that is about to be removed, if it has data. */
export function rememberService(tx: Tx, service: Service): void {
  const data = getStackName(service) === undefined ? [] : listStoredData(tx, service)
  const id = service.spec.Name.toLowerCase()
  if (tx.removedServices.get(id) !== undefined) tx.remove('removedServices', id)
  if (data.length === 0 && !disownsVolume(service)) return
  const newestFirst = tx.removedServices.list().toSorted((a, b) => b.version - a.version)
  for (const [at, other] of newestFirst.entries()) {
    if (at + 1 >= maxRemovedServices || (remainingData(tx, other).length === 0 && !disownsVolume(other)))
      tx.remove('removedServices', other.id)
  }
  const unrecordedTargets = data.flatMap(({ target, nodes }) => (nodes.length === 0 ? target : []))
  tx.create('removedServices', { id, spec: pickDataFields(service.spec), unrecordedTargets })
}

/** Whether the service mounts an external volume that is named like one of its stack's. A removal must not delete it. */
function disownsVolume({ spec }: Pick<Service, 'spec'>): boolean {
  const stack = getStackName({ spec })
  if (stack === undefined || isOneOff(spec)) return false
  const withData = protectedMounts(spec).map(getMountTarget)
  return (spec.TaskTemplate?.ContainerSpec?.Mounts ?? [])
    .filter((mount) => !withData.includes(getMountTarget(mount)))
    .some(
      ({ Source = '', VolumeOptions }) =>
        isNamedAfter(stack, Source) && VolumeOptions?.Labels?.[stackLabel] !== stack,
    )
}

function remainingData(view: View, { spec, unrecordedTargets }: RemovedService): readonly StoredData[] {
  return storedData(view, { spec }, (mount) => unrecordedTargets.includes(getMountTarget(mount)))
}

/** @param hasData decides for the mounts that `localVolumes` has no record of. */
function storedData(
  view: View,
  service: Pick<Service, 'spec'> & { readonly id?: string },
  hasData: (mount: Mount) => boolean,
): StoredData[] {
  const { Name } = service.spec
  const uses = view.localVolumes
    .by('service', Name)
    .flatMap((copy) =>
      copy.users.flatMap((replica) =>
        parseServiceName(replica) === Name ? { copy, slot: parseSlot(replica) ?? 0 } : [],
      ),
    )
  return protectedMounts(service.spec).flatMap((mount) => {
    const own = uses.filter(({ copy, slot }) => {
      const id = getDataId(mount, buildReplicaIdentity(service, slot))
      return isSameData(id, { ...copy, subpath: id.subpath })
    })
    const copies = [...new Set(own.map(({ copy }) => copy))]
    const nodes = copies.map((copy) => ({ nodeId: copy.nodeId, hostname: hostnameOfCopy(view, copy) }))
    const slots = [...new Set(own.map(({ slot }) => slot))]
    return nodes.length > 0 || hasData(mount) ? { ...mountLocation(mount), nodes, slots } : []
  })
}

/** Keeps only what decides which data a service uses, and with which program. The environment may hold passwords. */
function pickDataFields({
  Name,
  Labels = {},
  Mode = {},
  TaskTemplate: task,
}: WithName<ServiceSpec>): WithName<ServiceSpec> {
  const labels = Object.entries(Labels).filter(([name]) => name === stackLabel || name.startsWith('skep.'))
  const { Image = '', Mounts = [] } = task?.ContainerSpec ?? {}
  return {
    Name,
    Labels: Object.fromEntries(labels),
    Mode,
    TaskTemplate: { ContainerSpec: { Image, Mounts }, Placement: task?.Placement ?? {} },
  }
}
