interface Snapshot {
  readonly snapshot: {
    readonly meta: {
      readonly node_fields: readonly string[]
      readonly node_types: readonly [readonly string[]]
      readonly edge_types: readonly [readonly string[]]
    }
  }
  readonly nodes: readonly number[]
  /** The type, the name and the target of each reference. */
  readonly edges: readonly number[]
  readonly strings: readonly string[]
}

/** How many references each owner holds. An owner is a field, such as `Worker.#removals`, or a closure's variable. */
export type Census = ReadonlyMap<string, number>

/** Objects of these classes belong to the field that holds them. */
const containers = new Set(['Object', 'Array', 'Map', 'Set', 'WeakMap', 'Promise', 'Buffer', 'Timeout'])
const dataTypes = new Set(['object', 'closure', 'string', 'concatenated string', 'sliced string'])
/** V8 adds compiled code and hidden classes while a program warms up. */
const compilerTypes = new Set(['code', 'object shape'])

/**
 * Counts the references to objects, functions and strings in a heap, by the nearest owner on the way from its root.
 * @param text the contents of a `.heapsnapshot` file.
 * @param skipped fields whose contents do not count.
 */
export function censusOf(text: string, skipped: readonly string[]): Census {
  const { snapshot, nodes, edges, strings } = JSON.parse(text) as Snapshot
  const { node_fields: fields, node_types: nodeTypes, edge_types: edgeTypes } = snapshot.meta
  const column = (name: string) => {
    const offset = fields.indexOf(name)
    return (node: number) => nodes[node * fields.length + offset] ?? 0
  }
  const [typeAt, nameAt, edgeCountAt] = [column('type'), column('name'), column('edge_count')]
  const typeOf = (node: number) => nodeTypes[0][typeAt(node)] ?? ''
  const count = nodes.length / fields.length
  const firstEdges = [0]
  for (let node = 0; node < count; node++) firstEdges.push((firstEdges[node] ?? 0) + 3 * edgeCountAt(node))

  function forEachReference(
    node: number,
    visit: (target: number, field: string, isOwner: boolean) => void,
  ): void {
    // The bundler puts an underscore before some class names.
    const name = strings[nameAt(node)]?.replace(/^_/, '') ?? ''
    // This table retains nothing, but Node.js 24 does not mark its references as weak.
    if (name === '(Internalized strings)') return
    const isInstance = typeOf(node) === 'object' && !containers.has(name)
    for (let at = firstEdges[node] ?? 0; at < (firstEdges[node + 1] ?? 0); at += 3) {
      const [type, field] = [edgeTypes[0][edges[at] ?? 0], strings[edges[at + 1] ?? 0]]
      const target = (edges[at + 2] ?? 0) / fields.length
      if (type === 'weak' || compilerTypes.has(typeOf(target))) continue
      if (type === 'context') visit(target, `variable ${field}`, true)
      else if (type !== 'property') visit(target, '', false)
      else visit(target, `${name}.${field}`, isInstance)
    }
  }

  const hidden = new Set<number>()
  for (let node = 0; node < count; node++)
    forEachReference(node, (target, field) => skipped.includes(field) && hidden.add(target))

  const census = new Map<string, number>()
  // A map also iterates over the entries that are added meanwhile, so this is a breadth-first search.
  const reached = new Map([[0, 'the root']])
  for (const [node, inherited] of reached)
    forEachReference(node, (target, field, isOwner) => {
      if (hidden.has(target)) return
      const owner = isOwner ? field : inherited
      if (dataTypes.has(typeOf(target))) census.set(owner, (census.get(owner) ?? 0) + 1)
      if (!reached.has(target)) reached.set(target, owner)
    })
  return census
}
