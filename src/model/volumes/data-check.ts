import { createHash } from 'node:crypto'
import { volumeKey, type VolumeName } from './local-volumes.js'
import type { ExpectedData, DataMarker } from '../objects.js'
import { argv, inline } from '../text/shell.js'
import { formatTime } from '../text/time.js'

/**
 * The last step of the data rule: before a task starts, its node compares the files on its disk with what the managers
 * have recorded. See `worker/data/DESIGN.md`.
 */

/** A volume or host path, as its node sees it. */
export interface DataFacts {
  /** False for network file systems, memory, sockets and devices. */
  readonly isLocal: boolean
  readonly exists: boolean
  /** Set for a volume without driver options, if skepd can see its directory. */
  readonly isPlain?: boolean
  /** Absent for a single file, and if skepd cannot see the directory. */
  readonly hasFiles?: boolean
  /** Set for a directory without a marker: whether it has nothing but `lost+found`, dot files and empty directories. */
  readonly isBlank?: boolean
  /** Set for an anonymous volume that has no content apart from its image's. Only the leader's call reports it. */
  readonly isUnwritten?: boolean
  /** The marker on the directory. */
  readonly marker?: Omit<DataMarker, 'hasFiles'> & { readonly id: string }
  /** A running container that mounts it writable, and is not a task of this node. */
  readonly writer?: string
}

/** Whether there are files, or may be. */
export function mayHaveData({ exists, hasFiles }: DataFacts): boolean {
  return exists && hasFiles !== false
}

/** Returns the marker that describes the facts, without changing them. */
export function toMarker({ marker, hasFiles }: DataFacts): DataMarker {
  return { atMs: 0, ...marker, ...(hasFiles !== undefined && { hasFiles }) }
}

/**
 * Explains why a task must not start on this data, with the remedy. The first command in the text keeps the data.
 * @returns undefined if the data is as expected.
 */
export function mismatchText(
  volume: VolumeName,
  hostname: string,
  facts: DataFacts,
  expected: ExpectedData,
): string | undefined {
  if (!facts.isLocal) return undefined
  const subject = `${volumeKey(volume)} on ${hostname}`
  // A volume is on a share only if it binds a path. One that is missing will be created from the spec.
  const isPath = volume.type === 'bind' || (facts.exists && facts.isPlain !== true)
  if (expected.wasOnShare && isPath && !mayHaveData(facts))
    return `${subject} has no files, but was on a network share: mount the share, or put a file there to start without it`
  const use = inline(argv('skep volume use', volume.source, hostname))
  if (expected.oldSinceMs !== undefined && mayHaveData(facts))
    return `${subject} is an old copy from ${formatSecond(expected.oldSinceMs)}: run ${use} to start on it, or move its files away to start empty`
  const fault = findBlockingDifference(facts, expected.marker)
  if (fault === undefined) return undefined
  const forget = inline(argv('skep volume forget', volume.source, { '--node': hostname }))
  return `${subject} ${fault}: put the right data back, or run ${use} to accept what is there, or ${forget} to start without the data`
}

/**
 * Like `describeDifference`, but returns only the differences that keep a task from starting. Files without a marker are the user's
 * will, such as a fresh clone or an unpacked archive. A directory that had no files has lost none.
 */
export function findBlockingDifference(facts: DataFacts, marker: DataMarker | undefined): string | undefined {
  if (facts.marker === undefined && (facts.isBlank === false || marker?.hasFiles === false)) return undefined
  const isReplaced = marker?.id !== undefined && facts.marker?.id === replacementId(marker.id)
  return describeDifference(facts, isReplaced ? { ...marker, id: replacementId(marker.id) } : marker)
}

/**
 * Returns the marker ID for a directory that has taken the place of another. Tasks that still expect the former
 * directory recognise it, so neither a second replica nor a crash before the node's report leads to a wait.
 */
export function replacementId(formerId: string): string {
  return createHash('sha256').update(formerId).digest('hex').slice(0, 25)
}

/** Says how the data differs from its record, such as `no longer exists`. */
export function describeDifference(facts: DataFacts, marker: DataMarker | undefined): string | undefined {
  if (marker === undefined) return undefined
  if (!facts.exists) return 'no longer exists'
  const found = facts.marker
  if (found?.oldSinceMs !== undefined && found.oldSinceMs !== marker.oldSinceMs)
    return `is an old copy from ${formatSecond(found.oldSinceMs)}`
  const isEmptied = marker.hasFiles === true && facts.hasFiles === false
  if (isEmptied && (marker.id === undefined || found?.id !== marker.id)) return 'is empty, but had files'
  if (marker.id === undefined) return undefined
  if (found?.id !== marker.id) return 'is not the directory that was used before'
  if (found.atMs >= marker.atMs) return undefined
  return `has data from ${formatSecond(found.atMs)}, but was in use until ${formatSecond(marker.atMs)}`
}

/** Explains that a container outside the swarm writes to a task's data, with the remedy. */
export function writerText(volume: VolumeName, hostname: string, container: string): string {
  return `container ${container} writes to ${volumeKey(volume)} on ${hostname}: stop it there with ${inline(argv('docker stop', container))}, and remove it so that no reboot starts it again`
}

/** Formats Unix ms without the fraction of the second. */
export function formatSecond(unixMs: number): string {
  return formatTime(Math.floor(unixMs / 1000) * 1000)
}
