import { badRequest, SwarmError } from '../../model/errors.js'
import { predefinedNetworks } from '../../model/validation/names.js'
import type { NetworkInspect } from '../convert/network.js'
import { parseBooleanFilter, type Filters } from '../../model/filters.js'
import { matchPatterns } from '../http/patterns.js'

export const listFilterKeys = ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type']

/**
 * Returns the networks that match the filters. Ignores `dangling`, which the caller must evaluate.
 * Behaviour: moby daemon/network/filter.go.
 * @throws {SwarmError} with code Unknown for an invalid `type` filter, such as `type=zz`.
 */
export function selectNetworks(
  networks: readonly NetworkInspect[],
  filters: Filters,
): readonly NetworkInspect[] {
  const ids = matchPatterns(
    filters.get('id'),
    networks.map(({ Id }) => Id),
  )
  const names = matchPatterns(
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
