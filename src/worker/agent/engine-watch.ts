import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'

const lookEveryMs = 5000
/** While something is wrong. */
const lookAgainMs = 1000
/** An engine that says nothing for so long is as good as gone. Ones under load take seconds for a call. */
const responseTimeoutMs = 10_000
/** Longest expected restart of the engine, or of its host's services. */
const waitTimeoutMs = 15_000

export interface EngineWatchListener {
  /** The engine has been away for too long. Called once, until it is back. */
  onAway(reason: string): void
  onBack(): void
}

/** Looks whether the engine is there. Short absences are sat out. */
export class EngineWatch {
  readonly #env: Env
  readonly #ping: (signal: AbortSignal) => Promise<void>
  readonly #listener: EngineWatchListener
  /** Monotonic: when the first of the looks in vain began. */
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

  /** @throws after a while, whatever the engine does. */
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
