import type { Env } from '../../env/env.js'
import { listenTimeoutMs, type Controller } from '../executor/interface.js'

/** `portless` means that the container did not open a port in time. If it opens one later, `listening` follows. */
export type ListeningResult = 'listening' | 'portless'

/** Watches a running container until it accepts connections. */
export class ListeningWatch {
  readonly #env: Env
  readonly #onResult: (result: ListeningResult) => void
  #stop: (() => void) | undefined

  constructor(env: Env, onResult: (result: ListeningResult) => void) {
    this.#env = env
    this.#onResult = onResult
  }

  /** Whether we are still waiting for the container to accept connections. */
  get isWaiting(): boolean {
    return this.#stop !== undefined
  }

  /** Starts the watch. Does nothing if it is already running, or if the executor cannot list sockets. */
  start(controller: Controller): void {
    if (this.isWaiting || controller.listening === undefined) return
    const abort = new AbortController()
    const stop = () => {
      cancelTimer()
      this.#stop = undefined
      abort.abort(new Error('nobody waits for the container to listen any more'))
    }
    const end = () => {
      if (this.#stop !== stop) return
      stop()
      this.#onResult('listening')
    }
    const cancelTimer = this.#env.after(listenTimeoutMs, () => this.#onResult('portless'))
    this.#stop = stop
    controller.listening(abort.signal).then(end, (error: unknown) => {
      if (abort.signal.aborted) return
      this.#env.log.warn(
        { err: error },
        'cannot check whether a container listens on its ports; sending it connections anyway',
      )
      end()
    })
  }

  stop(): void {
    this.#stop?.()
  }
}
