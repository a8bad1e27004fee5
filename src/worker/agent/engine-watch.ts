import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'

const pingEveryMs = 5000
/** Ping interval while pings are failing. */
const pingAgainMs = 1000
/** Timeout of one ping. It is long because an engine under load needs seconds per call. */
const responseTimeoutMs = 10_000
/** How long the engine may be unreachable before we report it as down. Long enough for a normal restart. */
const maxOutageMs = 15_000

export interface EngineWatchListener {
  /** Called once per outage, when the engine has been down for too long. */
  onDown(reason: string): void
  onUp(): void
}

/** Pings the engine periodically and reports outages, except short ones. */
export class EngineWatch {
  readonly #env: Env
  readonly #ping: (signal: AbortSignal) => Promise<void>
  readonly #listener: EngineWatchListener
  /** Monotonic time at which the first of the consecutive failed pings began. */
  #downSinceMs: number | undefined
  #isDown = false
  #stopped = false
  #cancel: () => void = () => undefined

  constructor(env: Env, ping: (signal: AbortSignal) => Promise<void>, listener: EngineWatchListener) {
    this.#env = env
    this.#ping = ping
    this.#listener = listener
  }

  start(): void {
    this.#later(pingEveryMs)
  }

  stop(): void {
    this.#stopped = true
    this.#cancel()
  }

  #later(delayMs: number): void {
    if (!this.#stopped) this.#cancel = this.#env.after(delayMs, () => void this.#check())
  }

  async #check(): Promise<void> {
    const beganMs = this.#env.monotonicMs()
    try {
      await this.#pingInTime()
      this.#downSinceMs = undefined
    } catch (error) {
      this.#downSinceMs ??= beganMs
      const isLong = this.#env.monotonicMs() - this.#downSinceMs >= maxOutageMs
      if (isLong && !this.#isDown && !this.#stopped) {
        this.#isDown = true
        this.#listener.onDown(errorText(error))
      }
    }
    if (this.#downSinceMs === undefined && this.#isDown && !this.#stopped) {
      this.#isDown = false
      this.#listener.onUp()
    }
    this.#later(this.#downSinceMs === undefined ? pingEveryMs : pingAgainMs)
  }

  /** Pings the engine. Rejects after a timeout, even if the ping ignores its abort signal. */
  #pingInTime(): Promise<void> {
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
