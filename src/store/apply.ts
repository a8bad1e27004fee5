import { isDeepStrictEqual } from 'node:util'
import { clusterError } from '../model/errors.js'
import type { Meta, Revision, Service, TableName, Tables, Task } from '../model/objects.js'
import type { Action } from './action.js'
import type { TableSet } from './schema.js'
import { asWritten, upgrade } from './upgraded.js'

/**
 * Object types that both users and managers write to. Each such object remembers its recent versions that had the same
 * spec (`sameSpecVersions`), so a manager's status write does not fail a user's update with a version conflict.
 */
const specIsVersioned: ReadonlySet<TableName> = new Set<TableName>(['clusters', 'nodes', 'services'])
const keptVersions = 16

/** An object before and after a change. `before` is undefined for a creation, and `after` for a removal. */
export type Change = { [K in TableName]: TableChange<K> }[TableName]

export interface TableChange<K extends TableName> {
  readonly table: K
  readonly id: string
  readonly before: Tables[K] | undefined
  readonly after: Tables[K] | undefined
}

/**
 * Computes the change that an action makes, without writing it. This pure function runs both in the leader's
 * transaction and when the committed entry is applied, so every member gets the same objects.
 * @throws {SwarmError} AlreadyExists or NotFound.
 */
export function evaluate(tables: TableSet, index: number, action: Action): Change {
  switch (action.op) {
    // When creating an object, put the spread last: V8 takes about a microsecond for each field that follows one.
    case 'create':
      return buildCreation(tables, action.table, { version: index, ...action.object })
    case 'create-sharing': {
      const service = tables.services.get(action.object.serviceId)
      if (service === undefined)
        throw clusterError('NotFound', `service ${action.object.serviceId} not found`)
      if (action.table === 'revisions') {
        const revision: Revision = { version: index, spec: asWritten(service).spec, ...action.object }
        return buildCreation(tables, 'revisions', revision)
      }
      const task: Task = { version: index, spec: service.spec.TaskTemplate ?? {}, ...action.object }
      return buildCreation(tables, 'tasks', withSharedParts(task, service))
    }
    case 'update': {
      const before = tables[action.table].get(action.id)
      if (before === undefined)
        throw clusterError('NotFound', `${singular(action.table)} ${action.id} not found`)
      const after = {
        ...asWritten(before),
        ...action.set,
        version: index,
        ...(specIsVersioned.has(action.table) && {
          sameSpecVersions: 'spec' in action.set ? [] : sameSpecVersions(before, index),
        }),
        updatedAtMs: action.updatedAtMs,
      } as Tables[TableName]
      for (const field of action.unset) Reflect.deleteProperty(after, field)
      return { table: action.table, id: action.id, before, after: upgrade(action.table, after) } as Change
    }
    case 'remove': {
      const before = tables[action.table].get(action.id)
      if (before === undefined)
        throw clusterError('NotFound', `${singular(action.table)} ${action.id} not found`)
      return { table: action.table, id: action.id, before, after: undefined } as Change
    }
    default:
      return action satisfies never
  }
}

/** Replaces a decoded task's copies of its service's labels and endpoint with the originals, to save memory. */
function withSharedParts(task: Task, { spec: { Labels }, endpoint }: Service): Task {
  const isCopy = (part: unknown, original: unknown) => part !== original && isDeepStrictEqual(part, original)
  let shared = task
  if (Labels && isCopy(task.serviceAnnotations.labels, Labels))
    shared = { ...shared, serviceAnnotations: { ...task.serviceAnnotations, labels: Labels } }
  if (endpoint && isCopy(task.endpoint, endpoint)) shared = { ...shared, endpoint }
  return shared
}

/** Stores `object` under `id`, or removes it if undefined. The caller ensures that its type matches the table. */
export function put(tables: TableSet, table: TableName, id: string, object: Meta | undefined): void {
  const target: { set(id: string, object: never): void } = tables[table]
  target.set(id, object as never)
}

export function singular(table: TableName): string {
  return table.slice(0, -1)
}

/**
 * Returns the object's list of earlier versions with the same spec, with its current version added. The current version
 * is left out if the log entry being applied (`index`) wrote it, because no client can have seen it.
 */
function sameSpecVersions({ version, sameSpecVersions: earlier = [] }: Meta, index: number) {
  return version === index ? earlier : [...earlier, version].slice(-keptVersions)
}

/** @throws {SwarmError} AlreadyExists. */
export function mustBeNew(tables: TableSet, table: TableName, id: string): void {
  if (tables[table].get(id) !== undefined)
    throw clusterError('AlreadyExists', `${singular(table)} ${id} already exists`)
}

function buildCreation(tables: TableSet, table: TableName, object: Tables[TableName]): Change {
  mustBeNew(tables, table, object.id)
  return { table, id: object.id, before: undefined, after: upgrade(table, object) } as Change
}
