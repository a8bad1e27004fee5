/**
 * Memoizes a pure function: caches the last result per first argument, and reuses it if the other arguments are
 * identical too. Comparing by identity works because network state is immutable, and unchanged objects are reused.
 */
export function remember<Key extends object, Rest extends readonly unknown[], Result>(
  compute: (key: Key, ...rest: Rest) => Result,
): (key: Key, ...rest: Rest) => Result {
  const results = new WeakMap<Key, { readonly rest: Rest; readonly result: Result }>()
  return (key, ...rest) => {
    const last = results.get(key)
    if (last !== undefined && areIdentical(last.rest, rest)) return last.result
    const result = compute(key, ...rest)
    results.set(key, { rest, result })
    return result
  }
}

function areIdentical(a: readonly unknown[], b: readonly unknown[]): boolean {
  for (const [at, value] of a.entries()) if (value !== b[at]) return false
  return a.length === b.length
}
