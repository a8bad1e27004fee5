import { createHash } from 'node:crypto'
import { constants, existsSync } from 'node:fs'
import { access, lstat, mkdir, readdir, rename, rm, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { HostIds } from '../../engine/docker/facts.js'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { unpackFiles, withMountPoints } from '../../../model/shipped-files.js'
import type { FileMount } from '../container-config.js'
import { TaskError } from '../interface.js'
import type { PlannedFile } from '../secret-files.js'
import type { MountPoints } from './mount-points.js'
import { writeTree } from './write-tree.js'

/** The `f_type` value that statfs(2) reports for a tmpfs. */
const tmpfsMagic = 0x01021994

/**
 * Stores the secrets and configs of tasks as host files, which containers bind-mount read-only. The engine has no API
 * for such files outside its own swarm mode.
 *
 * The files are on a tmpfs if the host has one, in a directory that only this user can enter. The container sees each
 * file with the owner and mode from the service's spec.
 */
export class FileStore {
  readonly #env: Env
  readonly #dataRoot: string
  readonly #diskRoot: string
  readonly #candidates: readonly string[]
  #root: Promise<string> | undefined

  /**
   * @param dataRoot the daemon's data directory. It keeps the files of several daemons on one host apart, and holds
   * them if the host has no tmpfs.
   */
  constructor(env: Env, dataRoot: string, candidates: readonly string[] = ['/dev/shm', '/run']) {
    this.#env = env
    this.#dataRoot = dataRoot
    this.#diskRoot = join(dataRoot, 'task-files')
    this.#candidates = candidates
  }

  /**
   * Writes a task's files, replacing those from an earlier call.
   * @param root the host user and group that the container's root maps to.
   * @param mountPoints container paths to create in advance, because the engine cannot do so in a read-only folder.
   * @throws {TaskError} if the owner or mode cannot be set, for example when skepd is not root.
   */
  async write(
    taskId: string,
    files: readonly PlannedFile[],
    root: HostIds,
    mountPoints: MountPoints = { folders: [], files: [] },
  ): Promise<readonly FileMount[]> {
    const mounts: FileMount[] = []
    for (const [index, file] of files.entries()) {
      try {
        const entries = file.isArchive
          ? withMountPoints(await unpackFiles(file.data), file.target, mountPoints.folders, mountPoints.files)
          : [{ ...file, path: '.', kind: 'file' } as const]
        const hasPrograms =
          file.isArchive && entries.some(({ kind, mode }) => kind === 'file' && (mode & 0o111) !== 0)
        const folder = join(await (hasPrograms ? this.#openForPrograms() : this.#open()), taskId)
        await mkdir(folder, { recursive: true, mode: 0o700 })
        const source = join(folder, String(index))
        // Write and then rename, so that a container created at the same moment never sees a partial file.
        const temporary = `${source}.${this.#env.randomBytes(6).toString('hex')}`
        await writeTree(temporary, entries, root)
        // A rename cannot replace a folder.
        if (entries[0]?.kind === 'folder') await rm(source, { recursive: true, force: true })
        await rename(temporary, source)
        mounts.push({ source, target: file.target })
      } catch (error) {
        throw new TaskError(
          `cannot write the file for ${file.kind} target ${file.target}: ${errorText(error)}`,
          { cause: error },
        )
      }
    }
    return mounts
  }

  async remove(taskId: string): Promise<void> {
    for (const root of await this.#roots()) await rm(join(root, taskId), { recursive: true, force: true })
  }

  /** Deletes the files of every task that is not in `taskIds`. An earlier run of the daemon left them behind. */
  async keepOnly(taskIds: ReadonlySet<string>): Promise<void> {
    for (const root of await this.#roots()) {
      for (const name of (await readdir(root)).sort()) {
        if (!taskIds.has(name)) await rm(join(root, name), { recursive: true, force: true })
      }
    }
  }

  async #roots(): Promise<ReadonlySet<string>> {
    return new Set([await this.#open(), ...(existsSync(this.#diskRoot) ? [this.#diskRoot] : [])])
  }

  /**
   * Returns a directory in which executable files can run. Normally this is the usual tmpfs directory, but hardened
   * hosts mount that with `noexec`, so it falls back to the disk there.
   */
  async #openForPrograms(): Promise<string> {
    const root = await this.#open()
    if (await allowsPrograms(root)) return root
    this.#env.log.warn(
      { path: this.#diskRoot },
      `${root} has noexec: shipped files with programs are written to disk`,
    )
    return privateFolder(this.#diskRoot)
  }

  #open(): Promise<string> {
    this.#root ??= this.#choose().catch((error: unknown) => {
      this.#root = undefined
      throw error
    })
    return this.#root
  }

  async #choose(): Promise<string> {
    const name = `skep-${createHash('sha256').update(this.#dataRoot).digest('hex').slice(0, 16)}`
    for (const candidate of this.#candidates) {
      try {
        if ((await statfs(candidate)).type !== tmpfsMagic) continue
        return await privateFolder(join(candidate, name))
      } catch (error) {
        this.#env.log.warn({ err: errorText(error) }, `cannot keep secrets of tasks in ${candidate}`)
      }
    }
    const root = this.#diskRoot
    this.#env.log.warn({ path: root }, 'no tmpfs for secrets: tasks’ secrets and configs are written to disk')
    return privateFolder(root)
  }
}

/**
 * Creates a folder that only this user can enter, or reuses the one from an earlier run.
 * @throws {Error} if another user created something at this path, which anyone can do in `/dev/shm`.
 */
async function privateFolder(path: string): Promise<string> {
  try {
    await mkdir(path, { mode: 0o700 })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  }
  const found = await lstat(path)
  if (found.isDirectory() && found.uid === process.getuid?.() && (found.mode & 0o777) === 0o700) return path
  throw new Error(`${path} belongs to another user, or others can enter it: remove it`)
}

async function allowsPrograms(folder: string): Promise<boolean> {
  const probe = join(folder, '.program')
  await writeFile(probe, '', { mode: 0o700 })
  return access(probe, constants.X_OK).then(
    () => true,
    () => false,
  )
}
