import { existsSync, watch } from 'node:fs'
import { basename, dirname } from 'node:path'

/**
 * Calls `listener` when the missing file `path` may have been created.
 * @returns a function that cancels this; undefined if the file exists, or if the kernel cannot watch its folder.
 */
export function awaitFile(path: string, listener: () => void): (() => void) | undefined {
  if (existsSync(path)) return undefined
  try {
    const watcher = watch(dirname(path), (_event, name) => {
      if (name === basename(path)) listener()
    }).on('error', listener)
    if (!existsSync(path)) return () => watcher.close()
    watcher.close()
  } catch {
    // The folder is missing too, or the host has run out of inotify watches. The caller falls back to polling.
  }
  return undefined
}
