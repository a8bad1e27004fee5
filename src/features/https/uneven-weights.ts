/**
 * Returns slightly different load-balancing weights for a site's tasks, by task ID, for use during a canary update.
 * Equal weights give a strict round robin. If every second request of a client fails, one of two tasks would then get
 * all failures, and look broken. A similar pattern arises if some weights add up to another. So the weights are
 * fractional powers of 2, of which no sum equals another.
 */
export function unevenWeights(tasks: readonly { readonly id: string }[]): ReadonlyMap<string, number> {
  const ids = tasks.map(({ id }) => id).sort()
  return new Map(ids.map((id, at) => [id, Math.round(1000 * 2 ** (at / ids.length))]))
}
