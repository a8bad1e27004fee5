// Merges layers. It splits them into their services, networks and other entries, and merges each entry on its own. So a
// small file costs little, however large the project already is.
import type { Layer } from '../../compose/layer.js'
import { ComposeError, Positions, withLocation } from '../../compose/positions.js'
import type { ProjectSize } from '../../compose/size.js'
import { asMapping, getValueAt, isMapping, withoutAll, type Value } from '../../compose/tree.js'
import { groupBy } from '../../env/group-by.js'
import { getOrInsert } from '../../env/maps.js'
import { mapValues } from '../../env/own.js'
import { merge, uniqueItems } from './merge.js'

export interface MergeContext {
  readonly size: ProjectSize
  readonly warn: (text: string) => void
}

/** The entries of a top-level key, each as a layer. The key `undefined` has the top-level key without its entries. */
type Section = Map<string | undefined, Layer>

const sectionNames = ['services', 'networks', 'volumes', 'configs', 'secrets', 'models']
const empty: Layer = { tree: {}, positions: new Positions(), resets: [] }

/**
 * Merges layers in their order. Later ones override earlier ones.
 * @param check called after each layer, with the merged entries that it has changed.
 */
export function mergeLayers(
  layers: Iterable<Layer>,
  context: MergeContext,
  check?: (changed: Layer) => void,
): Layer {
  const sections = new Map<string, Section>()
  let resets: Layer['resets'] = []
  for (const layer of layers) {
    resets = layer.resets
    for (const [name = '', key] of resets) if (key === undefined) sections.delete(name)
    const changed: Layer[] = []
    for (const [name, entries] of splitLayer(layer)) {
      const section = getOrInsert(sections, name, () => new Map())
      for (const [key, entry] of entries) {
        const merged = mergePair(section.get(key) ?? empty, entry, context)
        section.set(key, merged)
        changed.push(merged)
      }
    }
    check?.(joinLayers(changed))
  }
  return { ...joinLayers([...sections.values()].flatMap((section) => [...section.values()])), resets }
}

/** Returns the sections of a layer, by their top-level keys. */
export function splitLayer({ tree, positions, resets }: Layer): ReadonlyMap<string, Section> {
  const resetsByName = groupBy(resets, ([name]) => name)
  const split = (name: string, value: Value): Section => {
    const own = resetsByName.get(name) ?? []
    if (!sectionNames.includes(name) || !isMapping(value))
      return new Map([
        [undefined, { tree: { [name]: value }, positions: positions.moved([name], [name]), resets: own }],
      ])

    const bare: Layer = { tree: { [name]: {} }, positions: new Positions(), resets: [] }
    bare.positions.set([name], positions.exactlyAt([name]))
    const section: Section = new Map([[undefined, bare]])
    const resetsByKey = groupBy(own, ([, key]) => key)
    // An entry with `!reset` is only among the resets.
    for (const key of new Set([...Object.keys(value), ...resetsByKey.keys()])) {
      if (key === undefined) continue
      const entry = getValueAt(value, [key])
      section.set(key, {
        tree: { [name]: entry === undefined ? {} : { [key]: entry } },
        positions: positions.moved([name, key], [name, key]),
        resets: resetsByKey.get(key) ?? [],
      })
    }
    return section
  }
  return new Map(Object.entries(tree).map(([name, value]) => [name, split(name, value)]))
}

/** Joins layers that have no entry in common. The result has no resets. */
export function joinLayers(layers: readonly Layer[]): Layer {
  const parts = groupBy(
    layers.flatMap(({ tree }) => Object.entries(tree)),
    ([name]) => name,
  )
  const sections = [...parts].map(([name, same]): readonly [string, Value] => {
    if (same.length === 1) return [name, same[0]?.[1] ?? null]
    return [name, Object.fromEntries(same.flatMap(([, value]) => Object.entries(asMapping(value))))]
  })
  const positions = Positions.merge(layers.map((layer) => layer.positions))
  return { tree: Object.fromEntries(sections), positions, resets: [] }
}

/** Merges `above` over `below`. That copies `below`, so it counts towards the project's size once more. */
export function mergePair(below: Layer, above: Layer, { size, warn }: MergeContext): Layer {
  warnOfResetsInLists(below, above, warn)
  const positions = below === empty ? above.positions : Positions.merge([below.positions, above.positions])
  const [name = ''] = Object.keys(above.tree)
  const [key] = Object.keys(asMapping(above.tree[name] ?? null))
  const tree = withLocation(key === undefined ? [name] : [name, key], positions, () => {
    size.addValue(below.tree)
    return merge(withoutAll(below.tree, above.resets), above.tree)
  })
  return {
    tree: mapValues(asMapping(tree), (value, key) => uniqueItems(value, [key])),
    positions,
    resets: [],
  }
}

/**
 * If the user writes one of these keys as a list, Compose keeps it as a list while merging. It converts other keys,
 * such as `networks`, into mappings as soon as it has read their file.
 */
const keysKeptAsLists = ['environment', 'labels', 'args', 'sysctls']

/**
 * Warns about a `!reset` that Skep applies but Compose would ignore. Compose cannot reset an entry of a list, and it
 * turns some mappings into lists when it merges them.
 */
function warnOfResetsInLists(below: Layer, above: Layer, warn: MergeContext['warn']): void {
  for (const path of above.resets) {
    const isRemoved = getValueAt(below.tree, path) !== undefined && getValueAt(above.tree, path) === undefined
    if (!isRemoved) continue

    const parent = path.slice(0, -1)
    const position = above.positions.at(path)
    // The parent was written as a list if it has an item 0.
    const list = below.positions.exactlyAt([...parent, '0'])
    let isInList: boolean
    if (keysKeptAsLists.includes(parent.at(-1) ?? '')) {
      isInList = list !== undefined || below.positions.exactlyAt(parent)?.isMerged === true
    } else {
      isInList = list !== undefined && list.file === position?.file
    }
    if (!isInList) continue

    const reason = list
      ? 'in a list. Write that list as a mapping'
      : 'after a merge. Use !override on its parent'
    const text = `Skep removes this entry, unlike Compose, which cannot reset one ${reason}`
    warn(new ComposeError(text, path, position).message)
  }
}
