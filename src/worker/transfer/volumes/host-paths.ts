import { access, readFile } from 'node:fs/promises'
import { fileSystemOf } from '../../../env/mount-table.js'
import { isNetworkFileSystem } from '../../../model/local-volumes.js'

/** Returns those of `paths` that this host has. A path that skepd may not look at counts, because the engine may. */
export async function existingPaths(paths: readonly string[]): Promise<string[]> {
  const mountInfo = await readFile('/proc/self/mountinfo', 'utf8').catch(() => '')
  const exists = (path: string) =>
    access(path).then(
      () => true,
      (error: unknown) => !['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? ''),
    )
  const found = []
  // Never touch a network file system, because a dead server blocks the call forever.
  for (const path of paths)
    if (isNetworkFileSystem(fileSystemOf(path, mountInfo)) || (await exists(path))) found.push(path)
  return found
}
