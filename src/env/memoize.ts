/** The cache size. It is large enough for a typical working set, such as all images of a cluster. */
const maxResponses = 256

/** Caches the latest results of a pure function of a string. Use it when thousands of tasks or nodes repeat an input. */
export function memoize<T>(fn: (text: string) => T): (text: string) => T {
  const responses = new Map<string, { readonly answer: T }>()
  return (text) => {
    let known = responses.get(text)
    if (known === undefined) {
      if (responses.size === maxResponses) responses.clear()
      responses.set(text, (known = { answer: fn(text) }))
    }
    return known.answer
  }
}
