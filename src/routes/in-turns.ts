/** Starts `work` on each item as soon as the one that many places before has ended. */
export function inTurns<T, R>(
  items: readonly T[],
  atOnce: number,
  work: (item: T) => Promise<R>,
): Promise<R>[] {
  const started: Promise<R>[] = []
  for (const [at, item] of items.entries()) {
    const before = started[at - atOnce]
    started.push(before === undefined ? work(item) : before.then(() => work(item)))
  }
  return started
}
