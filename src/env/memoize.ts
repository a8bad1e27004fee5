/** The number of strings whose results are kept. It suffices for a typical working set, such as all images of a cluster. */
const maxStrings = 256

/**
 * Caches the last result of a pure function for each first argument, and reuses it if the other arguments are identical
 * too. Objects are compared by identity, so they must be immutable. The result for an object is kept for as long as
 * that object lives. Do not pass the returned function to `map`, whose further arguments would defeat the cache.
 */
export function memoize<Key extends object | string, Rest extends readonly unknown[], Result>(
  compute: (key: Key, ...rest: Rest) => Result,
): (key: Key, ...rest: Rest) => Result {
  interface Known {
    readonly rest: Rest
    readonly result: Result
  }
  const ofStrings = new Map<string, Known>()
  const ofObjects = new WeakMap<object, Known>()
  return (key, ...rest) => {
    const last = typeof key === 'string' ? ofStrings.get(key) : ofObjects.get(key)
    if (last !== undefined && areIdentical(last.rest, rest)) return last.result
    const known = { rest, result: compute(key, ...rest) }
    if (ofStrings.size === maxStrings) ofStrings.clear()
    if (typeof key === 'string') ofStrings.set(key, known)
    else ofObjects.set(key, known)
    return known.result
  }
}

function areIdentical(a: readonly unknown[], b: readonly unknown[]): boolean {
  if (a.length !== b.length) return false
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false
  return true
}
