import { lstatSync, readdirSync, type BigIntStats } from 'node:fs'
import { bytesOf } from './syscalls.js'

export interface Visit {
  readonly path: string
  readonly name: string
  readonly depth: number
  readonly stats: BigIntStats
}

/** Visits a tree depth first, sorted by name. Does not follow symbolic links, and skips files that vanish. */
export function* walk(path: string, name = 'root', depth = 0): Generator<Visit> {
  const stats = lstatSync(bytesOf(path), { bigint: true, throwIfNoEntry: depth === 0 })
  if (stats === undefined) return
  yield { path, name, depth, stats }
  if (!stats.isDirectory()) return
  for (const child of namesIn(path)) {
    yield* walk(`${path}/${child}`, child, depth + 1)
  }
}

function namesIn(directory: string): readonly string[] {
  try {
    return readdirSync(bytesOf(directory), 'latin1').toSorted()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

/** Returns a key that is the same for all hard links to a file, or undefined if the file has no other hard links. */
export function sharedInode(stats: BigIntStats): string | undefined {
  return stats.nlink > 1n && !stats.isDirectory() ? `${stats.dev}:${stats.ino}` : undefined
}

/** Returns the total size of a tree's regular files in bytes, without holes. Hard links count once. */
export function measure(root: string): number {
  const seen = new Set<string>()
  let total = 0
  for (const { stats } of walk(root)) {
    const inode = sharedInode(stats)
    if (!stats.isFile() || (inode !== undefined && seen.has(inode))) continue
    if (inode !== undefined) seen.add(inode)
    total += Math.min(Number(stats.size), Number(stats.blocks) * 512)
  }
  return total
}
