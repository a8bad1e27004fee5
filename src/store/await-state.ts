import { Condition } from '../env/condition.js'
import { withDeadline } from '../env/deadline.js'
import type { Env } from '../env/env.js'
import type { Store } from './store.js'

/** Waits until `holds` returns true after a commit, or until the timeout. */
export async function awaitState(
  env: Env,
  store: Store,
  timeoutMs: number,
  holds: () => boolean,
): Promise<void> {
  const committed = new Condition()
  const unwatch = store.watch(() => committed.notify())
  await withDeadline(env, timeoutMs, (signal) => committed.until(holds, signal))
  unwatch()
}
