// Distinguishes the files that a container has written from those that the engine has copied out of the image.
import type { Stats } from 'node:fs'
import { lstat, opendir } from 'node:fs/promises'
import { join } from 'node:path'

/** Limits the search, because a container can create any number of files. A larger tree counts as written. */
const maxEntries = 20_000
/** The engine is assumed to copy the image's files into a new volume within this time. */
const fillMs = 10_000

/**
 * Whether a volume's directory has only the files that the engine copied from the image. Empty files and PID files are
 * ignored. It counts as written if the file system does not record birth times.
 */
export async function isUnwritten(root: string): Promise<boolean> {
  const { birthtimeMs: createdAtMs } = await lstat(root)
  // The engine's copy keeps the modification times, which are thus older than the volume.
  const isFromImage = ({ mtimeMs, birthtimeMs }: Stats) =>
    mtimeMs < createdAtMs && birthtimeMs < createdAtMs + fillMs
  const directories = [root]
  let entries = 0
  for (const directory of directories) {
    for await (const entry of await opendir(directory)) {
      if (++entries > maxEntries) return false
      const path = join(directory, entry.name)
      if (entry.isDirectory()) directories.push(path)
      if (!entry.isFile() || entry.name.endsWith('.pid')) continue
      const stats = await lstat(path)
      if (stats.size > 0 && !isFromImage(stats)) return false
    }
  }
  return true
}
