import type { DiskSpace } from '../env/io.js'
import { SwarmError } from './errors.js'
import { byteText } from './units.js'

/** A disk is short of bytes or inodes if less is free than both the share of its size and the fixed amount. */
interface Mark {
  readonly share: number
  readonly bytes: number
  readonly inodes: number
}

const pressureMark: Mark = { share: 0.05, bytes: 2 * 2 ** 30, inodes: 100_000 }

type Resource = 'bytes' | 'inodes'

const amountOf = (mark: Mark, resource: Resource, total: number): number =>
  Math.floor(Math.min(mark.share * total, mark[resource]))

/** Returns how many bytes Skep may still write without putting the disk under pressure. 0 if it is short of inodes. */
export function roomBytes({ freeBytes, totalBytes, freeInodes, totalInodes }: DiskSpace): number {
  if (freeInodes < amountOf(pressureMark, 'inodes', totalInodes)) return 0
  return Math.max(0, freeBytes - amountOf(pressureMark, 'bytes', totalBytes))
}

/** @throws {SwarmError} FailedPrecondition if writing `bytes` to `path` would put its disk under pressure. */
export function requireRoom(space: DiskSpace, bytes: number, path: string): void {
  const room = roomBytes(space)
  if (bytes <= room) return
  throw new SwarmError(
    'FailedPrecondition',
    `the disk of ${path} has room for ${byteText(room)}, but ${byteText(bytes)} are needed: run 'skep prune', or enlarge the disk`,
  )
}
