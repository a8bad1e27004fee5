import { mapValues } from '../env/own.js'
import { withLocation, type Positions } from './positions.js'
import { isList, isMapping, type Mapping, type Path, type PathRules, type Rewrite } from './tree.js'

/** One YAML document of a Compose file, or the result of merging several. */
export interface Layer {
  readonly tree: Mapping
  readonly positions: Positions
  /** Paths of the keys tagged `!reset` or `!override`. Merging drops the values that earlier files gave them. */
  readonly resets: readonly Path[]
}

/** Applies `change` to every value in the tree. Adds the value's file and line to any error. */
export function rewriteLayer(layer: Layer, change: Rewrite): Layer {
  const visit: Rewrite = (value, path) => {
    const own = withLocation(path, layer.positions, () => change(value, path))
    if (isList(own)) return own.map((item, index) => visit(item, [...path, String(index)]))
    return isMapping(own) ? mapValues(own, (item, key) => visit(item, [...path, key])) : own
  }
  return { ...layer, tree: mapValues(layer.tree, (value, key) => visit(value, [key])) }
}

/** Rewrites each non-null value with the rule that matches its path, if there is one. */
export function applyRules(layer: Layer, rules: PathRules<Rewrite>): Layer {
  return rewriteLayer(layer, (value, path) =>
    value === null ? null : (rules.at(path)?.(value, path) ?? value),
  )
}
