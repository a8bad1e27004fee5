/** The cache size. It is large enough for a typical working set, such as all images of a cluster. */
const maxResults = 256

/** Caches the latest results of a pure function of a string. Use it when thousands of tasks or nodes repeat an input. */
export function memoize<T>(fn: (text: string) => T): (text: string) => T {
  const results = new Map<string, { readonly result: T }>()
  return (text) => {
    let known = results.get(text)
    if (known === undefined) {
      if (results.size === maxResults) results.clear()
      results.set(text, (known = { result: fn(text) }))
    }
    return known.result
  }
}
