import { runInNewContext } from 'node:vm'
import { hasErrno, tryOr } from '../../env/expected-errors.js'
import { badRequest, SwarmError } from '../../model/errors.js'
import { predefinedNetworks } from '../../model/validation/names.js'
import type { NetworkInspect } from '../convert/network.js'
import { parseBooleanFilter, type Filters } from '../../model/filters.js'

export const listFilterKeys = ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type']

/** Time limit for matching all regular expressions of a filter with all networks. */
const patternTimeoutMs = 50

/**
 * Returns the networks that match the filters. Ignores `dangling`, which the caller must evaluate.
 * Behaviour: moby daemon/network/filter.go.
 * @throws {SwarmError} with code Unknown for an invalid `type` filter, such as `type=zz`.
 */
export function selectNetworks(
  networks: readonly NetworkInspect[],
  filters: Filters,
): readonly NetworkInspect[] {
  const ids = patterns(
    filters.get('id'),
    networks.map(({ Id }) => Id),
  )
  const names = patterns(
    filters.get('name'),
    networks.map(({ Name }) => Name),
  )
  const types = filters.get('type')
  for (const type of types) {
    if (type !== 'builtin' && type !== 'custom') {
      throw new SwarmError('Unknown', `invalid filter: 'type'='${type}'`)
    }
  }
  return networks.filter(
    ({ Id, Name, Driver, Scope, Labels }) =>
      filters.allows('driver', Driver) &&
      filters.allows('scope', Scope) &&
      (types.length === 0 || types.includes(predefinedNetworks.has(Name) ? 'builtin' : 'custom')) &&
      filters.allowsLabels('label', Labels) &&
      ids(Id) &&
      names(Name),
  )
}

/** Parses the `dangling` filter. @throws {SwarmError} InvalidArgument unless it is a single boolean. */
export function wantsDangling(filters: Filters): boolean | undefined {
  const values = filters.get('dangling')
  if (values.length === 0) return undefined
  const isDangling = parseBooleanFilter(values)
  if (isDangling === undefined) {
    throw badRequest(`invalid value for filter 'dangling', must be "true" (or "1"), or "false" (or "0")`)
  }
  return isDangling
}

/**
 * Returns a predicate that tells which of `texts` match any of the regular expressions. Without any, all match.
 * @throws {SwarmError} InvalidArgument after the timeout, because a JavaScript regex can take exponential time.
 */
function patterns(sources: readonly string[], texts: readonly string[]): (text: string) => boolean {
  if (sources.length === 0) return () => true
  const match = () => {
    const expressions = sources.flatMap(compile)
    return new Set(texts.filter((text) => expressions.some((expression) => expression.test(text))))
  }
  const isSimple = sources.every((source) => /^[\w.^$\- ]*$/.test(source))
  const matching = isSimple ? match() : inLimitedTime(match)
  if (matching !== undefined) return (text) => matching.has(text)
  throw badRequest(
    `invalid filter '${sources.join("', '")}': it takes too long to match; use a simpler expression`,
  )
}

/** Returns undefined if `match` uses up its CPU time. V8's timeout also counts the time in which a busy host runs others. */
function inLimitedTime<T>(match: () => T): T | undefined {
  const start = process.cpuUsage()
  while (process.cpuUsage(start).user / 1000 < patternTimeoutMs / 2) {
    try {
      return runInNewContext('match()', { match }, { timeout: patternTimeoutMs }) as T
    } catch (error) {
      if (!hasErrno(error, 'ERR_SCRIPT_EXECUTION_TIMEOUT')) throw error
    }
  }
  return undefined
}

function compile(source: string): readonly RegExp[] {
  // As in Docker, an invalid pattern matches nothing.
  return tryOr([], () => [new RegExp(source)])
}
