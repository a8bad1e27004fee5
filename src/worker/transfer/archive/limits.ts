// Constants and disk limits that skepd shares with its helper process for volume copies (archive-main.ts).
import { statfsSync } from 'node:fs'

export interface DiskUse {
  readonly bytes: number
  readonly inodes: number
}

/** A volume copy must leave this much free on the target, for skepd and the containers. */
const minFree: DiskUse = { bytes: 256 * 1024 * 1024, inodes: 10_000 }

/** Returns how much a copy may still use on the file system of `path`. */
export function readFreeSpace(path: string | Buffer): DiskUse {
  const { bavail, bsize, ffree, files } = statfsSync(path)
  return {
    bytes: Math.max(0, bavail * bsize - minFree.bytes),
    // A file system without a fixed number of inodes, like Btrfs, reports none.
    inodes: files === 0 ? Infinity : Math.max(0, ffree - minFree.inodes),
  }
}

/** Exit code of the archive process if a retry may help. Source: `EX_TEMPFAIL` in sysexits.h. */
export const temporaryFailure = 75
