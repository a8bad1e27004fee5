// Compose's rules for merging a later file, such as `compose.override.yaml`, over an earlier one.
import { groupBy } from '../../env/group-by.js'
import { mapValues, ownValue } from '../../env/own.js'
import {
  asMapping,
  isList,
  isMapping,
  PathRules,
  asText,
  type Mapping,
  type Path,
  type Rewrite,
  type Value,
} from '../../compose/tree.js'

/** Keys whose values a later file replaces instead of merging, even with null. */
const replaced = new PathRules<true>({
  'services.*.command': true,
  'services.*.entrypoint': true,
  'services.*.healthcheck.test': true,
  'services.*.environment.*': true,
  'services.*.build.args.*': true,
})

const subnetLists = new PathRules<true>({ 'networks.*.ipam.config': true })

/**
 * For each list, a function that returns an item's key, such as a volume's target path. If two items have the same key,
 * the later one takes the place of the earlier one.
 */
const itemKeys = new PathRules<(item: Mapping, text?: string) => Value | undefined>({
  'services.*.ports': ({ host_ip = '0.0.0.0', published = '', target = 0, protocol = 'tcp' }) => [
    host_ip,
    published,
    target,
    protocol,
  ],
  'services.*.volumes': ({ target }) => target,
  'services.*.devices': ({ target }) => target,
  'services.*.configs': ({ source, target }) => target ?? `/${asText(source)}`,
  'services.*.secrets': ({ source, target }) => target ?? `/run/secrets/${asText(source)}`,
  'services.*.env_file': ({ path }) => path,
  'services.*.tmpfs': (_, text) => text?.split('=', 1),
})

/**
 * Merges `later` over `earlier`, both in long form. Mappings are merged, lists are concatenated, and other values are
 * replaced. A key without a value changes nothing.
 * @throws {Error} if one value is a mapping or a list and the other is not.
 */
export function merge(earlier: Value, later: Value, path: Path = []): Value {
  if (later === null && !replaced.at(path)) return earlier
  if (earlier === null || replaced.at(path) || !sameDriver(earlier, later, path)) return later
  if (isMapping(earlier) && isMapping(later)) {
    const merged = mapValues(later, (value, key) => {
      const before = ownValue(earlier, key)
      return before === undefined ? value : merge(before, value, [...path, key])
    })
    return { ...earlier, ...merged }
  }
  if (isList(earlier) && isList(later))
    return subnetLists.at(path) ? mergeSubnets(earlier, later, path) : [...earlier, ...later]
  const isUlimit = path.at(-2) === 'ulimits'
  if (!isUlimit && (typeof earlier === 'object' || typeof later === 'object')) {
    throw new Error(`cannot be merged with an earlier value of another kind`)
  }
  return later
}

/**
 * Keeps only the later subnets of a network. A repeated subnet keeps its earlier settings, such as its gateway.
 * Behaviour: compose-go override/merge.go.
 */
function mergeSubnets(earlier: readonly Value[], later: readonly Value[], path: Path): Value {
  const subnetOf = (item: Value) => asMapping(item)['subnet']
  const known = groupBy(earlier, subnetOf)
  return later.map((item) => merge(known.get(subnetOf(item))?.[0] ?? null, item, [...path, '*']))
}

/** False if both values are `logging` sections with different drivers. Their options must not be merged then. */
function sameDriver(earlier: Value, later: Value, path: Path): boolean {
  if (path.length !== 3 || path[2] !== 'logging' || !isMapping(earlier) || !isMapping(later)) return true
  return (
    earlier['driver'] === undefined || later['driver'] === undefined || earlier['driver'] === later['driver']
  )
}

/** Removes duplicate items from all lists in `value`. */
export const uniqueItems: Rewrite = (value, path) => {
  if (isMapping(value)) return mapValues(value, (item, key) => uniqueItems(item, [...path, key]))
  if (!isList(value) || replaced.at(path)) return value
  const keyOf = itemKeys.at(path)
  const items = new Map<string, Value>()
  for (const item of value) {
    const key = keyOf === undefined ? item : keyOf(asMapping(item), asText(item))
    items.set(JSON.stringify(key), item)
  }
  return [...items.values()]
}
