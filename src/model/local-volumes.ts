import { posix } from 'node:path'
import type { FormerContainer, LocalVolume, Service, Task } from './objects.js'
import type { Mount, TaskSpec } from './spec/index.js'
import { expandContainerSpec, taskTemplateContext, TemplateError } from './template.js'

/** A named volume, or the host path of a bind mount. */
export type VolumeName = Pick<LocalVolume, 'type' | 'source'>

/** A mount that may store data on the node's own disk. The node reports if it does, in `TaskStatus.localMounts`. */
export interface DataMount extends VolumeName {
  /** The mount's index in the spec's `Mounts`. */
  readonly index: number
}

/** Identifies a volume in the store's indexes, and names it in messages: `volume db_data`, `path /srv/db`. */
export function volumeKey({ type, source }: VolumeName): string {
  return `${type === 'bind' ? 'path' : 'volume'} ${source}`
}

/** Returns the name under which a task appears in `LocalVolume.users`: `db.1`, or just the service name for a job. */
export function userOf(task: Pick<Task, 'serviceAnnotations' | 'slot' | 'jobIteration'>): string {
  const { serviceAnnotations, slot, jobIteration } = task
  return jobIteration === undefined ? `${serviceAnnotations.name}.${slot}` : serviceAnnotations.name
}

/** Extracts the service name from an entry of `LocalVolume.users`: `db.1` → `db`. */
export function serviceOfUser(user: string): string {
  return user.replace(/\.\d+$/, '')
}

/** Extracts the slot from an entry of `LocalVolume.users`: `db.1` → 1. Undefined for a job. */
export function slotOfUser(user: string): number | undefined {
  const digits = /\.(\d+)$/.exec(user)?.[1]
  return digits === undefined ? undefined : Number(digits)
}

/** Whether a host path is `folder` or lies below it. */
export function isWithin(path: string, folder: string): boolean {
  const namesOf = (text: string) => text.split('/').filter((name) => name !== '' && name !== '.')
  const names = namesOf(path)
  return namesOf(folder).every((name, at) => name === names[at])
}

/** Whether both names are host paths, and the first lies below the second. */
export function isBelow(name: string, folder: string): boolean {
  return name.startsWith('/') && folder.startsWith('/') && name !== folder && isWithin(name, folder)
}

/** Whether the mount source is a template, so that it depends on the task or the node. */
export function isTemplate({ source }: VolumeName): boolean {
  return source.includes('{{')
}

/** Whether `skep deploy` has made up this name for an anonymous volume. The user knows only its path in the container. */
export function isKeptVolume(source: string): boolean {
  return /-[0-9a-f]{6}\.\{\{\.Task\.Slot\}\}$/.test(source)
}

/** Whether a node's copy of a volume is up to date. */
export function isCurrent({ oldSinceMs }: LocalVolume): boolean {
  return oldSinceMs === undefined
}

/** Parses what users type for `skep volume`: the path of a bind mount, or else the name of a volume. */
export function parseVolumeName(text: string): VolumeName {
  return text.startsWith('/')
    ? { type: 'bind', source: withoutEndSlash(text) }
    : { type: 'volume', source: text }
}

const withoutEndSlash = (path: string) => path.replace(/(?<=[^/])\/+$/, '')

const none: readonly never[] = []

/** The named local volumes and writable bind mounts of a spec. Templates are not expanded. */
export function declaredDataMounts(spec: TaskSpec | undefined): readonly DataMount[] {
  const mounts = spec?.ContainerSpec?.Mounts
  if (mounts === undefined) return none
  return mounts.flatMap((mount, index): readonly DataMount[] => {
    const { Type: type, Source: source = '' } = mount
    if (type === 'volume') return source !== '' && isLocalVolume(mount) ? [{ type, source, index }] : none
    if ((type || 'bind') !== 'bind' || mount.ReadOnly === true || systemPath.test(source)) return none
    return [{ type: 'bind', source: withoutEndSlash(source), index }]
  })
}

/**
 * Mounts the anonymous volumes of a container migrated from Docker by name, so that the new container keeps their data.
 * Existing mounts keep their positions in the list.
 */
export function withNamedVolumes(
  mounts: readonly Mount[],
  volumes: FormerContainer['volumes'],
): readonly Mount[] {
  const isAt = (target: string) => (mount: Mount) => posix.join(mount.Target ?? '', '.') === target
  const named = [...mounts]
  for (const { name, target } of volumes) {
    const at = named.findIndex(isAt(target))
    if (at === -1) named.push({ Type: 'volume', Source: name, Target: target })
    else if (named[at]?.Type === 'volume' && !named[at].Source) named[at] = { ...named[at], Source: name }
  }
  return named
}

/** Whether a task may keep data on its node. */
export function hasDataMounts({ spec }: Pick<Task, 'spec'>): boolean {
  return declaredDataMounts(spec).length > 0
}

/** Returns the `volumeKey` of each volume that all tasks of a service share, because its name is not a template. */
export function commonVolumeKeys(spec: Service['spec']): readonly string[] {
  return declaredDataMounts(spec.TaskTemplate)
    .filter((mount) => !isTemplate(mount))
    .map(volumeKey)
}

/** Paths that hold no data: sockets, kernel interfaces and the time zone. Compose files often mount them writable. */
const systemPath = /\.sock$|^\/(dev|proc|sys)(\/|$)|^\/etc\/(localtime|timezone)$/

function isLocalVolume({ VolumeOptions: options }: Mount): boolean {
  const { Name: driver, Options: driverOptions } = options?.DriverConfig ?? {}
  return (driver || 'local') === 'local' && keepsLocalData(driverOptions?.['type'] ?? '')
}

const networkFileSystem =
  /^(nfs4?|cifs|smb3|smbfs|ceph|ceph-fuse|glusterfs|lustre|beegfs|gpfs|afs|gfs2|ocfs2|davfs|sshfs|s3fs|gcsfuse|rclone|juicefs|seaweedfs|mfs|moosefs|lizardfs)$/
const memoryFileSystem = /^(tmpfs|ramfs|devtmpfs|devpts|proc|sysfs|cgroup2?|mqueue|hugetlbfs|nsfs)$/

/**
 * Whether a file system stores its files persistently, and on one node only. To be safe, unknown types count as local.
 * @param type as `mount` shows it: `ext4`, `nfs4`, `fuse.glusterfs`.
 */
export function keepsLocalData(type: string): boolean {
  return !isNetworkFileSystem(type) && !memoryFileSystem.test(type)
}

/** Whether a file system needs a server. @param type as for `keepsLocalData`. */
export function isNetworkFileSystem(type: string): boolean {
  return networkFileSystem.test(type.replace(/^fuse\./, ''))
}

const anyTaskId = '{{.Task.ID}}'
const anyNode = {
  id: '{{.Node.ID}}',
  hostname: '{{.Node.Hostname}}',
  platform: { Architecture: '{{.Node.Platform.Architecture}}', OS: '{{.Node.Platform.OS}}' },
}

/**
 * Returns a task's data mounts, with the service and slot placeholders expanded. Node placeholders stay, so that a
 * volume has the same name before and after scheduling. Omits volumes whose name contains the task ID, because no later
 * task can use them.
 */
export function dataMountsOf(
  task: Pick<Task, 'spec' | 'slot' | 'nodeId' | 'serviceId' | 'serviceAnnotations'>,
): readonly DataMount[] {
  const mounts = declaredDataMounts(task.spec)
  if (!mounts.some(isTemplate)) return mounts
  const context = taskTemplateContext({ ...task, id: anyTaskId }, anyNode)
  try {
    const { Mounts } = expandContainerSpec(
      { Mounts: mounts.map(({ source }) => ({ Source: source })) },
      context,
    )
    return mounts
      .map((mount, at) => ({ ...mount, source: Mounts?.[at]?.Source ?? '' }))
      .filter(({ source }) => source !== '' && !source.includes(anyTaskId))
  } catch (error) {
    // Ignore the mounts if a template is invalid. The node rejects the task later, and reports the error.
    if (error instanceof TemplateError) return none
    throw error
  }
}

/** Expands the node placeholders that `dataMountsOf` leaves in a name. */
export function volumeOn(
  { type, source }: VolumeName,
  { id, hostname, platform }: Parameters<typeof taskTemplateContext>[1],
): VolumeName {
  return {
    type,
    source: source
      .replaceAll(anyNode.id, id)
      .replaceAll(anyNode.hostname, hostname)
      .replaceAll(anyNode.platform.Architecture, platform.Architecture ?? '')
      .replaceAll(anyNode.platform.OS, platform.OS ?? ''),
  }
}

/** Whether a volume is a plain folder: the `local` driver, and no options except the UID/GID ones used with Podman. */
export function isPlainVolume({
  Driver,
  Options,
}: {
  readonly Driver: string
  readonly Options?: Readonly<Record<string, string>> | null
}): boolean {
  const isOwner = ([key, value]: [string, string]) =>
    key === 'UID' || key === 'GID' || (key === 'o' && /^([ug]id=\d+,?)+$/.test(value))
  return Driver === 'local' && Object.entries(Options ?? {}).every(isOwner)
}
