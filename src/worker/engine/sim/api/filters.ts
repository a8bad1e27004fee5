import { tryOr } from '../../../../env/expected-errors.js'
import { Filters } from '../../../../model/filters.js'

/** Parses a request's filters. See `Filters.parse`. */
export function parseFilters(query: URLSearchParams, accepted: readonly string[]): Filters {
  return Filters.parse({ filters: query.get('filters') ?? '' }, accepted)
}

/** Matches a name against a filter value: as a regular expression or, if that is invalid, as a substring. */
export function nameMatches(name: string, pattern: string): boolean {
  return tryOr(name.includes(pattern), () => new RegExp(pattern).test(name))
}
