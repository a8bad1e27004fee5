import type {
  OperationKindName,
  OperationStatus,
  StoredOperation,
  TransferProgress,
} from '../../model/objects.js'
import type { Tx, View } from '../../store/store.js'

/** An operation of any kind, as clients see it. */
export interface OperationReport extends Pick<
  StoredOperation,
  'id' | 'kind' | 'subject' | 'author' | 'status' | 'warnings' | 'updatedAtMs'
> {
  readonly childIds?: readonly string[]
  readonly progress?: TransferProgress
}

/** `Manager` is what a stored kind needs for its steps. Code that takes no step leaves it out. */
export type OperationKind<Manager = never> = StoredKind<Manager> | RecordedKind

/**
 * The transaction of one step. It is skipped if the operation has changed since the step was prepared.
 * @returns the new status. An obstacle in it becomes a problem.
 */
export type PreparedStep = (tx: Tx) => OperationStatus

/** A kind whose operations are rows of the table `operations`. New kinds are of this type. */
export interface StoredKind<Manager = never> {
  readonly name: OperationKindName
  /**
   * Decides on the next step. It may ask nodes, but remembers nothing, so that a new leader can just call it again.
   * @throws {SwarmError} FailedPrecondition to undo the operation. Any other is an obstacle. The step may throw too.
   */
  prepare(
    manager: Manager,
    operation: StoredOperation,
    signal: AbortSignal,
  ): PreparedStep | Promise<PreparedStep>
  /** Takes the next step back. The last message says what stays. */
  undo(tx: Tx, operation: StoredOperation, reason: string): OperationStatus
}

/** A kind that has a table and a control loop of its own, because a released cluster version defines them. */
export interface RecordedKind {
  /** Set if `list` needs facts that a restricted view lacks. */
  readonly isForAdmins?: true
  /** @param view may be that of a restricted user. @param unixMs the current time. */
  list(view: View, unixMs: number): readonly OperationReport[]
  /** Absent if such an operation cannot be cancelled. */
  cancel?(tx: Tx, id: string): void
}
