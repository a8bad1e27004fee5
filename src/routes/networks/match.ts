import { runInNewContext } from 'node:vm'
import { SwarmError } from '../../model/errors.js'
import type { NetworkInspect } from '../convert/network.js'
import { booleanOf, type Filters } from '../../model/filters.js'

export const listFilterKeys = ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type']

/** Networks that every engine has. */
export const predefinedNames: ReadonlySet<string> = new Set(['bridge', 'host', 'none', 'default'])

/** Time limit for matching one regular expression from a filter. */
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
  const ids = patterns(filters.get('id'))
  const names = patterns(filters.get('name'))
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
      (types.length === 0 || types.includes(predefinedNames.has(Name) ? 'builtin' : 'custom')) &&
      filters.allowsLabels('label', Labels) &&
      ids(Id) &&
      names(Name),
  )
}

/** Parses the `dangling` filter. @throws {SwarmError} InvalidArgument unless it is a single boolean. */
export function wantsDangling(filters: Filters): boolean | undefined {
  const values = filters.get('dangling')
  if (values.length === 0) return undefined
  const isDangling = booleanOf(values)
  if (isDangling === undefined) {
    throw new SwarmError(
      'InvalidArgument',
      `invalid value for filter 'dangling', must be "true" (or "1"), or "false" (or "0")`,
    )
  }
  return isDangling
}

/** Returns a predicate that matches any of the regular expressions. With no expressions, it matches everything. */
function patterns(sources: readonly string[]): (text: string) => boolean {
  if (sources.length === 0) return () => true
  const tests = sources.map(pattern)
  return (text) => tests.some((test) => test(text))
}

function pattern(source: string): (text: string) => boolean {
  if (/^[\w.^$\- ]*$/.test(source)) {
    const simple = new RegExp(source)
    return (text) => simple.test(text)
  }
  return (text) => matchesWithin(source, text)
}

/**
 * Matches a client's pattern with a timeout, because a JavaScript regex can take exponential time.
 * @throws {SwarmError} InvalidArgument after the timeout.
 */
function matchesWithin(source: string, text: string): boolean {
  try {
    return (
      runInNewContext('new RegExp(source).test(text)', { source, text }, { timeout: patternTimeoutMs }) ===
      true
    )
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_SCRIPT_EXECUTION_TIMEOUT')
      throw new SwarmError(
        'InvalidArgument',
        `invalid filter '${source}': it takes too long to match; use a simpler expression`,
      )
    // As in Docker, an invalid pattern matches nothing.
    return false
  }
}
