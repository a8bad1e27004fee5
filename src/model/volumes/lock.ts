/**
 * Keeps all tasks away from one node's copy of a volume. Running tasks are stopped, and their replacements wait. Only
 * the backup or move that has taken a lock releases it.
 */
export type VolumeLock = BackupLock | MoveLock

interface BackupLock {
  readonly kind: 'backup'
  /** The ID of the backup job. */
  readonly ownerId: string
}

interface MoveLock {
  /** `undo` lasts from an aborted move or restore until its target has put its former files back. */
  readonly kind: 'move' | 'restore' | 'undo'
  /** The ID of the `VolumeMove`. */
  readonly ownerId: string
  /** The hostname of the move's target. */
  readonly target: string
  /** For `undo`: the error of the target's last attempt. */
  readonly obstacle?: string
}

/** Tells the user what a task waits for. @param volume from `volumeKey`. */
export function describeLock(volume: string, lock: VolumeLock): string {
  switch (lock.kind) {
    case 'backup':
      return `${volume} is being backed up`
    case 'move':
      return `${volume} is being moved to ${lock.target}`
    case 'restore':
      return `${volume} is being restored on ${lock.target}`
    case 'undo': {
      const obstacle = lock.obstacle === undefined ? '' : ` (${lock.obstacle})`
      return `${lock.target} must restore ${volume} after an unfinished move${obstacle}`
    }
    default:
      return lock satisfies never
  }
}
