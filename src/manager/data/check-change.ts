import { wrongState } from '../../model/errors.js'
import {
  getDataId,
  isSameData,
  buildReplicaIdentity,
  getMountTarget,
} from '../../model/volumes/local-volumes.js'
import { isData, isDeclaredScratch } from '../../model/volumes/mount-kinds.js'
import {
  mountAt,
  mountName,
  protectedMounts,
  writableMounts,
  type ServiceData,
  type StoredData,
} from '../../model/volumes/service-data.js'
import type { Mount, ServiceSpec } from '../../model/spec/index.js'
import type { View } from '../../store/schema.js'
import { droppedMounts, servicesWithData } from './services.js'
import { errorWithRemedies, option } from '../../model/problems/remedies.js'

/** A change of a stack, or of one service. */
export interface DataChange {
  /** The services that have data before the change. */
  readonly before: readonly ServiceData[]
  /** The specs that the change asks for. */
  readonly after: readonly ServiceSpec[]
  /** Those of `after` that do not exist yet. */
  readonly created: readonly ServiceSpec[]
  /** Whether the change removes the services that `after` lacks. */
  readonly prune: boolean
  /** The names of the services that only an administrator can remove, if a deployer makes the change. */
  readonly offLimits?: readonly string[]
  /** The mounts whose data the user gives up, each from `mountName`. */
  readonly leaveData: readonly string[]
}

/** Describes a deployment that gives a stack these services. */
export function stackChange(
  view: View,
  stack: string,
  after: readonly ServiceSpec[],
): Pick<DataChange, 'before' | 'after' | 'created'> {
  const created = after.filter(({ Name = '' }) => view.services.countBy('name', Name.toLowerCase()) === 0)
  return { before: servicesWithData(view, stack), after, created }
}

/**
 * Refuses a change that drops a service's data, or that runs a service on the same data under an old and a new name.
 * @throws {SwarmError} FailedPrecondition, with each such mount and the remedies.
 */
export function checkDataIsKept(view: View, change: DataChange): void {
  for (const service of dataThatMatters(change)) mustNotRunTwice(service, change)
  const dropped = droppedData(change)
  if (dropped.length === 0) return
  const leave = option(
    'leaveData',
    dropped.map(({ name }) => name),
  )
  const returning = change.after.flatMap((spec) => returningMounts(view, spec))
  const remedies = dropped.every(({ name }) => returning.includes(name))
    ? 'That is the data which an earlier update has left behind. To return to it, without the files that were written since'
    : 'To keep using the data, mount it as before. To go on without it'
  throw errorWithRemedies(
    'FailedPrecondition',
  )`${dropped.map(({ text }) => text).join('. ')}. ${remedies}, add ${leave}, which deletes nothing`
}

/** Returns the `mountName` of each mount through which a spec gets back data that an update has dropped. */
export function returningMounts(view: View, spec: ServiceSpec): readonly string[] {
  return view.localVolumes.by('service', spec.Name).flatMap((copy) =>
    droppedMounts(view, copy).flatMap(({ serviceName, target, slot, subpath }) => {
      const mount = serviceName === spec.Name && mountAt(spec, target)
      const isBack =
        mount && isSameData(getDataId(mount, buildReplicaIdentity({ spec }, slot)), { ...copy, subpath })
      return isBack ? mountName(spec, target) : []
    }),
  )
}

/** Lists the mounts whose data a change takes from their services, each with its `mountName` and a sentence. */
export function droppedData(change: DataChange): readonly { readonly name: string; readonly text: string }[] {
  return dataThatMatters(change).flatMap((service) =>
    service.data.flatMap((data) => {
      const name = mountName(service.spec, data.target)
      const fate = change.leaveData.includes(name) ? undefined : describeSeparation(service, data, change)
      return fate === undefined
        ? []
        : { name, text: `${service.spec.Name} has data in ${describe(data)}, but ${fate}` }
    }),
  )
}

function dataThatMatters(change: DataChange): readonly ServiceData[] {
  return change.before.map((service) => ({
    ...service,
    data: service.data.filter((data) => matters(service, data, change)),
  }))
}

/** Whether a mount is data before or after a change. The change may also declare it scratch. */
function matters({ spec }: ServiceData, data: StoredData, { after }: DataChange): boolean {
  const next = after.find(({ Name }) => Name === spec.Name)
  if (next !== undefined && isDeclaredScratch(next, data.target)) return false
  return (
    data.nodes.length > 0 ||
    [spec, ...(next === undefined ? after : [next])].some((spec) => isData(spec, data))
  )
}

/** Says how a change separates a service from the data of one mount. Returns undefined if it does not. */
function describeSeparation(
  { spec, isRemoved }: ServiceData,
  data: StoredData,
  change: DataChange,
): string | undefined {
  const keepsIt = (other: ServiceSpec) => hasSameData(spec, data, other, mountAt(other, data.target))
  const instead = (other: ServiceSpec) => {
    const mount = mountAt(other, data.target)
    const part = mount?.VolumeOptions?.Subpath
    const source = `${part ? `the directory ${part} of ` : ''}${mount?.Source || 'something else'}`
    return `would ${mount === undefined ? 'no longer mount it' : `mount ${source}`} at ${data.target}`
  }
  const next = change.after.find(({ Name }) => Name === spec.Name)
  if (next !== undefined) return keepsIt(next) ? undefined : instead(next)
  if (change.created.some(keepsIt)) return undefined
  // A new service that stores data at the same path may be this service under a new name.
  const successor = change.created.find(
    (other) =>
      !change.before.some((known) => known.spec.Name === other.Name) &&
      protectedMounts(other).some((mount) => getMountTarget(mount) === data.target),
  )
  if (successor !== undefined) return `the new service ${successor.Name} ${instead(successor)}`
  const isStillMounted = change.after.some((other) =>
    writableMounts(other).some((mount) => hasSameData(spec, data, other, mount)),
  )
  return prunes(change, spec) && !isRemoved && !isStillMounted ? 'would be removed' : undefined
}

const isOffLimits = ({ offLimits = [] }: DataChange, { Name = '' }: ServiceSpec) => offLimits.includes(Name)
const prunes = (change: DataChange, spec: ServiceSpec) => change.prune && !isOffLimits(change, spec)

/** Refuses to rename a service while its old self keeps running, because both would write to the same files. */
function mustNotRunTwice({ spec, isRemoved, data }: ServiceData, change: DataChange): void {
  if (isRemoved || prunes(change, spec) || change.after.some(({ Name }) => Name === spec.Name)) return
  if (spec.Mode?.Replicated?.Replicas === 0) return
  for (const stored of data) {
    const duplicate = change.created.find((other) =>
      hasSameData(spec, stored, other, mountAt(other, stored.target)),
    )
    if (duplicate === undefined) continue
    const fact = `${spec.Name} is no longer in the stack, but would keep writing to ${describe(stored)} beside the new service ${duplicate.Name}`
    throw isOffLimits(change, spec)
      ? wrongState(`${fact}. Only an administrator can replace it: keep its name, or ask one to deploy this`)
      : errorWithRemedies(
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
  const old = mountAt(spec, data.target)
  if (old === undefined || mount === undefined) return false
  return (data.slots.length > 0 ? data.slots : [1]).every((slot) =>
    isSameData(
      getDataId(old, buildReplicaIdentity({ spec }, slot)),
      getDataId(mount, buildReplicaIdentity({ spec: other }, slot)),
    ),
  )
}

function describe({ type, source, nodes }: StoredData): string {
  const hostnames = [...new Set(nodes.map(({ hostname }) => hostname))].sort().join(', ')
  return `${type === 'bind' ? 'path' : 'volume'} ${source}${hostnames && ` on ${hostnames}`}`
}
