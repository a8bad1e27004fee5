import { sleep, type Env } from '../../env/env.js'

const pollMs = 250

/**
 * Waits until the leader has copied a local image to this node. There is no timeout: if the copy fails, the leader
 * rejects the task with the reason.
 */
export async function awaitCopy(
  env: Env,
  hasImage: () => boolean | Promise<boolean>,
  signal: AbortSignal,
): Promise<void> {
  while (!(await hasImage())) await sleep(env, pollMs, signal)
}
