import type { Meta } from '../model/objects.js'

/** Reads of one table. What comes out is immutable and shared: never change it. */
export interface ReadTable<T extends Meta, I extends string = string> {
  get(id: string): T | undefined
  /** All objects, sorted by ID. */
  list(): readonly T[]
  /** The same in any order, which takes no sorting: for those who look at everything once. */
  unsorted(): readonly T[]
  readonly size: number
  /** Objects whose ID starts with `prefix`, sorted by ID. */
  byIdPrefix(prefix: string): readonly T[]
  /** Objects under `key` of an index, sorted by ID. */
  by(index: I, key: string): readonly T[]
  /** How many there are, without making a list. */
  countBy(index: I, key: string): number
}

/** How an index files objects: under keys that follow from some part of them. Most changes leave that part alone. */
export interface IndexRule<T> {
  /** Whether both are filed under the same keys. May be false where they are: then the keys are compared. */
  readonly hasSameKeys: (a: T, b: T) => boolean
  /** None, one, or several. */
  readonly keysOf: (object: T) => readonly string[]
}

const none: readonly never[] = []

/** Files objects under what `keys` makes of a part of them. */
export function indexBy<T, P>(
  partOf: (object: T) => P,
  keys: (part: P) => string | readonly string[] | undefined,
): IndexRule<T> {
  const keysOf = (object: T) => {
    const found = keys(partOf(object)) ?? none
    return typeof found === 'string' ? [found] : found
  }
  return { hasSameKeys: (a, b) => partOf(a) === partOf(b), keysOf }
}

/** Where an object is filed, whatever its version. A new version takes the place, and no index has to know. */
interface Row<T> {
  readonly id: string
  object: T
}

/**
 * Places by ID that can be read in order. The sorted list is made when somebody asks; from then on, what comes and goes
 * is noted and worked into a new list at the next question, so that a list of 100,000 is not sorted again for a few.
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
    // With so many changes sorting again costs no more, and the list would only keep old objects alive.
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

/** Up to so many objects under one key of an index are just a sorted list. */
const maxFew = 32

/**
 * The objects under one key of an index. Most keys have one or two (the tasks of a slot), and there are as many
 * keys as tasks: so those are one small array each, made again when it gains or loses one, and only a long one gets maps.
 */
class IndexBucket<T> {
  #few: readonly Row<T>[]
  #many: SortedRows<T> | undefined
  #list: readonly T[] = none

  constructor(first: Row<T>) {
    this.#few = [first]
  }

  get size(): number {
    return this.#many?.size ?? this.#few.length
  }

  /** The same list for as long as nothing in it changes, so that others can tell. A single object is no list to keep. */
  list(): readonly T[] {
    const rows = this.#many?.list() ?? this.#few
    if (rows.length < 2) return rows.map(({ object }) => object)
    const isSame =
      rows.length === this.#list.length && rows.every(({ object }, at) => object === this.#list[at])
    if (!isSame) this.#list = rows.map(({ object }) => object)
    return this.#list
  }

  add(row: Row<T>): void {
    if (this.#many === undefined && this.#few.length >= maxFew) {
      this.#many = new SortedRows()
      for (const one of this.#few) this.#many.add(one)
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
  readonly entries: Map<string, IndexBucket<T>>
}

/**
 * A table in memory with secondary indexes. Two of them stand behind each table of the store: what is
 * committed, and what it will be once the entries in flight are.
 */
export class Table<T extends Meta, I extends string> implements ReadTable<T, I> {
  readonly #rows = new SortedRows<T>()
  readonly #indexes: ReadonlyMap<string, Index<T>>
  /** Since the last change. */
  #list: readonly T[] | undefined

  constructor(rules: Readonly<Record<I, IndexRule<T>>>) {
    this.#indexes = new Map(
      Object.entries<IndexRule<T>>(rules).map(([name, rule]) => [name, { rule, entries: new Map() }]),
    )
  }

  get size(): number {
    return this.#rows.size
  }

  get(id: string): T | undefined {
    return this.#rows.get(id)?.object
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

  by(index: I, key: string): readonly T[] {
    return this.#indexes.get(index)?.entries.get(key)?.list() ?? []
  }

  countBy(index: I, key: string): number {
    return this.#indexes.get(index)?.entries.get(key)?.size ?? 0
  }

  /** Puts `object` in the place of what has its ID; undefined removes it. */
  set(id: string, object: T | undefined): void {
    const known = this.#rows.get(id)
    const old = known?.object
    const row = known ?? (object && { id, object })
    if (row === undefined || old === object) return
    this.#list = undefined
    if (object === undefined) this.#rows.delete(id)
    else if (known === undefined) this.#rows.add(row)
    else known.object = object
    for (const index of this.#indexes.values()) refile(index, row, old, object)
  }

  clear(): void {
    for (const { id } of this.unsorted()) this.set(id, undefined)
  }
}

function refile<T>(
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
    const bucket = entries.get(key)
    bucket?.delete(row)
    if (bucket?.size === 0) entries.delete(key)
  }
  for (const key of newKeys) {
    if (oldKeys.includes(key)) continue
    const bucket = entries.get(key)
    if (bucket === undefined) entries.set(key, new IndexBucket(row))
    else bucket.add(row)
  }
}

/** Position of the first object whose ID is not below `id`. */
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
