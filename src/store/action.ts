import type { Revision, TableName, Tables, Task, taskGroups } from '../model/objects.js'
import { checkSupported, UnsupportedStateError } from './unsupported.js'

/**
 * One write to one object. A transaction becomes a Raft log entry that holds a list of these actions. An update carries
 * only the top-level fields that changed, so a task's new status takes about 150 bytes instead of its whole spec.
 */
export type Action =
  | { [K in TableName]: TableAction<K> }[TableName]
  | CreateSharingTask
  | CreateSharingRevision

export type TableAction<K extends TableName> =
  | { readonly op: 'create'; readonly table: K; readonly object: NewObject<Tables[K]> }
  | {
      readonly op: 'update'
      readonly table: K
      readonly id: string
      readonly updatedAtMs: number
      readonly set: Patch<Tables[K]>
      readonly unset: readonly string[]
    }
  | { readonly op: 'remove'; readonly table: K; readonly id: string }

/** Creates a task without writing its spec to the Raft log. The task uses its service's spec as of this log entry. */
export interface CreateSharingTask {
  readonly op: 'create-sharing'
  readonly table: 'tasks'
  readonly object: Omit<NewObject<Task>, 'spec'>
}

/**
 * Adds the service's current spec to its revision history. To keep the Raft log small, the action omits the spec, which
 * is taken from the service instead.
 */
export interface CreateSharingRevision {
  readonly op: 'create-sharing'
  readonly table: 'revisions'
  readonly object: Omit<NewObject<Revision>, 'spec'>
}

/** An object that has no version yet, because the version is the index of the log entry that creates it. */
export type NewObject<T> = Omit<T, 'version' | 'sameSpecVersions'>

/** The metadata fields that the store sets automatically on an object. */
type StoreFields = 'id' | 'version' | 'sameSpecVersions' | 'createdAtMs' | 'updatedAtMs'

/**
 * Fields to change; `undefined` removes an optional one. The nested objects of a task that are listed in `taskGroups`,
 * such as `data`, are patched in the same way, field by field.
 */
export type Patch<T> = {
  readonly [F in Exclude<keyof T, StoreFields>]?:
    | ([T, F] extends [Task, TaskGroup] ? Patch<NonNullable<T[F]>> : T[F])
    | undefined
}

type TaskGroup = (typeof taskGroups)[number]

/** Entries are JSON: as fast as any binary format here, and readable in a debugger. */
export function encodeActions(actions: readonly Action[]): Uint8Array {
  const text = JSON.stringify(actions)
  // The log keeps entries for a long time. A pooled buffer from `Buffer.from` would retain the whole 8 kB pool.
  const data = Buffer.allocUnsafeSlow(Buffer.byteLength(text))
  data.write(text)
  return data
}

/**
 * Decodes the output of `encodeActions`. It trusts the input, which is authenticated on disk and on the wire.
 * @throws {UnsupportedStateError} if this skepd does not understand all actions.
 */
export function decodeActions(data: Uint8Array): readonly Action[] {
  if (data.length === 0) return []
  const text = Buffer.from(data).toString()
  if (!text.startsWith('[')) throw new UnsupportedStateError('another encoding of log entries')
  const actions = JSON.parse(text) as readonly Action[]
  for (const action of actions) checkSupported(action.table, getFields(action))
  return actions
}

function getFields(action: Action): object {
  const op: string = action.op
  switch (action.op) {
    case 'create':
    case 'create-sharing':
      return action.object
    case 'update':
      return action.set
    case 'remove':
      return {}
    default:
      action satisfies never
      throw new UnsupportedStateError(`the operation "${op}"`)
  }
}
