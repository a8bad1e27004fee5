import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { lchown, mkdir, open, readdir, readlink, rmdir, unlink, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { volumesShape, type ContainerInspect } from '../../../client/responses.js'
import { abortable } from '../../../env/abortable.js'
import { O_PATH } from '../../../env/libc.js'
import { isMountPoint, readMountInfo } from '../../../env/mount-table.js'
import { errorText } from '../../../model/errors.js'
import type { EngineApi } from '../../engine/api.js'
import {
  asBind,
  checkLayers,
  deployerFolders,
  followPath,
  pinFolder,
  pinPath,
} from '../../engine/host-paths.js'
import type { HostIds } from '../../engine/interface.js'
import type { EngineMount } from '../../engine/types.js'
import { TaskError, type Dependencies } from '../interface.js'

const run = promisify(execFile)

/**
 * Pins those mounts of a task whose paths pass through a deployer's folder. The deployer could swap such a path for a link
 * between a check and the engine's mount, or before a `docker restart`. So skepd opens the file, checks where it is, and
 * mounts that open file at a path of its own, which the engine gets.
 */
export class PinnedMounts {
  readonly #api: EngineApi
  readonly #taskId: string
  readonly #files: Dependencies['deployerFiles']

  constructor(api: EngineApi, taskId: string, files: Dependencies['deployerFiles']) {
    this.#api = api
    this.#taskId = taskId
    this.#files = files
  }

  /**
   * Pins what the paths lead to now, and returns the mounts for the engine.
   * @throws as `followPath`, or if a path is missing or changes meanwhile.
   */
  async pin(mounts: readonly EngineMount[], signal: AbortSignal): Promise<readonly EngineMount[]> {
    const exposed = await abortable(signal, this.#exposed(mounts))
    if (exposed.length === 0) return mounts
    await unpin(this.#taskId)
    await mountTmpfs(this.#taskId, exposed).catch((cause: unknown) => {
      throw new TaskError(
        `${exposed[0]?.path} lies in a deployer's folder, so skepd must mount it itself. Run skepd as root, or mount that whole folder: ${errorText(cause)}`,
        { cause },
      )
    })
    const pinned = [...mounts]
    for (const { index, bind, path } of exposed) {
      const { CreateMountpoint, ...BindOptions } = bind.BindOptions ?? {}
      if (CreateMountpoint === true) await createFolder(path, this.#api.engine.containerRoot)
      const Source = pinPath(this.#taskId, index, bind.Source ?? '')
      await withExactFile(path, async (file, isFolder) => {
        await mkdir(isFolder ? Source : dirname(Source), { recursive: true })
        if (!isFolder) await writeFile(Source, '')
        await run('mount', ['--no-canonicalize', '--rbind', file, Source])
      })
      // If Docker cannot see the pin, it must not create an empty folder. Podman takes even empty options for non-recursive.
      pinned[index] = { ...bind, Source, ...(this.#api.engine.kind === 'docker' && { BindOptions }) }
    }
    return pinned
  }

  /** @throws if the container lacks a pin, because it is older than a grant. */
  async check({ Mounts }: ContainerInspect, signal: AbortSignal): Promise<void> {
    const mounts = (Mounts ?? []).map(({ Type = '', Name, Source }) => ({
      Type,
      Source: (Type === 'volume' ? Name : Source) ?? '',
      Target: '',
    }))
    const [first] = await abortable(signal, this.#exposed(mounts))
    if (first !== undefined)
      throw new TaskError(`a deployer can now replace ${first.bind.Source}, so only a new task may mount it`)
  }

  async #exposed(mounts: readonly EngineMount[]) {
    const files = mounts.length === 0 ? undefined : await this.#files?.()
    if (files === undefined) return []
    const volumes = (await this.#api.read(volumesShape, 'GET', '/volumes')).Volumes ?? []
    const folders = deployerFolders(files, volumes)
    const exposed = []
    for (const [index, mount] of mounts.entries()) {
      const bind = asBind(mount, volumes)
      if (bind.Type === 'volume') await checkLayers(mount, volumes, folders)
      if (bind.Type !== 'bind') continue
      const { path, exposedIn } = await followPath(bind.Source ?? '', folders)
      if (exposedIn !== undefined) exposed.push({ index, bind, path })
    }
    return exposed
  }
}

export const hasPins = ({ Mounts }: ContainerInspect): boolean =>
  (Mounts ?? []).some(({ Source }) => Source?.startsWith(`${pinFolder}/`))

/** Mounts a tmpfs for a task's pins. `unpin` then needs no recursive deletion, which could reach the user's files. */
async function mountTmpfs(taskId: string, pins: readonly { readonly index: number }[]): Promise<void> {
  const folder = join(pinFolder, taskId)
  await mkdir(folder, { recursive: true, mode: 0o700 })
  // Podman creates every missing source. If it cannot see the tmpfs, these files make it fail instead.
  for (const { index } of pins) await writeFile(join(folder, String(index)), '')
  await run('mount', ['-t', 'tmpfs', '-o', 'mode=700', 'skep', folder])
}

/** Removes a task's pins. A running container keeps its mounts. */
export async function unpin(taskId: string): Promise<void> {
  const folder = join(pinFolder, taskId)
  if (!existsSync(folder)) return
  if (isMountPoint(folder, await readMountInfo())) {
    // Otherwise the host would also lose the file systems that it has mounted below the original paths.
    await run('mount', ['--make-rprivate', folder])
    await run('umount', ['--lazy', folder])
  }
  for (const name of await readdir(folder)) await unlink(join(folder, name))
  await rmdir(folder)
}

/** Removes the pins of all other tasks. Their containers were removed while skepd was away. */
export async function keepPins(taskIds: ReadonlySet<string>): Promise<void> {
  if (process.getuid?.() !== 0 || !existsSync(pinFolder)) return
  for (const taskId of await readdir(pinFolder)) if (!taskIds.has(taskId)) await unpin(taskId)
}

/** Opens `path`, and gives `work` a name for it that no rename can redirect. @throws if a link leads there. */
export async function withExactFile(path: string, work: (file: string, isFolder: boolean) => Promise<void>) {
  const handle = await open(path, O_PATH).catch((cause: NodeJS.ErrnoException) => {
    throw cause.code === 'ENOENT'
      ? new TaskError(`bind source path does not exist: ${path}`, { cause })
      : cause
  })
  try {
    const file = `/proc/${await readlink('/proc/self')}/fd/${handle.fd}`
    if ((await readlink(file)) !== path) throw new TaskError(`${path} was replaced while skepd mounted it`)
    await work(file, (await handle.stat()).isDirectory())
  } finally {
    await handle.close()
  }
}

/** Creates a missing folder and its parents as the engine would, but follows no link. */
async function createFolder(path: string, owner: HostIds | undefined): Promise<void> {
  if (existsSync(path)) return
  await createFolder(dirname(path), owner)
  await withExactFile(dirname(path), async (parent) => {
    const folder = join(parent, basename(path))
    const isNew = (await mkdir(folder, { recursive: true, mode: 0o755 })) !== undefined
    if (isNew && owner !== undefined) await lchown(folder, owner.uid, owner.gid)
  })
}
