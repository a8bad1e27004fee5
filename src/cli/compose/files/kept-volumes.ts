import { posix } from 'node:path'
import { isWithin } from '../../../model/local-volumes.js'
import { isJob } from '../../../model/service-mode.js'
import { shippedTargets } from '../../../model/shipped-files.js'
import type { Mount, ServiceSpec } from '../../../model/spec/index.js'
import { stackLabel } from '../../../model/stack.js'
import { nameFor } from './archives.js'
import { mountsOf } from './binds.js'

/**
 * Turns a service's anonymous volumes into named ones, so that a replica keeps its data when its task is replaced, as
 * it would in Compose.
 * @param imageVolumes the paths that the image declares with `VOLUME`. A job gets no volumes for them: it often runs a
 *   client from the image of a server, and an empty volume would tie it to a node.
 * @returns `spec` unchanged if it has no anonymous volumes.
 */
export function withKeptVolumes(spec: ServiceSpec, imageVolumes: readonly string[]): ServiceSpec {
  const { Name = '', Labels, TaskTemplate: task } = spec
  const mounts = mountsOf(spec)
  const taken = [...mounts.map(({ Target = '' }) => Target), ...shippedTargets(task?.ContainerSpec?.Labels)]
  const added = [...new Set((isJob(spec) ? [] : imageVolumes).map((path) => posix.resolve('/', path)))]
    .filter((path) => !taken.some((target) => isWithin(path, target) && isWithin(target, path)))
    .sort()
    .map((Target): Mount => ({ Type: 'volume', Target }))
  const all = [...mounts, ...added]
  if (!keepsVolumes(spec) || !all.some(isAnonymous)) return spec
  const named = (mount: Mount): Mount => ({
    ...mount,
    Source: sourceOf(Name, mount.Target ?? ''),
    VolumeOptions: { ...mount.VolumeOptions, Labels: { [stackLabel]: Labels?.[stackLabel] ?? '' } },
  })
  const Mounts = all.map((mount) => (isAnonymous(mount) ? named(mount) : mount))
  return { ...spec, TaskTemplate: { ...task, ContainerSpec: { ...task?.ContainerSpec, Mounts } } }
}

/** Whether the service's local volumes should be preserved. The label `skep.sticky=off` opts out. */
export function keepsVolumes({ Labels }: ServiceSpec): boolean {
  return Labels?.['skep.sticky'] !== 'off'
}

/** Returns the container paths of the anonymous volumes that `withKeptVolumes` has turned into named ones. */
export function keptTargets(spec: ServiceSpec): readonly string[] {
  return mountsOf(spec).flatMap(({ Source, Target = '' }) =>
    Source === sourceOf(spec.Name ?? '', Target) ? Target : [],
  )
}

function isAnonymous({ Type, Source = '' }: Mount): boolean {
  return Type === 'volume' && Source === ''
}

function sourceOf(service: string, target: string): string {
  return `${nameFor(service, posix.basename(target), target)}.{{.Task.Slot}}`
}
