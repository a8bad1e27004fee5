/**
 * Returns the weights of a site's serving tasks while a canary is judged, by task ID. With equal weights, a client
 * whose every second request fails would send all its failures to one of two tasks. The same happens if some weights
 * add up to another, so these are roots of 2, of which no sum equals another.
 */
export function unevenWeights(tasks: readonly { readonly id: string }[]): ReadonlyMap<string, number> {
  const ids = tasks.map(({ id }) => id).sort()
  return new Map(ids.map((id, at) => [id, Math.round(1000 * 2 ** (at / ids.length))]))
}
