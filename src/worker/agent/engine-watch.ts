import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'

const lookEveryMs = 5000
/** Ping interval while pings are failing. */
const lookAgainMs = 1000
/** Timeout of one ping. It is long because an engine under load needs seconds per call. */
const responseTimeoutMs = 10_000
/** The longest time that a restart of the engine, or of the host's services, is expected to take. */
const waitTimeoutMs = 15_000

export interface EngineWatchListener {
  /** Called once per outage, when the engine has been down for too long. */
  onAway(reason: string): void
  onBack(): void
}

/** Pings the engine periodically and reports outages, except short ones. */
export class EngineWatch {
  readonly #env: Env
  readonly #ping: (signal: AbortSignal) => Promise<void>
  readonly #listener: EngineWatchListener
  /** Monotonic time at which the first of the consecutive failed pings began. */
  #awaySinceMs: number | undefined
  #isGone = false
  #stopped = false
  #cancel: () => void = () => undefined

  constructor(env: Env, ping: (signal: AbortSignal) => Promise<void>, listener: EngineWatchListener) {
    this.#env = env
    this.#ping = ping
    this.#listener = listener
  }

  start(): void {
    this.#later(lookEveryMs)
  }

  stop(): void {
    this.#stopped = true
    this.#cancel()
  }

  #later(delayMs: number): void {
    if (!this.#stopped) this.#cancel = this.#env.after(delayMs, () => void this.#look())
  }

  async #look(): Promise<void> {
    const beganMs = this.#env.monotonicMs()
    try {
      await this.#answers()
      this.#awaySinceMs = undefined
    } catch (error) {
      this.#awaySinceMs ??= beganMs
      const isLong = this.#env.monotonicMs() - this.#awaySinceMs >= waitTimeoutMs
      if (isLong && !this.#isGone && !this.#stopped) {
        this.#isGone = true
        this.#listener.onAway(errorText(error))
      }
    }
    if (this.#awaySinceMs === undefined && this.#isGone && !this.#stopped) {
      this.#isGone = false
      this.#listener.onBack()
    }
    this.#later(this.#awaySinceMs === undefined ? lookEveryMs : lookAgainMs)
  }

  /** Pings the engine. Rejects after a timeout, even if the ping ignores its abort signal. */
  #answers(): Promise<void> {
    return withDeadline(this.#env, responseTimeoutMs, (signal) =>
      Promise.race([
        this.#ping(signal),
        new Promise<never>((_resolve, reject) => {
          const text = `the container engine does not answer within ${responseTimeoutMs / 1000} s`
          signal.addEventListener('abort', () => reject(new Error(text)), { once: true })
        }),
      ]),
    )
  }
}
