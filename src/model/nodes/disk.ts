// Disk pressure: when a node's disk counts as almost full or full, and how much Skep may still write to it.

import type { DiskSpace } from '../../env/io.js'
import { wrongState } from '../errors.js'
import { readLabel, type Labels } from '../labels/index.js'
import { formatBytes } from '../text/units.js'

/**
 * A threshold of free space: `fraction` of the disk's size, but at most the fixed number of bytes or inodes.
 */
interface Watermark {
  readonly fraction: number
  readonly bytes: number
  readonly inodes: number
}

const marks = {
  full: { fraction: 0.01, bytes: 32 * 2 ** 20, inodes: 200 },
  'almost full': { fraction: 0.05, bytes: 2 * 2 ** 30, inodes: 100_000 },
} as const satisfies Record<string, Watermark>

/** A node's report that one of its disks is low on space. It omits the free space, so that it rarely changes. */
export interface DiskPressure {
  readonly level: keyof typeof marks
  /** A directory on that disk. */
  readonly path: string
  readonly resource: 'bytes' | 'inodes'
  /** The size of the disk, in `resource`. */
  readonly total: number
}

/** The file system that holds a directory. */
export interface MeasuredDisk extends DiskSpace {
  readonly path: string
}

/** Disk pressure ends only when this multiple of its watermark is free, so that it does not flap. */
const hysteresisFactor = 2

const getThreshold = ({ level, resource, total }: Omit<DiskPressure, 'path'>): number =>
  Math.floor(Math.min(marks[level].fraction * total, marks[level][resource]))

/** Returns the worst pressure on any of the disks. \n@param before the previous result, for hysteresis. */
export function findWorstPressure(
  disks: readonly MeasuredDisk[],
  before?: DiskPressure,
): DiskPressure | undefined {
  for (const level of ['full', 'almost full'] as const) {
    const wasBelow = before?.level === level || before?.level === 'full'
    const factor = wasBelow ? hysteresisFactor : 1
    for (const { path, freeBytes, totalBytes, freeInodes, totalInodes } of disks) {
      const bytes = { level, path, resource: 'bytes', total: totalBytes } as const
      const inodes = { level, path, resource: 'inodes', total: totalInodes } as const
      if (freeBytes < factor * getThreshold(bytes)) return bytes
      if (freeInodes < factor * getThreshold(inodes)) return inodes
    }
  }
  return undefined
}

/** Whether a write to this disk is likely to fail. */
export const isFull = (space: DiskSpace): boolean =>
  findWorstPressure([{ ...space, path: '' }])?.level === 'full'

/** Returns a text such as `the disk of /var/lib/docker is almost full: less than 4 GiB of 80 GiB are free`. */
export function formatPressure(pressure: DiskPressure): string {
  const { level, path, resource, total } = pressure
  const limit = hysteresisFactor * getThreshold(pressure)
  const amounts =
    resource === 'bytes' ? `${formatBytes(limit)} of ${formatBytes(total)}` : `${limit} of ${total} inodes`
  return `the disk of ${path} is ${level}: less than ${amounts} are free`
}

/** Returns how much of a disk is in use, from 0 to 100: of its bytes or of its inodes, whichever is more. */
export function usedPercent({ freeBytes, totalBytes, freeInodes, totalInodes }: DiskSpace): number {
  const used = (free: number, total: number) => (total === 0 ? 0 : 100 * (1 - free / total))
  return Math.max(used(freeBytes, totalBytes), used(freeInodes, totalInodes))
}

/** Returns how many bytes Skep may still write without putting the disk under pressure. 0 if it is short of inodes. */
export function usableBytes({ freeBytes, totalBytes, freeInodes, totalInodes }: DiskSpace): number {
  const minInodes = getThreshold({ level: 'almost full', resource: 'inodes', total: totalInodes })
  if (freeInodes < minInodes) return 0
  const minBytes = getThreshold({ level: 'almost full', resource: 'bytes', total: totalBytes })
  return Math.max(0, freeBytes - minBytes)
}

/** @throws {SwarmError} FailedPrecondition if writing `bytes` to `path` would put its disk under pressure. */
export function requireFreeSpace(space: DiskSpace, bytes: number, path: string): void {
  const usable = usableBytes(space)
  if (bytes <= usable) return
  throw wrongState(
    `the disk of ${path} has room for ${formatBytes(usable)}, but ${formatBytes(bytes)} are needed: run 'skep prune', or enlarge the disk`,
  )
}

export const defaultLogLimitBytes = 100 * 2 ** 20

/** Returns the disk usage, in percent, above which a node removes images. Undefined if it never does. */
export function cleanAbovePercent(labels: Labels): number | undefined {
  const percent = readLabel(labels, 'skep.disk.clean')
  return percent === 'off' ? undefined : percent
}

/**
 * Returns the limit for the total size of one task's log files: undefined if the swarm sets none, and 0 for no limit.
 */
export const logLimitBytes = (labels: Labels): number | undefined => readLabel(labels, 'skep.logs.limit')
