import { parseDurationMs } from '../../../../model/duration.js'
import { errorText, SwarmError } from '../../../../model/errors.js'
import { parseTime } from '../../../../model/time.js'
import { record } from './response.js'

const booleans: Readonly<Record<string, boolean>> = { true: true, '1': true, false: false, '0': false }

/** The `filters` query parameter. An object must match all keys, and at least one value of each key. */
export class EngineFilters {
  readonly #values: ReadonlyMap<string, readonly string[]>

  private constructor(values: ReadonlyMap<string, readonly string[]>) {
    this.#values = values
  }

  /**
   * @param known the filter keys that the endpoint accepts.
   * @throws {SwarmError} InvalidArgument, with the same error messages as Docker.
   */
  static parse(query: URLSearchParams, known: readonly string[]): EngineFilters {
    const text = query.get('filters') ?? ''
    if (text === '') return new EngineFilters(new Map())
    let parsed: unknown
    try {
      parsed = JSON.parse(text)
    } catch (error) {
      throw new SwarmError('InvalidArgument', 'invalid filter', { cause: error })
    }
    const values = new Map<string, readonly string[]>()
    for (const [key, value] of Object.entries(record(parsed))) {
      if (!known.includes(key)) throw new SwarmError('InvalidArgument', `invalid filter '${key}'`)
      values.set(key, Array.isArray(value) ? value.map(String) : Object.keys(record(value)))
    }
    return new EngineFilters(values)
  }

  values(key: string): readonly string[] {
    return this.#values.get(key) ?? []
  }

  has(key: string): boolean {
    return this.values(key).length > 0
  }

  /** True if the filter `key` is absent, or one of its values passes. */
  any(key: string, passes: (value: string) => boolean): boolean {
    return !this.has(key) || this.values(key).some(passes)
  }

  /**
   * Whether `labels` passes the label filters (`k` or `k=v`). It must match every `label` filter. Negated filters
   * (`label!`) exclude it only if it matches all of them.
   */
  labels(labels: Readonly<Record<string, string>>): boolean {
    const matches = (pattern: string) => {
      const at = pattern.indexOf('=')
      return at < 0 ? Object.hasOwn(labels, pattern) : labels[pattern.slice(0, at)] === pattern.slice(at + 1)
    }
    const unwanted = this.values('label!')
    return this.values('label').every(matches) && (unwanted.length === 0 || !unwanted.every(matches))
  }

  /**
   * Parses the `until` filter, which is a time or an age such as `24h`. Returns Infinity if it is absent.
   * @throws {SwarmError} InvalidArgument.
   */
  untilMs(nowMs: number): number {
    const [text] = this.values('until')
    if (text === undefined) return Infinity
    const time = /^\d+(\.\d+)?$/.test(text) ? Number(text) * 1000 : parseTime(text)
    if (time !== undefined) return time
    try {
      return nowMs - parseDurationMs(text)
    } catch (error) {
      throw new SwarmError('InvalidArgument', errorText(error), { cause: error })
    }
  }

  /**
   * Parses a boolean filter. Returns undefined if it is absent.
   * @throws {SwarmError} InvalidArgument unless it has a single boolean value.
   */
  flag(key: string): boolean | undefined {
    const [value, another] = this.values(key)
    if (value === undefined) return undefined
    if (another === undefined && Object.hasOwn(booleans, value)) return booleans[value]
    throw new SwarmError('InvalidArgument', `invalid filter '${key}=[${this.values(key).join(' ')}]'`)
  }
}

/** Matches a name against a filter value: as a regular expression or, if that is invalid, as a substring. */
export function nameMatches(name: string, pattern: string): boolean {
  try {
    return new RegExp(pattern).test(name)
  } catch {
    return name.includes(pattern)
  }
}
