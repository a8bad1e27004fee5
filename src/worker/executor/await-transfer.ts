import { sleep, type Env } from '../../env/env.js'

/** The polling interval. It starts short, because a small layer arrives in a fraction of a second. */
const pollMs = (waitedMs: number) => Math.min(250, 20 + waitedMs / 10)

/**
 * Waits until the leader has copied an image to this node from another one. This is for images that no registry has.
 * There is no timeout: if the transfer fails, the leader rejects the task with the reason.
 */
export async function awaitImageTransfer(
  env: Env,
  hasImage: () => boolean | Promise<boolean>,
  signal: AbortSignal,
): Promise<void> {
  const startMs = env.monotonicMs()
  while (!(await hasImage())) await sleep(env, pollMs(env.monotonicMs() - startMs), signal)
}
