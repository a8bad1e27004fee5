// A "kept" volume is an anonymous volume that Skep has given a name, so that it outlives its task. A "scratch" mount is
// one whose files are disposable, according to the label `skep.scratch`.
import { createHash } from 'node:crypto'
import { posix } from 'node:path'
import { isWithin, getMountTarget } from '../../model/volumes/local-volumes.js'
import { declaredKind, isDeclaredScratch, withDeclared } from '../../model/volumes/mount-kinds.js'
import { isJob } from '../../model/services/service-mode.js'
import { listShippedTargets } from '../../model/stacks/shipped-files.js'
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
  const mounts = getMounts(spec)
  const imageMounts = isJob(spec) ? [] : listImageMounts(spec, imageVolumes)
  const isKept = (mount: Mount) => isAnonymous(mount) && !isScratch(spec, getMountTarget(mount))
  const allMounts = [...mounts, ...imageMounts.filter(isKept)]
  const keptMounts = allMounts.filter(isKept)
  if (keptMounts.length === 0) return spec

  const Mounts = allMounts.map((mount) => (isKept(mount) ? toNamedVolume(mount, spec) : mount))
  const task = spec.TaskTemplate
  const newSpec = { ...spec, TaskTemplate: { ...task, ContainerSpec: { ...task?.ContainerSpec, Mounts } } }

  // With several replicas, anonymous volumes are unlikely to hold a database, so they default to scratch.
  const replicas = spec.Mode?.Replicated?.Replicas ?? 1
  const undeclared = keptMounts
    .map(getMountTarget)
    .filter((target) => declaredKind(spec, target) === undefined)
  return withDeclared(newSpec, 'scratch', replicas > 1 ? undeclared : [])
}

/** Returns an anonymous volume for each `VOLUME` of the image at whose path the spec mounts nothing. */
function listImageMounts(spec: ServiceSpec, imageVolumes: readonly string[]): readonly Mount[] {
  const mountTargets = getMounts(spec).map(({ Target = '' }) => Target)
  const usedTargets = [...mountTargets, ...listShippedTargets(spec.TaskTemplate?.ContainerSpec?.Labels)]
  const paths = new Set(imageVolumes.map((path) => posix.resolve('/', path)))

  const mounts: Mount[] = []
  for (const path of [...paths].sort()) {
    const isMounted = usedTargets.some((target) => isWithin(path, target) && isWithin(target, path))
    if (!isMounted) mounts.push({ Type: 'volume', Target: path })
  }
  return mounts
}

function toNamedVolume(mount: Mount, { Name = '', Labels }: ServiceSpec): Mount {
  const stack = Labels?.[stackLabel] ?? ''
  return {
    ...mount,
    Source: buildVolumeName(Name, mount.Target ?? ''),
    VolumeOptions: { ...mount.VolumeOptions, Labels: { [stackLabel]: stack } },
  }
}

/**
 * Whether the labels declare a mount as scratch. Passes on only the labels, because `isDeclaredScratch` also considers
 * whether the service is global.
 */
const isScratch = ({ Labels = {} }: ServiceSpec, target: string) => isDeclaredScratch({ Labels }, target)

/** Whether a `VOLUME` of the service's image may need a name. If not, the caller can skip inspecting the image. */
export function keepsVolumes(spec: ServiceSpec): boolean {
  return !isScratch(spec, '/') || spec.Labels?.['skep.data'] !== undefined
}

/** Returns the container paths of the anonymous volumes that `withKeptVolumes` has turned into named ones. */
export function listKeptTargets(spec: ServiceSpec): readonly string[] {
  const targets: string[] = []
  for (const { Source, Target = '' } of getMounts(spec)) {
    if (Source?.replace(renewal, '') === buildVolumeName(spec.Name ?? '', Target)) targets.push(Target)
  }
  return targets
}

/** The part of a name that `renewName` adds. */
const renewal = /-v[0-9a-f]{6}(?=\.\{\{)/

/** Returns another name for a kept volume, so that its replicas get new ones. @param cause decides the name. */
export function renewName(name: string, cause: string): string {
  const hash = createHash('sha256').update(`${name} ${cause}`).digest('hex').slice(0, 6)
  return name.replace(renewal, '').replace('.{{', `-v${hash}.{{`)
}

/** Changes the names of a service's kept volumes. @param rename gets a volume's path in the container, and its name. */
export function withKeptNames(
  spec: ServiceSpec,
  rename: (target: string, name: string) => string,
): ServiceSpec {
  const targets = listKeptTargets(spec)
  if (targets.length === 0) return spec
  const Mounts = getMounts(spec).map((mount) => {
    const { Source = '', Target = '' } = mount
    return targets.includes(Target) ? { ...mount, Source: rename(Target, Source) } : mount
  })
  const task = spec.TaskTemplate
  return { ...spec, TaskTemplate: { ...task, ContainerSpec: { ...task?.ContainerSpec, Mounts } } }
}

function isAnonymous({ Type, Source = '' }: Mount): boolean {
  return Type === 'volume' && Source === ''
}

/** Returns a name template, which gives each replica a volume of its own. */
function buildVolumeName(service: string, target: string): string {
  return `${buildHashedName(service, posix.basename(target), target)}.{{.Task.Slot}}`
}
