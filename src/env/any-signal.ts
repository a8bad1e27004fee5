/** A signal that aborts as soon as one of its sources does, with that source's reason. */
export interface AnySignal {
  readonly signal: AbortSignal
  /** Detaches the signal from its sources without aborting it. Not needed if a source is sure to abort. */
  readonly release: () => void
}

/**
 * The listeners of each source signal. They all run from one real `abort` listener, because `EventTarget` gets slow and
 * prints a warning when it has many.
 */
const followersBySource = new WeakMap<AbortSignal, Set<(reason: unknown) => void>>()

/**
 * Replaces `AbortSignal.any`, which leaks in Node.js 20: a source remembers every signal derived from it, and a signal
 * with a listener is never garbage-collected, even after it has aborted.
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
  if (aborted === undefined) for (const source of sources) getFollowers(source).add(abort)
  else controller.abort(aborted.reason)
  return { signal: controller.signal, release }
}

/** Runs `work` with a signal that aborts when one of `sources` does. Releases the signal afterwards. */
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

function getFollowers(source: AbortSignal): Set<(reason: unknown) => void> {
  const known = followersBySource.get(source)
  if (known !== undefined) return known
  const followers = new Set<(reason: unknown) => void>()
  followersBySource.set(source, followers)
  source.addEventListener('abort', () => followers.forEach((abort) => abort(source.reason)), { once: true })
  return followers
}
