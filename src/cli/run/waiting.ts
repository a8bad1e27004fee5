// Shared by the two kinds of `skep run`, one-off tasks and cron jobs, to wait for their end.
import type { DaemonClient } from '../../client/daemon-client.js'
import { readLines } from '../../client/multiplexed.js'
import { Condition } from '../../env/condition.js'
import { open } from '../../routes/call.js'
import { env, pause } from '../env.js'

/** Exit codes to use when the job's container did not return one. They match those of `timeout` and `docker run`. */
export const exitCodes = { timedOut: 124, failed: 125 } as const

/** How often `watchChanges` yields even without a change. The caller's next request then notices a dead host. */
const recheckMs = 2000

/** Yields at once, and then whenever a service or one of its tasks may have changed, until `cancelled` aborts. */
export async function* watchChanges(
  api: Pick<DaemonClient, 'open'>,
  serviceId: string,
  cancelled = new AbortController().signal,
): AsyncGenerator<void> {
  const change = new Condition()
  const end = new AbortController()
  let hasChanged = false
  function note(): void {
    hasChanged = true
    change.notify()
  }
  async function listen(): Promise<void> {
    const { body } = await open(api, 'GET /skep/v1/watch', { signal: end.signal })
    // The stream does not report changes from before its start, so assume that there was one.
    note()
    for await (const line of readLines(body)) if (line.includes(serviceId)) note()
  }
  let listening: Promise<unknown> | undefined
  try {
    while (!cancelled.aborted) {
      // If the stream ends, open it again, at most once per `recheckMs`. Its errors can be ignored, because the
      // caller's next request fails for the same reason.
      listening ??= Promise.allSettled([listen(), pause(recheckMs, end.signal)]).then(() => {
        listening = undefined
      })
      hasChanged = false
      yield
      if (!hasChanged) await change.next(env, recheckMs, cancelled)
    }
  } finally {
    end.abort()
  }
}
