import { isDeepStrictEqual } from 'node:util'
import type { Env } from '../../../env/env.js'
import type { PortFault, PortWait } from '../../../model/objects.js'
import { listenTimeoutMs, type Controller } from '../../executor/interface.js'

/**
 * Limits the status reports about one wait. Each causes a Raft write, and a container may keep changing its sockets.
 */
const maxFaultReports = 10

/**
 * Waits until a running container accepts connections, so that it gets no traffic too early. If that takes longer than
 * `listenTimeoutMs`, it reports a timeout and keeps waiting. The report may have a fault, which is the reason why the
 * container is not ready, such as "listens on 127.0.0.1:80 only".
 */
export class ListeningWatch {
  readonly #env: Env
  readonly #onResult: (wait: PortWait | undefined) => void
  #isWaiting = false
  #stop: () => void = () => undefined

  /**
   * @param onResult called when the wait times out, and again if the fault changes after that. Called with undefined
   * once the container is ready, or cannot be checked.
   */
  constructor(env: Env, onResult: (wait: PortWait | undefined) => void) {
    this.#env = env
    this.#onResult = onResult
  }

  /** Whether we are still waiting for the container to accept connections. */
  get isWaiting(): boolean {
    return this.#isWaiting
  }

  /**
   * Starts the watch. Does nothing if it is already waiting, or if the executor cannot list sockets.
   * @param fault the last known fault, which is reported until a check gives a new result.
   * @param isFirstStart see `Controller.listening`.
   */
  start(controller: Controller, fault?: PortFault, isFirstStart = false): void {
    if (this.#isWaiting || controller.listening === undefined) return
    this.stop()
    const abort = new AbortController()
    let reports = 0
    const report = () => {
      reports++
      this.#onResult({ kind: 'timed-out', ...(fault && { fault }) })
    }
    const onFault = (next: PortFault | undefined) => {
      if (isDeepStrictEqual(next, fault) || abort.signal.aborted) return
      fault = next
      if (reports > 0 && reports < maxFaultReports) report()
    }
    const end = () => {
      if (abort.signal.aborted) return
      cancelTimer()
      this.#isWaiting = false
      this.#onResult(undefined)
    }
    const cancelTimer = this.#env.after(listenTimeoutMs, report)
    this.#isWaiting = true
    this.#stop = () => {
      cancelTimer()
      abort.abort(new Error('the agent no longer waits for the container to listen'))
    }
    controller.listening(abort.signal, onFault, isFirstStart).then(end, (error: unknown) => {
      if (abort.signal.aborted) return
      this.#env.log.warn(
        { err: error },
        'cannot check whether a container listens on its ports; sending it connections anyway',
      )
      end()
    })
  }

  stop(): void {
    this.#isWaiting = false
    this.#stop()
  }
}
