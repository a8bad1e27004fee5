/**
 * Makes a pure function return its last result for an object, as long as the other arguments are the same too. Tables and
 * endpoints are immutable, and keep their identity while they do not change. So a plan reuses what it has made of them.
 */
export function remember<Key extends object, Rest extends readonly unknown[], Result>(
  compute: (key: Key, ...rest: Rest) => Result,
): (key: Key, ...rest: Rest) => Result {
  const results = new WeakMap<Key, { readonly rest: Rest; readonly result: Result }>()
  return (key, ...rest) => {
    const last = results.get(key)
    if (last?.rest.length === rest.length && last.rest.every((value, at) => value === rest[at]))
      return last.result
    const result = compute(key, ...rest)
    results.set(key, { rest, result })
    return result
  }
}
