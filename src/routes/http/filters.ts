import { SwarmError } from '../../model/errors.js'
import { filtersQuery } from '../../worker/engine/client.js'
import type { Query } from './query.js'

/** The parsed `filters` query parameter. Behaviour: moby api/types/filters; moby/swarmkit manager/controlapi. */
export class Filters {
  readonly #values: ReadonlyMap<string, readonly string[]>

  private constructor(values: ReadonlyMap<string, readonly string[]>) {
    this.#values = values
  }

  /**
   * @param accepted the keys that the endpoint supports. If omitted, all keys are accepted.
   * @throws {SwarmError} InvalidArgument: `invalid filter` for malformed JSON, or `invalid filter 'zz'` for an unknown
   * key.
   */
  static parse(query: Query, accepted?: readonly string[]): Filters {
    const values = readFilters(query.filters ?? '')
    for (const key of [...values.keys()].sort()) {
      if (accepted !== undefined && !accepted.includes(key)) {
        throw new SwarmError('InvalidArgument', `invalid filter '${key}'`)
      }
    }
    return new Filters(values)
  }

  /** True if the request has no filters. */
  get isEmpty(): boolean {
    return this.#values.size === 0
  }

  get all(): Readonly<Record<string, readonly string[]>> {
    return Object.fromEntries(this.#values)
  }

  /** Returns the values for a key, or an empty list if the key is absent. */
  get(key: string): readonly string[] {
    return this.#values.get(key) ?? []
  }

  has(key: string): boolean {
    return this.#values.has(key)
  }

  /** True if the request does not filter by `key`, or one of the filter's values equals `value`. */
  allows(key: string, value: string): boolean {
    const filterValues = this.get(key)
    return filterValues.length === 0 || filterValues.includes(value)
  }

  /** True if the request does not filter by `key`, or `text` starts with one of the filter's values. */
  allowsPrefixOf(key: string, text: string): boolean {
    const filterValues = this.get(key)
    return filterValues.length === 0 || filterValues.some((prefix) => text.startsWith(prefix))
  }

  /** True if `labels` match every filter given for `key`. Each filter has the form `k` or `k=v`. */
  allowsLabels(key: string, labels: Readonly<Record<string, string>> | undefined): boolean {
    return matchesLabels(this.get(key), labels ?? {})
  }

  /**
   * Returns the key's non-empty values in lower case, and checks that each is one of `known`.
   * @throws {SwarmError} Unknown (HTTP 500, as in Docker), such as `Invalid role filter: 'a'`.
   */
  words(key: string, known: readonly string[]): readonly string[] {
    const given = this.get(key).filter((value) => value !== '')
    return given.map((value) => {
      const word = value.toLowerCase()
      if (!known.includes(word)) throw new SwarmError('Unknown', `Invalid ${key} filter: '${value}'`)
      return word
    })
  }

  /**
   * Encodes the filters with the given keys as a query string for the engine. Returns '' if there are none.
   * @param defaults values for keys that the request does not set.
   */
  toQuery(keys: readonly string[], defaults: Readonly<Record<string, readonly string[]>> = {}): string {
    const given = keys.filter((key) => this.has(key)).map((key) => [key, this.get(key)] as const)
    const all = { ...defaults, ...Object.fromEntries(given) }
    return Object.keys(all).length === 0 ? '' : `?${filtersQuery(all)}`
  }
}

/** True if `labels` match all label filters. Both `k` and `k=` only require that the label exists. */
export function matchesLabels(
  filterValues: readonly string[],
  labels: Readonly<Record<string, string>>,
): boolean {
  // If two filters name the same label, only the last one applies.
  const pairs = new Map(filterValues.map((text) => splitLabel(text)))
  for (const [name, value] of pairs) {
    if (!Object.hasOwn(labels, name) || (value !== '' && labels[name] !== value)) return false
  }
  return true
}

function splitLabel(text: string): [string, string] {
  const at = text.indexOf('=')
  return at === -1 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)]
}

function readFilters(text: string): Map<string, readonly string[]> {
  if (text === '') return new Map()
  const parsed = parseJson(text)
  if (parsed === null) return new Map()
  if (typeof parsed !== 'object' || Array.isArray(parsed)) throw invalidFilter()
  return new Map(Object.entries(parsed).map(([key, value]) => [key, readValues(value)]))
}

/** Reads a filter's values: `{"v1": true, "v2": true}` (the booleans are ignored), or the older `["v1", "v2"]`. */
function readValues(value: unknown): readonly string[] {
  if (value === null) return []
  if (Array.isArray(value)) {
    if (!value.every((item) => typeof item === 'string')) throw invalidFilter()
    return [...new Set(value)]
  }
  if (typeof value !== 'object') throw invalidFilter()
  if (!Object.values(value).every((item) => typeof item === 'boolean')) throw invalidFilter()
  return Object.keys(value)
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    throw invalidFilter()
  }
}

function invalidFilter(): SwarmError {
  return new SwarmError('InvalidArgument', 'invalid filter')
}
