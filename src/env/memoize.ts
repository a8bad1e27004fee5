/** Enough for what is in use at one time, as the images of a cluster. */
const maxResponses = 256

/** A pure function of a text that remembers its latest answers: for questions that thousands of tasks or nodes repeat. */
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
