import { chmodSync, mkdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { lockFile } from '../../../env/file-lock.js'

/**
 * Takes the lock that lets only one process change the host's network. Only root can take it, or any other lock that
 * the data path needs.
 * @param runFolder the host's `/run`.
 * @returns a function that releases the lock, or undefined if another process holds it.
 */
export function lockHostNetwork(runFolder: string): (() => void) | undefined {
  // `ip netns add` waits for a lock on this folder, which any user who can open the folder could hold.
  const namespaces = join(runFolder, 'netns')
  mkdirSync(namespaces, { recursive: true, mode: 0o700 })
  chmodSync(namespaces, 0o700)
  const folder = join(runFolder, 'skep')
  mkdirSync(folder, { recursive: true, mode: 0o711 })
  // Daemons in different network namespaces can share `/run`, and each has a network of its own.
  return lockFile(join(folder, `network-${statSync('/proc/thread-self/ns/net').ino}.lock`))
}
