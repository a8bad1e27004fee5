import { abortable } from '../../env/abortable.js'
import { withDeadline } from '../../env/deadline.js'
import { sleep, type Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'

const pingIntervalMs = 5000
/** Ping interval while pings are failing. */
const retryIntervalMs = 1000
/** Timeout of one ping. It is long because an engine under load needs seconds per call. */
const responseTimeoutMs = 10_000
/** How long the engine may be unreachable before we report it as down. Long enough for a normal restart. */
const maxOutageMs = 15_000

type Ping = (signal: AbortSignal) => Promise<void>

export interface EngineWatchListener {
  /** Called once per outage, when the engine has been down for too long. */
  onDown(reason: string): void
  onUp(): void
}

/** Pings the engine periodically until `stopped` aborts, and reports outages, except short ones. */
export async function watchEngine(
  env: Env,
  ping: Ping,
  listener: EngineWatchListener,
  stopped: AbortSignal,
): Promise<void> {
  /** Monotonic time at which the first of the consecutive failed pings began. */
  let downSinceMs: number | undefined
  let wasDown = false
  for (;;) {
    await sleep(env, downSinceMs === undefined ? pingIntervalMs : retryIntervalMs, stopped).catch(
      () => undefined,
    )
    if (stopped.aborted) return
    const beganMs = env.monotonicMs()
    const problem = await checkPing(env, ping)
    if (stopped.aborted) return
    downSinceMs = problem === undefined ? undefined : (downSinceMs ?? beganMs)
    const isDown = downSinceMs !== undefined && env.monotonicMs() - downSinceMs >= maxOutageMs
    if (isDown === wasDown) continue
    wasDown = isDown
    if (problem === undefined) listener.onUp()
    else listener.onDown(problem)
  }
}

/** Pings the engine, and returns the error's text, or undefined on success. Times out even if the ping ignores its signal. */
function checkPing(env: Env, ping: Ping): Promise<string | undefined> {
  const timeoutText = `the container engine does not answer within ${responseTimeoutMs / 1000} s`
  return withDeadline(env, responseTimeoutMs, (deadline) =>
    abortable(deadline, ping(deadline)).then(
      () => undefined,
      (error: unknown) => (deadline.aborted ? timeoutText : errorText(error)),
    ),
  )
}
