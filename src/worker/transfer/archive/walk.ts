// Reads the files of a volume as root, while a hostile container may be changing them.
import { closeSync, constants, fstatSync, lstatSync, openSync, readdirSync, type BigIntStats } from 'node:fs'
import { tryOr } from '../../../env/expected-errors.js'
import type { DiskUse } from './limits.js'
import { O_PATH } from '../../../env/libc.js'
import { encodePath } from './syscalls.js'

const { O_DIRECTORY, O_NOFOLLOW, O_RDONLY } = constants

export const changedText = 'files changed during the copy: stop the program that writes to the volume'

export interface Visit {
  /**
   * A path through `/proc/self/fd`, valid until the next visit. A container can replace the file with a symbolic link,
   * so use the path only with calls that follow no links.
   */
  readonly path: string
  readonly name: string
  readonly depth: number
  readonly stats: BigIntStats
}

const getFdPath = (fd: number) => `/proc/self/fd/${fd}`

/**
 * Visits a tree depth first, sorted by name, and skips files that vanish. It reaches each file through the open
 * descriptor of its directory, so a container that swaps a directory for a symbolic link cannot lead it out of the tree.
 */
export function* walk(path: string, name = 'root', depth = 0): Generator<Visit> {
  const stats = lstatSync(encodePath(path), { bigint: true, throwIfNoEntry: depth === 0 })
  if (stats === undefined) return
  yield { path, name, depth, stats }
  const fd = stats.isDirectory() ? openDirectory(path) : undefined
  if (fd === undefined) return
  try {
    for (const child of readdirSync(getFdPath(fd), 'latin1').toSorted())
      yield* walk(`${getFdPath(fd)}/${child}`, child, depth + 1)
  } finally {
    closeSync(fd)
  }
}

/** Returns undefined if the path is no longer a directory. */
function openDirectory(path: string): number | undefined {
  const open = () => openSync(encodePath(path), O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
  return tryOr(undefined, open, 'ENOENT', 'ENOTDIR')
}

/**
 * Opens a regular file for reading.
 * @throws {Error} if anything else has replaced it, such as a FIFO or a device node for a disk of the host.
 */
export function openFile(path: string): number {
  const handle = openSync(encodePath(path), O_PATH | O_NOFOLLOW)
  try {
    if (!fstatSync(handle).isFile()) throw new Error(changedText)
    return openSync(getFdPath(handle), O_RDONLY)
  } finally {
    closeSync(handle)
  }
}

/** Returns a key that is the same for all hard links to a file, or undefined if the file has no other hard links. */
export function sharedInode(stats: BigIntStats): string | undefined {
  return stats.nlink > 1n && !stats.isDirectory() ? `${stats.dev}:${stats.ino}` : undefined
}

/** Counts a tree's inodes, and the bytes of its regular files without holes. Hard links count once. */
export function measure(root: string): DiskUse {
  const seen = new Set<string>()
  const total = { bytes: 0, inodes: 0 }
  for (const { stats } of walk(root)) {
    const inode = sharedInode(stats)
    if (inode !== undefined && seen.has(inode)) continue
    if (inode !== undefined) seen.add(inode)
    total.inodes++
    if (stats.isFile()) total.bytes += Math.min(Number(stats.size), Number(stats.blocks) * 512)
  }
  return total
}
