// Readers of the store see every object in today's shape. But the replicated state stays as its writers left it, so
// that managers of all builds apply the log alike. See "Old formats" in DESIGN.md.
import { isDeepStrictEqual } from 'node:util'
import type { Meta, TableName, Tables } from '../model/objects.js'
import { upgradeObject } from '../model/old-formats/index.js'

/** The written form of each object that `upgrade` has changed. */
const writtenForms = new WeakMap<Meta, Meta>()

/** Returns the object that readers see. */
export function upgrade<K extends TableName>(table: K, written: Tables[K]): Tables[K] {
  const upgraded = upgradeObject(table, written)
  if (upgraded !== written) writtenForms.set(upgraded, written)
  return upgraded
}

/** Undoes `upgrade`. Log entries apply to this form, and the disk and snapshots hold it. */
export function asWritten<T extends Meta>(object: T): T {
  return (writtenForms.get(object) as T | undefined) ?? object
}

/** Returns the patch that turns the written form of an object into the one that readers see, if they differ. */
export function findUpgradePatch(object: Meta | undefined): object | undefined {
  const written = object && writtenForms.get(object)
  if (object === undefined || written === undefined) return undefined
  const [before, after] = [new Map(Object.entries(written)), new Map(Object.entries(object))]
  const changed = [...new Set([...before.keys(), ...after.keys()])].filter(
    (field) => !isDeepStrictEqual(before.get(field), after.get(field)),
  )
  return Object.fromEntries(changed.map((field) => [field, after.get(field)]))
}
