/**
 * Keeps all tasks away from one node's copy of a volume. Running tasks are stopped, and their replacements wait. Only
 * the owner lifts a hold.
 */
export type Hold = BackupHold | MoveHold

interface BackupHold {
  readonly kind: 'backup'
  /** The ID of the backup job. */
  readonly ownerId: string
}

interface MoveHold {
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
export function holdText(volume: string, hold: Hold): string {
  switch (hold.kind) {
    case 'backup':
      return `${volume} is being backed up`
    case 'move':
      return `${volume} is being moved to ${hold.target}`
    case 'restore':
      return `${volume} is being restored on ${hold.target}`
    case 'undo': {
      const obstacle = hold.obstacle === undefined ? '' : ` (${hold.obstacle})`
      return `${hold.target} must restore ${volume} after an unfinished move${obstacle}`
    }
    default:
      return hold satisfies never
  }
}
