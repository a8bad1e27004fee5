import { posix } from 'node:path'
import { isWithin } from './local-volumes.js'

const temporaryDirectories = ['/tmp', '/var/tmp', '/run', '/dev/shm']
/** Desktops mount their disks here. */
const lastingDirectories = ['/run/media', '/run/desktop']

/** Whether a path is in a directory that many systems keep in memory, or clean regularly. */
export function isTemporaryPath(path: string): boolean {
  const isIn = (directory: string) => isWithin(posix.normalize(path), directory)
  return temporaryDirectories.some(isIn) && !lastingDirectories.some(isIn)
}
