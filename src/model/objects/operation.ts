import type { Meta } from './meta.js'

export const operationKinds = [
  'move',
  'restore',
  'recovery',
  'restore-set',
  'restore-lost',
  'drain',
  'rotate-keys',
  'backup',
  'copy',
  'drill',
] as const
export type OperationKindName = (typeof operationKinds)[number]

/** `undone` means that it has failed or was cancelled. Only the work of children that were `done` stays. */
export const operationStates = ['running', 'done', 'undone'] as const

/** The steps of all kinds. Each kind takes some of them, in its own order. */
export const operationSteps = [
  'waiting',
  'preparing',
  'copying',
  'stopping',
  'switching',
  'starting',
  'checking',
  'finishing',
  'undoing',
  'ended',
] as const
export type OperationStep = (typeof operationSteps)[number]

/** How far an operation has come. */
export interface OperationStatus {
  readonly state: (typeof operationStates)[number]
  readonly step: OperationStep
  /** The current step, as text for users. After the end: the result, and the changes that remain. */
  readonly message: string
  /** Why it makes no progress. */
  readonly obstacle?: string
}

/** Long work that the leader does, and that has no record of its own. See `src/manager/operations/DESIGN.md`. */
export interface StoredOperation extends Meta {
  readonly kind: OperationKindName
  /** The target of the operation, such as a stack or a node. */
  readonly subject: string
  /** The stack whose users see it. */
  readonly stack?: string
  /** The user who has started it. Absent if the leader has. */
  readonly author?: string | undefined
  /** The operations that it has started, of any kind. */
  readonly childIds: readonly string[]
  readonly status: OperationStatus
  /** Warnings that do not stop the operation. */
  readonly warnings?: readonly string[]
  /** Set once it has failed, or a user has cancelled it. */
  readonly undoReason?: string
  /** In cluster time. */
  readonly endedAtMs?: number
  readonly drain?: DrainTerms
  readonly lostData?: LostDataTerms & {
    /** The replicas whose restore has begun, or was refused. */
    readonly triedReplicas: readonly string[]
  }
}

export interface DrainTerms {
  readonly nodeId: string
  readonly movesData: boolean
  /** Set once the operation has drained the node. */
  readonly formerAvailability?: string
}

/** How backups replace data. */
export interface RestoreTerms {
  /** Chooses the newest backups until this time. Empty for the newest of all. */
  readonly at: string
  /** The node that gets the files. If empty, the leader chooses. */
  readonly targetId: string
  /** Restores lost data even if a node still has files of it. */
  readonly replace: boolean
  readonly rerunsJobs: boolean
}

export interface LostDataTerms extends RestoreTerms {
  /** Limits the restore to this node's data, and removes the node afterwards. */
  readonly lostNodeId?: string
}
