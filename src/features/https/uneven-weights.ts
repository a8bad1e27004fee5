/**
 * Returns the weights of a site's serving tasks during a trial, by task ID. With equal weights, a client whose every
 * second request fails would send all of those to one of two tasks. Weights that add up to other weights have the same
 * effect, and no sum of these roots of 2 equals another.
 */
export function unevenWeights(tasks: readonly { readonly id: string }[]): ReadonlyMap<string, number> {
  const ids = tasks.map(({ id }) => id).sort()
  return new Map(ids.map((id, at) => [id, Math.round(1000 * 2 ** (at / ids.length))]))
}
