interface Snapshot {
  readonly snapshot: {
    readonly meta: {
      readonly node_fields: readonly string[]
      readonly node_types: readonly [readonly string[]]
    }
  }
  readonly nodes: readonly number[]
  readonly strings: readonly string[]
}

/** Numbers of objects by their class, such as `Timeout`, and of functions by their name. */
export type Census = ReadonlyMap<string, number>

/**
 * Classes that the census skips. The Raft log and event lists consist of them and shrink in steps, so only the heap
 * size covers them.
 */
const plainData = ['Object', 'Array', 'Buffer', 'ArrayBuffer']

/** @param text the contents of a `.heapsnapshot` file. */
export function censusOf(text: string): Census {
  const { snapshot, nodes, strings } = JSON.parse(text) as Snapshot
  const {
    node_fields: fields,
    node_types: [types],
  } = snapshot.meta
  const [typeAt, nameAt] = [fields.indexOf('type'), fields.indexOf('name')]
  const census = new Map<string, number>()
  for (let at = 0; at < nodes.length; at += fields.length) {
    const type = types[nodes[at + typeAt] ?? -1]
    const name = strings[nodes[at + nameAt] ?? -1] ?? ''
    // Skip anonymous functions, which also appear when code runs for the first time.
    if (
      (type !== 'object' && type !== 'closure') ||
      ['', 'native_bind', 'system / Context', ...plainData].includes(name)
    )
      continue
    const kind = type === 'closure' ? `${name}()` : name
    census.set(kind, (census.get(kind) ?? 0) + 1)
  }
  return census
}
