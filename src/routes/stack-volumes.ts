import { groupBy } from '../env/group-by.js'
import {
  commonVolumeKeys,
  declaredDataMounts,
  isCurrent,
  isKeptVolume,
  isTemplate,
  isWithin,
  volumeKey,
  type DataMount,
} from '../model/local-volumes.js'
import { placementOf } from '../model/placement.js'
import type { Mount, ServiceSpec } from '../model/spec/index.js'
import { hostnameOfCopy, isNonLocal } from '../manager/policy/stickiness.js'
import type { View } from '../store/store.js'

/**
 * Returns notes for a deployment plan that explain how the stack's local volumes constrain where its services run.
 * Leaves out those that already hold for the deployed services.
 */
export function volumeNotes(view: View, services: readonly ServiceSpec[]): readonly string[] {
  const deployed = services.flatMap(({ Name = '' }) => view.services.by('name', Name.toLowerCase()))
  const known = allNotes(
    view,
    deployed.map(({ spec }) => spec),
  )
  return allNotes(view, services).filter((note) => !known.includes(note))
}

function allNotes(view: View, services: readonly ServiceSpec[]): readonly string[] {
  const uses = services.flatMap((spec) =>
    declaredDataMounts(spec.TaskTemplate)
      .filter((mount) => !isNonLocal(view, volumeKey(mount)))
      .map((mount) => ({ spec, mount })),
  )
  const sticky = uses.filter(({ spec }) => (placementOf(spec.Labels).sticky ?? 'off') !== 'off')
  const single = sticky.filter(
    ({ spec, mount }) => placementOf(spec.Labels).volumeCopies === 'one' && !isTemplate(mount),
  )
  const overlapping = sticky.filter(
    ({ spec, mount }) =>
      spec.UpdateConfig?.Order === 'start-first' &&
      spec.TaskTemplate?.ContainerSpec?.Mounts?.[mount.index]?.ReadOnly !== true,
  )
  return [
    ...Array.from(
      groupBy(single, ({ mount }) => volumeKey(mount)),
      ([key, users]) => singleCopyNote(view, key, new Set(users.map(({ spec }) => spec.Name ?? ''))),
    ),
    ...sticky
      .filter((use) => !single.includes(use))
      .map(
        ({ spec, mount }) =>
          `${nameOf(spec, mount)}: each replica of ${spec.Name} stays on the node that has its files`,
      ),
    ...overlapping.map(
      ({ spec, mount }) =>
        `${nameOf(spec, mount)}: ${spec.Name} updates start-first, so its old and new task write to it at the same time`,
    ),
    ...single.flatMap(({ spec, mount }) =>
      mount.type === 'bind' ? looseMountNotes(spec, mount.source, services) : [],
    ),
  ]
}

function nameOf({ TaskTemplate: task }: ServiceSpec, mount: DataMount): string {
  const target = task?.ContainerSpec?.Mounts?.[mount.index]?.Target
  return isKeptVolume(mount.source) ? `the volume at ${target}` : volumeKey(mount)
}

/**
 * Warns about services that share a host directory but may run on different nodes. A shared directory keeps services
 * on the same node only if they mount exactly the same path read-write.
 */
function looseMountNotes(
  writer: ServiceSpec,
  path: string,
  services: readonly ServiceSpec[],
): readonly string[] {
  const keys = commonVolumeKeys(writer)
  const isApart = (spec: ServiceSpec) =>
    spec.Mode?.Global === undefined &&
    spec.Labels?.['skep.affinity'] === undefined &&
    !nodeConstraintsOf(spec).some((text) => nodeConstraintsOf(writer).includes(text)) &&
    !commonVolumeKeys(spec).some((key) => keys.includes(key))
  const seesFiles = ({ Type, Source = '', ReadOnly }: Mount) =>
    Type === 'bind' &&
    (isWithin(Source, path) || (ReadOnly === true && Source !== '/' && isWithin(path, Source)))
  return services
    .filter((spec) => isApart(spec) && spec.TaskTemplate?.ContainerSpec?.Mounts?.some(seesFiles) === true)
    .map(
      ({ Name }) =>
        `path ${path}: ${Name} may run on another node than ${writer.Name}, and then sees other files. Use a named volume, or constrain both to one node`,
    )
}

/** Returns the constraints that pin a service to one node, with spaces removed. */
function nodeConstraintsOf({ TaskTemplate: task }: ServiceSpec): readonly string[] {
  const constraints = (task?.Placement?.Constraints ?? []).map((text) => text.replaceAll(' ', ''))
  return constraints.filter((text) => /^node\.(id|hostname)==/.test(text))
}

function singleCopyNote(view: View, key: string, services: ReadonlySet<string>): string {
  const hostnames = view.localVolumes
    .by('volume', key)
    .filter((copy) => isCurrent(copy) && copy.isFound !== true)
    .map((copy) => hostnameOfCopy(view, copy))
    .sort()
  const names = [...services].join(', ')
  if (hostnames.length > 1)
    return `${key} already has separate files on ${hostnames.join(', ')}: each replica of ${names} stays with its own`
  return `${key} is one set of files: all tasks of ${names} stay on ${hostnames[0] ?? 'one node'}`
}
