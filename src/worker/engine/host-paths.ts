import { lstat, readlink, realpath } from 'node:fs/promises'
import { isAbsolute, join, resolve } from 'node:path'
import type { EngineVolume } from '../../client/responses.js'
import { fileSystemOf, mountAliases, readMountInfo } from '../../env/mount-table.js'
import { isNamedAfter, type DeployerFiles } from '../../model/access.js'
import { wrongState } from '../../model/errors.js'
import { isBelow, isNetworkFileSystem, isPlainVolume, isWithin } from '../../model/local-volumes.js'
import type { EngineMount } from './types.js'

/** Finds out where the engine's mounts lead on this host. The engine follows any user's link as root. */

/** The kernel's own limit. */
const maxLinks = 40
/** Bounds the work that a deployer's links can cause. */
const maxSteps = 256

/** Merges concurrent calls for the same path. A dead file server blocks one of libuv's four threads for each call. */
function shared<T>(call: (path: string) => Promise<T>): (path: string) => Promise<T> {
  const pending = new Map<string, Promise<T>>()
  return (path) => {
    const result = pending.get(path) ?? call(path).finally(() => pending.delete(path))
    pending.set(path, result)
    return result
  }
}

const sharedLstat = shared((path) => lstat(path))
const sharedRealpath = shared((path) => realpath(path))

export interface FollowedPath {
  /** Has no links. */
  readonly path: string
  /** The links on the way. */
  readonly links: readonly string[]
  /** A deployer's folder that the way passes through. The path can then lead elsewhere at any time. */
  readonly exposedIn: string | undefined
}

/** Returns the folders of this host in which deployers may have put links. */
export function deployerFolders(files: DeployerFiles, volumes: readonly EngineVolume[]): readonly string[] {
  const own = volumes.flatMap((volume) => {
    if (files.volumes.includes(volume.Name))
      return boundPath(volume) ?? [volume.Mountpoint, ...layersOf(volume, 'upperdir')]
    // Without a grant, a deployer gets no volume that has options.
    return isPlainVolume(volume) && files.stacks.some((stack) => isNamedAfter(stack, volume.Name))
      ? volume.Mountpoint
      : []
  })
  return [...files.paths, ...own].filter(isAbsolute)
}

type VolumeSettings = Pick<EngineVolume, 'Driver' | 'Options'>

/** Returns the host path of a volume with the option `bind`. */
export function boundPath({ Driver, Options }: VolumeSettings): string | undefined {
  const { o: flags = '', device = '' } = Options ?? {}
  return Driver === 'local' && /(^|,)r?bind(,|$)/.test(flags) ? device : undefined
}

/** Returns the host paths in the options of an overlay volume whose names begin with `option`. */
function layersOf({ Driver, Options }: VolumeSettings, option = ''): readonly string[] {
  const { type, o: flags = '' } = Options ?? {}
  if (Driver !== 'local' || type !== 'overlay') return []
  return flags
    .split(',')
    .filter((flag) => flag.startsWith(option))
    .flatMap((flag) => flag.slice(flag.indexOf('=') + 1).split(':'))
    .filter(isAbsolute)
}

/** The engine ignores a mount's options if its volume exists. */
function volumeOf({ Source, VolumeOptions }: EngineMount, volumes: readonly EngineVolume[]): VolumeSettings {
  const { Name, Options = {} } = VolumeOptions?.DriverConfig ?? {}
  return volumes.find((one) => one.Name === Source) ?? { Driver: Name || 'local', Options }
}

/**
 * The engine resolves the layers of an overlay volume at each mount, so skepd cannot pin them.
 * @throws {SwarmError} FailedPrecondition if a deployer could swap a layer for a link.
 */
export async function checkLayers(
  mount: EngineMount,
  volumes: readonly EngineVolume[],
  folders: readonly string[],
): Promise<void> {
  for (const layer of layersOf(volumeOf(mount, volumes))) {
    const { exposedIn } = await followPath(layer, folders)
    if (exposedIn !== undefined)
      throw wrongState(
        `a deployer can replace ${layer}, a layer of the volume ${mount.Source}: use all of ${exposedIn}, or a folder outside it`,
      )
  }
}

/** Turns the mount of a volume with the option `bind` into a mount of its path. Returns other mounts unchanged. */
export function asBind(mount: EngineMount, volumes: readonly EngineVolume[]): EngineMount {
  const { Type, Target, ReadOnly, VolumeOptions: { Subpath = '' } = {} } = mount
  const volume = volumeOf(mount, volumes)
  const path = Type === 'volume' ? boundPath(volume) : undefined
  if (path === undefined) return mount
  const isReadOnly = ReadOnly === true || /(^|,)ro(,|$)/.test(volume.Options?.['o'] ?? '')
  return { Type: 'bind', Source: resolve('/', path, `.${join('/', Subpath)}`), Target, ReadOnly: isReadOnly }
}

/**
 * Resolves a host path, which need not exist.
 * @param folders from `deployerFolders`.
 * @throws {SwarmError} FailedPrecondition if a link in one of these folders leads out of it.
 */
export async function followPath(source: string, folders: readonly string[]): Promise<FollowedPath> {
  const names = resolve('/', source).split('/')
  const [steps, links]: [string[], string[]] = [[], []]
  let path = '/'
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const next = join(path, name)
    steps.push(next)
    const [file] = await Promise.allSettled([sharedLstat(next)])
    if (file.status === 'rejected' || !file.value.isSymbolicLink()) path = next
    else {
      if (links.push(next) > maxLinks) throw wrongState(`${source} leads through too many links`)
      const target = await readlink(next)
      if (isAbsolute(target)) path = '/'
      names.unshift(...target.split('/'))
      if (steps.length + names.length > maxSteps) throw wrongState(`${source} leads through too many folders`)
    }
  }
  const passed = (await realFolders(folders, steps)).filter((one) => steps.some((step) => isBelow(step, one)))
  for (const folder of passed) {
    const link = links.find((one) => isBelow(one, folder))
    if (link !== undefined && !isWithin(path, folder))
      throw wrongState(
        `${link} is a link that leads out of ${folder}, where a deployer may have put it: remove the link. If it is your own, use the path that it leads to`,
      )
  }
  return { path, links, exposedIn: passed[0] }
}

async function realFolders(folders: readonly string[], steps: readonly string[]): Promise<readonly string[]> {
  const mountInfo = await readMountInfo()
  const isRemote = (path: string) => isNetworkFileSystem(fileSystemOf(path, mountInfo))
  // A dead file server blocks every call, which must not delay paths on local disks.
  const asksServers = steps.some(isRemote)
  const all = await Promise.all(
    folders.map(async (given) => ({
      given,
      real: isRemote(given) && !asksServers ? given : await sharedRealpath(given).catch(() => given),
    })),
  )
  // A folder below another may be a planted link itself. Its target does not become a deployer's folder.
  const own = all.flatMap(({ given, real }) =>
    real !== given && all.some((outer) => isBelow(given, outer.given) && !isWithin(real, outer.real))
      ? []
      : real,
  )
  return [...own, ...mountAliases(own, mountInfo)]
}

/** Holds the mounts of `PinnedMounts`. It is outside the data root, so that `rm -r` of that deletes no user's files. */
export const pinFolder = '/run/skep-mounts'

/** Returns the path that the engine mounts in place of `source`. */
export const pinPath = (taskId: string, index: number, source: string): string =>
  join(pinFolder, taskId, String(index), resolve('/', source))

/** The inverse of `pinPath`. Returns other paths unchanged. */
export const unpinnedPath = (path: string): string => path.replace(new RegExp(`^${pinFolder}/\\w+/\\d+`), '')
