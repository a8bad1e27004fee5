import { chmod, mkdir, opendir, readdir, rename, rm, statfs } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { Readable } from 'node:stream'
import { systemFiles } from '../../../env/system-files.js'
import { reservedBytes } from '../archive/limits.js'
import { measureDirectories, packDirectory, unpackDirectory } from '../archive/process.js'

/** The contents of volumes. Each path is the mount point of a volume. */
export interface VolumeFiles {
  readonly measure: typeof measureDirectories
  readonly pack: typeof packDirectory
  isEmpty(path: string): Promise<boolean>
  /** How many bytes a copy may take. */
  room(path: string): Promise<number>
  /** Unpacks and verifies an archive in a staging volume, in place of any earlier attempt. */
  stage(archive: Readable, staging: string, signal: AbortSignal): Promise<void>
  stateOf(staging: string): Promise<'incomplete' | 'verified' | 'installed'>
  /** Moves the verified copy into an empty volume, in one atomic step. */
  install(staging: string, path: string): Promise<void>
  /** Moves all files of a volume into an empty one, in one atomic step. `install` must follow. */
  setAside(path: string, backup: string): Promise<void>
}

/** Names in a staging volume. The marker stays when the copy is installed. */
const copyName = 'copy'
const verifiedMarker = 'verified'

export const hostFiles: VolumeFiles = {
  measure: measureDirectories,
  pack: packDirectory,
  async isEmpty(path) {
    try {
      for await (const _entry of await opendir(path)) return false
      return true
    } catch (error) {
      // The directory is missing between `setAside` and `install`.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return true
      throw error
    }
  },
  async room(path) {
    const { bavail, bsize } = await statfs(path)
    return Math.max(0, bavail * bsize - reservedBytes)
  },
  async stage(archive, staging, signal) {
    // Local users must not reach directories that already have their final owner.
    await chmod(staging, 0o700)
    await rm(join(staging, verifiedMarker), { recursive: true, force: true })
    await unpackDirectory(archive, join(staging, copyName), signal)
    await mkdir(join(staging, verifiedMarker))
    await systemFiles.syncFolder(staging)
  },
  async stateOf(staging) {
    const names = await readdir(staging)
    if (!names.includes(verifiedMarker)) return 'incomplete'
    return names.includes(copyName) ? 'verified' : 'installed'
  },
  install: (staging, path) => renameDurably(join(staging, copyName), path),
  setAside: renameDurably,
}

/** The volumes of the simulated engine hold nothing, and their mount points must not be touched. */
export const simulatedFiles: VolumeFiles = {
  measure: (paths) => Promise.resolve(paths.map(() => 0)),
  pack: () => Readable.from([]),
  isEmpty: () => Promise.resolve(true),
  room: () => Promise.resolve(0),
  stage: () => Promise.resolve(),
  stateOf: () => Promise.resolve('verified'),
  install: () => Promise.resolve(),
  setAside: () => Promise.resolve(),
}

/** The kernel refuses to replace a directory that has files, so this cannot destroy data. */
async function renameDurably(from: string, to: string): Promise<void> {
  await rename(from, to)
  await systemFiles.syncFolder(dirname(to))
  await systemFiles.syncFolder(dirname(from))
}
