import type { Meta } from '../model/objects.js'

/** Read access to one table. The returned objects and lists are shared, so never modify them. */
export interface ReadTable<T extends Meta, I extends string = string> {
  /** An absent ID, such as the node of an unassigned task, finds nothing. The same holds for the key of `by`. */
  get(id: string | undefined): T | undefined
  /** All objects, sorted by ID. */
  list(): readonly T[]
  /** All objects in any order. Faster than `list` for a single scan, because it does not sort. */
  unsorted(): readonly T[]
  readonly size: number
  /** Objects whose ID starts with `prefix`, sorted by ID. */
  byIdPrefix(prefix: string): readonly T[]
  /** Looks up `key` in a secondary index, and returns the matching objects sorted by ID. */
  by(index: I, key: string | undefined): readonly T[]
  /** Counts the objects under `key` of an index, without building a list. */
  countBy(index: I, key: string): number
}

/** Defines a secondary index: the keys of an object, and a cheap check that an update has not changed them. */
export interface IndexRule<T> {
  /** A fast check that two objects have the same keys. If unsure, return false: the keys are then compared. */
  readonly hasSameKeys: (a: T, b: T) => boolean
  /** Returns the object's keys in this index: none, one or several. */
  readonly keysOf: (object: T) => readonly string[]
}

const none: readonly never[] = []

/**
 * Defines a secondary index. `partOf` picks the field to index, such as a task's node ID, and `keys` turns its value
 * into index keys. An update that leaves the field unchanged skips reindexing.
 */
export function indexBy<T, P>(
  partOf: (object: T) => P,
  keys: (part: P) => string | readonly string[] | undefined,
): IndexRule<T> {
  const getKeys = (object: T) => {
    const found = keys(partOf(object)) ?? none
    return typeof found === 'string' ? [found] : found
  }
  return { hasSameKeys: (a, b) => partOf(a) === partOf(b), keysOf: getKeys }
}

/** Holds an object's current version. Indexes point to rows, so most updates leave the indexes untouched. */
interface Row<T> {
  readonly id: string
  object: T
}

/**
 * Rows by ID, with a sorted list that is built lazily. Later insertions and deletions are merged into it on the next
 * read, so that a few changes do not re-sort 100,000 rows.
 */
class SortedRows<T> {
  readonly #rows = new Map<string, Row<T>>()
  readonly #changedIds = new Set<string>()
  #list: readonly Row<T>[] | undefined

  get size(): number {
    return this.#rows.size
  }

  get(id: string): Row<T> | undefined {
    return this.#rows.get(id)
  }

  add(row: Row<T>): void {
    this.#rows.set(row.id, row)
    this.#noteChange(row.id)
  }

  delete(id: string): void {
    if (this.#rows.delete(id)) this.#noteChange(id)
  }

  /** Sorted by ID. */
  list(): readonly Row<T>[] {
    if (this.#list === undefined) this.#list = [...this.#rows.values()].sort((a, b) => (a.id < b.id ? -1 : 1))
    else if (this.#changedIds.size > 0) this.#list = this.#merge(this.#list)
    this.#changedIds.clear()
    return this.#list
  }

  unsorted(): Iterable<Row<T>> {
    return this.#rows.values()
  }

  #noteChange(id: string): void {
    if (this.#list === undefined) return
    this.#changedIds.add(id)
    // With this many changes, sorting from scratch is as fast as merging them in. Drop the cached list, so that it does
    // not keep deleted objects in memory.
    if (this.#changedIds.size > 16 + this.#list.length / 4) {
      this.#list = undefined
      this.#changedIds.clear()
    }
  }

  #merge(list: readonly Row<T>[]): readonly Row<T>[] {
    const merged: Row<T>[] = []
    let at = 0
    for (const id of [...this.#changedIds].sort()) {
      const position = lowerBound(list, id)
      for (; at < position; at++) push(merged, list[at])
      if (list[at]?.id === id) at++
      push(merged, this.#rows.get(id))
    }
    for (; at < list.length; at++) push(merged, list[at])
    return merged
  }
}

function push<T>(list: T[], item: T | undefined): void {
  if (item !== undefined) list.push(item)
}

/** An index bucket with at most this many objects is a plain sorted array. */
const maxFew = 32

/**
 * The objects under one key of an index. To save memory, a small bucket is an array that is copied on change. Only a
 * large one uses `SortedRows`.
 */
class IndexBucket<T> {
  #few: readonly Row<T>[]
  #many: SortedRows<T> | undefined
  #list: readonly T[] = none
  /** The table's count of changes when `#list` was last compared with the rows. */
  #listedAfter = -1

  constructor(first: Row<T>, second: Row<T>) {
    this.#few = [first]
    this.add(second)
  }

  get size(): number {
    return this.#many?.size ?? this.#few.length
  }

  /**
   * Returns the same array until an object changes, so callers can cache by identity. The exception is a list of zero
   * or one objects, which is a new array on each call.
   * @param changes how often the table has changed. An object can change without its bucket's knowledge.
   */
  list(changes: number): readonly T[] {
    if (changes === this.#listedAfter) return this.#list
    const rows = this.#many?.list() ?? this.#few
    if (rows.length < 2) return rows.map(({ object }) => object)
    const isSame =
      rows.length === this.#list.length && rows.every(({ object }, at) => object === this.#list[at])
    if (!isSame) this.#list = rows.map(({ object }) => object)
    this.#listedAfter = changes
    return this.#list
  }

  add(row: Row<T>): void {
    if (this.#many === undefined && this.#few.length >= maxFew) {
      this.#many = new SortedRows()
      for (const member of this.#few) this.#many.add(member)
      this.#few = []
    }
    const at = lowerBound(this.#few, row.id)
    if (this.#many !== undefined) this.#many.add(row)
    else if (this.#few[at] !== row) this.#few = this.#few.toSpliced(at, 0, row)
  }

  delete({ id }: Row<T>): void {
    if (this.#many !== undefined) this.#many.delete(id)
    else this.#few = this.#few.filter((other) => other.id !== id)
  }
}

interface Index<T> {
  readonly rule: IndexRule<T>
  /** There can be as many keys as tasks, and most have one object. So a key gets a bucket only with its second row. */
  readonly entries: Map<string, Row<T> | IndexBucket<T>>
}

/**
 * An in-memory table with secondary indexes. The store keeps two copies of each table: one with the committed objects,
 * and one that also includes the writes that Raft has not committed yet.
 */
export class Table<T extends Meta, I extends string> implements ReadTable<T, I> {
  readonly #rows = new SortedRows<T>()
  readonly #indexes: ReadonlyMap<string, Index<T>>
  /** The cached result of `list()`. Every change clears it. */
  #list: readonly T[] | undefined
  #changes = 0

  constructor(rules: Readonly<Record<I, IndexRule<T>>>) {
    this.#indexes = new Map(
      Object.entries<IndexRule<T>>(rules).map(([name, rule]) => [name, { rule, entries: new Map() }]),
    )
  }

  get size(): number {
    return this.#rows.size
  }

  get(id: string | undefined): T | undefined {
    return id === undefined ? undefined : this.#rows.get(id)?.object
  }

  list(): readonly T[] {
    return (this.#list ??= this.#rows.list().map(({ object }) => object))
  }

  unsorted(): readonly T[] {
    return this.#list ?? Array.from(this.#rows.unsorted(), ({ object }) => object)
  }

  byIdPrefix(prefix: string): readonly T[] {
    const list = this.list()
    const first = lowerBound(list, prefix)
    let end = first
    while (list[end]?.id.startsWith(prefix) === true) end++
    return list.slice(first, end)
  }

  by(index: I, key: string | undefined): readonly T[] {
    const found = key === undefined ? undefined : this.#indexes.get(index)?.entries.get(key)
    if (found === undefined) return []
    return found instanceof IndexBucket ? found.list(this.#changes) : [found.object]
  }

  countBy(index: I, key: string): number {
    const found = this.#indexes.get(index)?.entries.get(key)
    if (found === undefined) return 0
    return found instanceof IndexBucket ? found.size : 1
  }

  /** Inserts or replaces the object with this ID. Passing undefined removes it. */
  set(id: string, object: T | undefined): void {
    const known = this.#rows.get(id)
    const old = known?.object
    const row = known ?? (object && { id, object })
    if (row === undefined || old === object) return
    this.#list = undefined
    this.#changes++
    if (object === undefined) this.#rows.delete(id)
    else if (known === undefined) this.#rows.add(row)
    else known.object = object
    for (const index of this.#indexes.values()) reindex(index, row, old, object)
  }
}

function reindex<T>(
  { rule, entries }: Index<T>,
  row: Row<T>,
  old: T | undefined,
  object: T | undefined,
): void {
  if (old !== undefined && object !== undefined && rule.hasSameKeys(old, object)) return
  const oldKeys = old === undefined ? none : rule.keysOf(old)
  const newKeys = object === undefined ? none : rule.keysOf(object)
  for (const key of oldKeys) {
    if (newKeys.includes(key)) continue
    const found = entries.get(key)
    if (found instanceof IndexBucket) found.delete(row)
    if (found instanceof IndexBucket ? found.size === 0 : found === row) entries.delete(key)
  }
  for (const key of newKeys) {
    if (oldKeys.includes(key)) continue
    const found = entries.get(key)
    if (found === undefined) entries.set(key, row)
    else if (found instanceof IndexBucket) found.add(row)
    else entries.set(key, new IndexBucket(found, row))
  }
}

/** Returns the position of the first object whose ID is at least `id`. */
function lowerBound(sorted: readonly { readonly id: string }[], id: string): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((sorted[middle]?.id ?? '') < id) low = middle + 1
    else high = middle
  }
  return low
}
