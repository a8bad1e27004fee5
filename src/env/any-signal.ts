/** Aborts when the first of several signals does, with its reason. */
export interface AnySignal {
  readonly signal: AbortSignal
  /** Makes the sources forget the signal, without aborting it. Not needed if one of them is sure to abort. */
  readonly release: () => void
}

/** One listener on a source serves all its followers: an `EventTarget` warns of many, and searches them in turn. */
const followersBySource = new WeakMap<AbortSignal, Set<(reason: unknown) => void>>()

/**
 * Takes the place of `AbortSignal.any`, which leaks in Node.js 20: a source keeps a record of each signal that was ever
 * made from it, and a signal that has a listener is never collected, even after it aborted.
 */
export function anySignal(sources: readonly AbortSignal[]): AnySignal {
  const controller = new AbortController()
  const release = () => {
    for (const source of sources) followersBySource.get(source)?.delete(abort)
  }
  const abort = (reason: unknown) => {
    release()
    controller.abort(reason)
  }
  const aborted = sources.find((source) => source.aborted)
  if (aborted === undefined) for (const source of sources) followersOf(source).add(abort)
  else controller.abort(aborted.reason)
  return { signal: controller.signal, release }
}

/** Runs `work` with a signal that aborts when one of `sources` does, until the work has ended. */
export async function withAnySignal<T>(
  sources: readonly AbortSignal[],
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { signal, release } = anySignal(sources)
  try {
    return await work(signal)
  } finally {
    release()
  }
}

function followersOf(source: AbortSignal): Set<(reason: unknown) => void> {
  const known = followersBySource.get(source)
  if (known !== undefined) return known
  const followers = new Set<(reason: unknown) => void>()
  followersBySource.set(source, followers)
  source.addEventListener('abort', () => followers.forEach((abort) => abort(source.reason)), { once: true })
  return followers
}
