import { lstat, readlink, realpath } from 'node:fs/promises'
import { isAbsolute, join } from 'node:path'
import { fileSystemOf, readMountInfo } from '../../../env/mount-table.js'
import { wrongState } from '../../../model/errors.js'
import { isBelow, keepsLocalData } from '../../../model/local-volumes.js'
import type { VolumeUser } from './engine-volumes.js'

/** The kernel's own limit. */
const maxLinks = 40

export interface ResolvedPath {
  /** Has no links. */
  readonly path: string
  /** A container that writes to a folder above the path. It can swap the path for a link at any time. */
  readonly writer: string | undefined
}

/**
 * Resolves a host path, which need not exist. It follows only the links that no container can have made.
 * @throws {SwarmError} FailedPrecondition at any other link.
 */
export async function resolveHostPath(
  source: string,
  containers: readonly VolumeUser[],
): Promise<ResolvedPath> {
  const folders = await writableFolders(containers)
  const writerOf = (path: string) => folders.find(({ folder }) => isBelow(path, folder))?.writer
  const names = source.split('/')
  let [path, links] = ['/', 0]
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const next = join(path, name)
    const [file] = await Promise.allSettled([lstat(next)])
    if (file.status === 'rejected' || !file.value.isSymbolicLink()) path = next
    else {
      const writer = writerOf(next)
      if (writer !== undefined)
        throw wrongState(
          `${next} is a link that container ${writer} can change: remove the link, or use the path that it leads to`,
        )
      if (++links > maxLinks) throw wrongState(`${source} leads through too many links`)
      const target = await readlink(next)
      if (isAbsolute(target)) path = '/'
      names.unshift(...target.split('/'))
    }
  }
  return { path, writer: writerOf(path) }
}

/** A stopped task counts, because its successor may be about to start. A container that has `/` owns the host anyway. */
async function writableFolders(containers: readonly VolumeUser[]) {
  const mountInfo = await readMountInfo()
  const mounts = containers
    .filter(({ isRunning, taskId }) => isRunning || taskId !== undefined)
    .flatMap(({ name, writable }) => writable.map((folder) => ({ writer: name, folder })))
    .filter(({ folder }) => isAbsolute(folder) && folder !== '/')
  return Promise.all(
    mounts.map(async ({ writer, folder }) => {
      // A dead file server blocks every call.
      const isLocal = keepsLocalData(fileSystemOf(folder, mountInfo))
      return { writer, folder: isLocal ? await realpath(folder).catch(() => folder) : folder }
    }),
  )
}
