// skepd copies and replaces host directories as root, for volume moves and restores. A container that can write to a
// parent directory could plant a symbolic link there, and so redirect skepd to any path. This file detects that risk.
import { realpath } from 'node:fs/promises'
import { isAbsolute } from 'node:path'
import { findFileSystemType, readMountInfo } from '../../../env/mount-table.js'
import { wrongState } from '../../../model/errors.js'
import { isBelow, keepsLocalData } from '../../../model/volumes/local-volumes.js'
import { followPath } from '../../engine/host-paths.js'
import type { VolumeUser } from './engine-volumes.js'

export interface ResolvedPath {
  /** The resolved path, without symbolic links. */
  readonly path: string
  /** A container that writes to a directory above the path. It can swap the path for a link at any time. */
  readonly writer: string | undefined
}

/**
 * Resolves a host path, which need not exist. It follows only the links that no container can have made.
 * @throws {SwarmError} FailedPrecondition if a container can change one of the links, or if `followPath` fails.
 */
export async function resolveHostPath(
  source: string,
  containers: readonly VolumeUser[],
): Promise<ResolvedPath> {
  const directories = await writableDirectories(containers)
  const findWriter = (path: string) => directories.find(({ directory }) => isBelow(path, directory))?.writer
  const { path, links } = await followPath(source)
  const link = links.find(findWriter)
  if (link === undefined) return { path, writer: findWriter(path) }
  throw wrongState(
    `${link} is a link that container ${findWriter(link)} can change: remove the link, or use the path that it leads to`,
  )
}

/**
 * Lists the host directories that containers can write to. A stopped task counts, because its successor may be about to
 * start. A mount of `/` does not, because that container controls the host anyway.
 */
async function writableDirectories(containers: readonly VolumeUser[]) {
  const mountInfo = await readMountInfo()
  const mounts = containers
    .filter(({ isRunning, taskId }) => isRunning || taskId !== undefined)
    .flatMap(({ name, writable }) => writable.map((directory) => ({ writer: name, directory })))
    .filter(({ directory }) => isAbsolute(directory) && directory !== '/')
  return Promise.all(
    mounts.map(async ({ writer, directory }) => {
      // Check the file system's type first, because any call on a dead file server blocks.
      const isLocal = keepsLocalData(findFileSystemType(directory, mountInfo))
      return { writer, directory: isLocal ? await realpath(directory).catch(() => directory) : directory }
    }),
  )
}
