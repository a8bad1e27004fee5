import { existsSync, watch } from 'node:fs'
import { basename, dirname } from 'node:path'

/**
 * Watches for a file to appear, and calls `listener` whenever it may have been created.
 * @returns a function that stops watching, or undefined if the file already exists or its folder cannot be watched.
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
