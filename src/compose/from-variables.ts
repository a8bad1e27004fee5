import { mapValues } from '../env/own.js'
import type { Lookup } from './interpolate.js'
import { asText, getMappingAt, isMapping, PathRules, type Mapping, type Path, type Rewrite } from './tree.js'

/**
 * Rules for the values that a Compose file takes from variables. These are environment variables and build arguments
 * declared without a value, and the content of secrets and configs that name a variable.
 * @param lookupAt returns the lookup for the value at a path.
 */
export function fromVariables(lookupAt: (path: Path) => Lookup): PathRules<Rewrite> {
  const withLookup =
    (change: (mapping: Mapping, lookup: Lookup) => Mapping): Rewrite =>
    (value, path) =>
      isMapping(value) ? change(value, lookupAt(path)) : value
  const fillValues = (variables: Mapping, lookup: Lookup) =>
    mapValues(variables, (value, name) => value ?? lookup(name) ?? null)
  const withContent = withLookup((source, lookup) => {
    const name = asText(source['environment'])
    const content = source['content'] ?? (name === undefined ? undefined : lookup(name))
    return content === undefined ? source : { ...source, content }
  })
  return new PathRules({
    'services.*.environment': withLookup(fillValues),
    'services.*.build': withLookup((build, lookup) => {
      const args = Object.entries(fillValues(getMappingAt(build, 'args'), lookup)).filter(
        ([, value]) => value !== null,
      )
      return { ...build, args: Object.fromEntries(args) }
    }),
    'secrets.*': withContent,
    'configs.*': withContent,
  })
}
