import { wrongState } from '../../model/errors.js'
import { placementOf } from '../../model/placement.js'
import {
  leaveDataFlags,
  mountName,
  placeOf,
  writableMounts,
  type ServiceData,
  type StoredData,
} from '../../model/service-data.js'
import type { Mount, ServiceSpec } from '../../model/spec/index.js'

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
  /** The mounts whose data the user gives up, each from `mountName`. */
  readonly leaveData: readonly string[]
}

/**
 * Refuses a change after which a service runs without the data that it has written, or shares it with its former self.
 * @throws {SwarmError} FailedPrecondition, with each such mount and the ways out.
 */
export function checkDataIsKept(change: DataChange): void {
  const kept = change.before.filter(({ spec }) => placementOf(spec.Labels).sticky !== 'off')
  for (const service of kept) mustNotRunTwice(service, change)
  const dropped = kept.flatMap((service) =>
    service.data.flatMap((data) => {
      const name = mountName(service.spec, data.target)
      const fate = change.leaveData.includes(name) ? undefined : fateOf(service, data, change)
      return fate === undefined
        ? []
        : { name, text: `${service.spec.Name} has data in ${describe(data)}, but ${fate}` }
    }),
  )
  if (dropped.length === 0) return
  const flags = leaveDataFlags(dropped.map(({ name }) => name))
  throw wrongState(
    `${dropped.map(({ text }) => text).join('. ')}. To keep using the data, mount it as before. To go on without it, add ${flags}, which deletes nothing`,
  )
}

/** Says how a change separates a service from the data of one mount. Returns undefined if it does not. */
function fateOf({ spec, isRemoved }: ServiceData, data: StoredData, change: DataChange): string | undefined {
  const old = mountAt(spec, data.target)
  const keepsIt = (other: ServiceSpec) => isSameData(mountAt(other, data.target), old)
  const instead = (other: ServiceSpec) => {
    const mount = mountAt(other, data.target)
    const part = mount?.VolumeOptions?.Subpath
    const source = `${part ? `the folder ${part} of ` : ''}${mount?.Source || 'something else'}`
    return `would ${mount === undefined ? 'no longer mount it' : `mount ${source}`} at ${data.target}`
  }
  const next = change.after.find(({ Name }) => Name === spec.Name)
  if (next !== undefined) return keepsIt(next) ? undefined : instead(next)
  if (change.created.some(keepsIt)) return undefined
  // A new service that stores data at the same path may be this service under a new name.
  const heir = change.created.find(
    (other) =>
      !change.before.some((known) => known.spec.Name === other.Name) &&
      writableMounts(other).some((mount) => placeOf(mount).target === data.target),
  )
  if (heir !== undefined) return `the new service ${heir.Name} ${instead(heir)}`
  const isStillMounted = change.after.some((other) =>
    writableMounts(other).some((mount) => isSameData(mount, old)),
  )
  return change.prune && !isRemoved && !isStillMounted ? 'would be removed' : undefined
}

/** Refuses to rename a service while its old self keeps running, because both would write to the same files. */
function mustNotRunTwice({ spec, isRemoved, data }: ServiceData, change: DataChange): void {
  if (isRemoved || change.prune || change.after.some(({ Name }) => Name === spec.Name)) return
  if (spec.Mode?.Replicated?.Replicas === 0) return
  for (const stored of data) {
    const old = mountAt(spec, stored.target)
    const twin = change.created.find((other) => isSameData(mountAt(other, stored.target), old))
    if (twin === undefined) continue
    throw wrongState(
      `${spec.Name} is no longer in the stack, but would keep writing to ${describe(stored)} beside the new service ${twin.Name}. To replace it, add --prune. To run both, list both`,
    )
  }
}

function mountAt({ TaskTemplate: task }: ServiceSpec, target: string): Mount | undefined {
  return task?.ContainerSpec?.Mounts?.find((mount) => placeOf(mount).target === target)
}

function isSameData(a: Mount | undefined, b: Mount | undefined): boolean {
  if (a === undefined || b === undefined) return false
  const partOf = ({ VolumeOptions }: Mount) => VolumeOptions?.Subpath ?? ''
  return placeOf(a).source === placeOf(b).source && partOf(a) === partOf(b)
}

function describe({ type, source, nodes }: StoredData): string {
  const hostnames = [...new Set(nodes.map(({ hostname }) => hostname))].sort().join(', ')
  return `${type === 'bind' ? 'path' : 'volume'} ${source}${hostnames && ` on ${hostnames}`}`
}
