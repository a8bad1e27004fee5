import { posix } from 'node:path'
import { isWithin, getMountTarget } from '../../model/volumes/local-volumes.js'
import { declaredKind, isDeclaredScratch, withDeclared } from '../../model/volumes/mount-kinds.js'
import { isJob } from '../../model/services/service-mode.js'
import { shippedTargets } from '../../model/stacks/shipped-files.js'
import type { Mount, ServiceSpec } from '../../model/spec/index.js'
import { stackLabel } from '../../model/stacks/stack.js'
import { buildHashedName } from './archives.js'
import { getMounts } from './binds.js'

/**
 * Turns a service's anonymous volumes into named ones, so that a replica keeps its data when its task is replaced, as
 * it would in Compose.
 * @param imageVolumes the paths that the image declares with `VOLUME`. A job gets no volumes for them: it often runs a
 *   client from the image of a server, and an empty volume would tie it to a node.
 * @returns `spec` unchanged if it has no anonymous volumes.
 */
export function withKeptVolumes(spec: ServiceSpec, imageVolumes: readonly string[]): ServiceSpec {
  const { Name = '', Labels, TaskTemplate: task } = spec
  const mounts = getMounts(spec)
  const taken = [...mounts.map(({ Target = '' }) => Target), ...shippedTargets(task?.ContainerSpec?.Labels)]
  const added = [...new Set((isJob(spec) ? [] : imageVolumes).map((path) => posix.resolve('/', path)))]
    .filter((path) => !taken.some((target) => isWithin(path, target) && isWithin(target, path)))
    .sort()
    .map((Target): Mount => ({ Type: 'volume', Target }))
  const all = [...mounts, ...added]
  const isKept = (mount: Mount) => isAnonymous(mount) && !isScratch(spec, getMountTarget(mount))
  if (!all.some(isKept)) return spec
  const named = (mount: Mount): Mount => ({
    ...mount,
    Source: findVolumeSource(Name, mount.Target ?? ''),
    VolumeOptions: { ...mount.VolumeOptions, Labels: { [stackLabel]: Labels?.[stackLabel] ?? '' } },
  })
  const Mounts = [...mounts, ...added.filter(isKept)].map((mount) => (isKept(mount) ? named(mount) : mount))
  const kept = { ...spec, TaskTemplate: { ...task, ContainerSpec: { ...task?.ContainerSpec, Mounts } } }
  // With several replicas, anonymous volumes are unlikely to hold a database, so they default to scratch.
  const scratch = (spec.Mode?.Replicated?.Replicas ?? 1) > 1 ? all.filter(isKept).map(getMountTarget) : []
  return withDeclared(
    kept,
    'scratch',
    scratch.filter((target) => declaredKind(spec, target) === undefined),
  )
}

/** Whether the labels say that a mount is scratch. The mode of a global service does not count here. */
const isScratch = ({ Labels = {} }: ServiceSpec, target: string) => isDeclaredScratch({ Labels }, target)

/** Whether a `VOLUME` of the service's image may need a name. If not, nobody has to read the image. */
export function keepsVolumes(spec: ServiceSpec): boolean {
  return !isScratch(spec, '/') || spec.Labels?.['skep.data'] !== undefined
}

/** Returns the container paths of the anonymous volumes that `withKeptVolumes` has turned into named ones. */
export function keptTargets(spec: ServiceSpec): readonly string[] {
  return getMounts(spec).flatMap(({ Source, Target = '' }) =>
    Source === findVolumeSource(spec.Name ?? '', Target) ? Target : [],
  )
}

function isAnonymous({ Type, Source = '' }: Mount): boolean {
  return Type === 'volume' && Source === ''
}

function findVolumeSource(service: string, target: string): string {
  return `${buildHashedName(service, posix.basename(target), target)}.{{.Task.Slot}}`
}
