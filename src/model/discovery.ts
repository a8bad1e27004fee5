import { dockerSocket } from './docker-socket.js'
import { SwarmError } from './errors.js'
import { isWithin } from './local-volumes.js'
import type { Mount, ServiceSpec } from './spec/index.js'

/** The service label that limits a mounted Docker socket to the reads of proxies and monitors. See docs/discovery.md. */
export const apiLabel = 'skep.api'

type Labels = Readonly<Record<string, string>> | undefined

/** Any value counts, so that a value of a newer release never gives a task the full API. */
export const usesDiscovery = (serviceLabels: Labels): boolean => serviceLabels?.[apiLabel] !== undefined

/** The usual folders through which a container controls its host's engine or skepd. */
export const controlFolders: readonly string[] = [
  '/proc',
  '/var/lib/skep',
  ...['containerd', 'docker', 'podman'].flatMap((name) => [`/run/${name}`, `/var/run/${name}`]),
]

/** Explains why a task with the label must not have `what`. */
export const bypassText = (what: string): string =>
  `${what} would let the task bypass ${apiLabel}=discover: remove it, and reach the API only through a mount of ${dockerSocket}`

/**
 * Checks the label's value, and refuses a spec whose tasks could reach the full API anyway. The node checks again,
 * because only it knows its paths, links and volumes.
 * @throws {SwarmError} InvalidArgument.
 */
export function checkDiscovery({ Labels: labels = {}, TaskTemplate: task }: ServiceSpec): void {
  if (!usesDiscovery(labels)) return
  const value = labels[apiLabel]
  if (value !== 'discover')
    throw new SwarmError('InvalidArgument', `invalid label ${apiLabel}=${value}: want ${apiLabel}=discover`)
  const mounts = task?.ContainerSpec?.Mounts ?? []
  // The task could replace a path below a writable mount with a link, which its successor would follow.
  const writable = mounts.filter(({ ReadOnly }) => ReadOnly !== true).flatMap(hostPathOf)
  const [bypass] = [
    ...['skep.privileged=true', 'skep.pid=host']
      .filter((label) => Object.entries(labels).some((entry) => entry.join('=') === label))
      .map((label) => `the label ${label}`),
    ...mounts.flatMap(hostPathOf).flatMap((path) => {
      if (hasDotDot(path) || controlFolders.some((folder) => overlaps(path, folder)))
        return `the mount of ${path}`
      const parent = writable.find((folder) => isWithin(path, folder) && !isWithin(folder, path))
      return parent === undefined ? [] : `the mount of ${path} below the writable mount of ${parent}`
    }),
  ]
  if (bypass !== undefined) throw new SwarmError('InvalidArgument', bypassText(bypass))
}

/** Engines disagree on whether `..` goes up before or after a link is followed. */
export const hasDotDot = (path: string): boolean => path.split('/').includes('..')

const overlaps = (a: string, b: string) => isWithin(a, b) || isWithin(b, a)

/** The host path that a volume of the driver `local` mounts, if any. Engines run in `/`, so it may be relative. */
export function devicePathOf(options: Labels | null): readonly string[] {
  const device = options?.['device'] ?? ''
  return device === '' ? [] : [device.startsWith('/') ? device : `/${device}`]
}

function hostPathOf({ Type, Source = '', VolumeOptions }: Mount): readonly string[] {
  if ((Type || 'bind') === 'bind') return Source === '' ? [] : [Source]
  const { Name, Options } = VolumeOptions?.DriverConfig ?? {}
  return (Name || 'local') === 'local' ? devicePathOf(Options) : []
}
