import { join } from 'node:path'
import { inTime } from '../../env/deadline.js'
import { sleep } from '../../env/env.js'
import type { IoEnv } from '../../env/io.js'
import { errorText } from '../../model/errors.js'
import type { Host } from './host.js'

/** Limits the wait for the engine. It includes the time that containers have to stop. */
const engineTimeoutMs = 15_000
const retryMs = 1000

/**
 * Removes the containers and networks of a swarm that this node no longer belongs to. It needs none of the swarm's
 * files, so it works in every state of the node.
 */
export class HostCleanup {
  readonly #env: IoEnv
  readonly #host: Host
  /** This file exists while the engine may still have such containers. */
  readonly #markerPath: string
  #abort = new AbortController()

  constructor(env: IoEnv, host: Host, dataRoot: string) {
    this.#env = env
    this.#host = host
    this.#markerPath = join(dataRoot, 'unfinished-leave')
  }

  /**
   * Cleans the host. If the engine is down or hangs, this continues in the background, also after a restart of skepd.
   * @returns how many containers it has removed so far.
   */
  async run(): Promise<number> {
    const signal = this.#renewSignal()
    const outcome = await inTime(this.#env, engineTimeoutMs, this.#clearEngine(signal)).catch(errorText)
    await this.#host.network.remove()
    if (typeof outcome === 'number') return outcome
    this.#env.log.warn(
      { err: outcome ?? 'the engine is slow to answer' },
      'could not remove the containers and networks of the swarm; retrying until the engine answers',
    )
    await this.#env.files.write(this.#markerPath, '', 0o600).catch((error: unknown) => {
      this.#env.log.warn({ err: error }, 'a restart of skepd would end these retries')
    })
    void this.#retry(signal)
    return 0
  }

  /** Continues an unfinished cleanup in the background, if there is one. */
  resume(): void {
    if (this.#isUnfinished) void this.#retry(this.#renewSignal())
  }

  pause(): void {
    this.#abort.abort()
  }

  /**
   * Marks the cleanup as done. A node that joins a swarm may call this early, because its agent removes old tasks
   * itself.
   */
  async finish(): Promise<void> {
    if (this.#isUnfinished) await this.#env.files.remove(this.#markerPath)
  }

  get #isUnfinished(): boolean {
    return this.#env.files.size(this.#markerPath) !== undefined
  }

  #renewSignal(): AbortSignal {
    this.pause()
    this.#abort = new AbortController()
    return this.#abort.signal
  }

  async #retry(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await sleep(this.#env, retryMs, signal)
        await this.#clearEngine(signal)
        return this.#env.log.info({}, 'removed the containers and networks of the former swarm')
      } catch (error) {
        this.#env.log.debug({ err: error }, 'could not clean up after the former swarm yet')
      }
    }
  }

  async #clearEngine(signal: AbortSignal): Promise<number> {
    const { executor } = this.#host
    const removed = await executor.removeFormerTasks(undefined, signal)
    signal.throwIfAborted()
    await executor.removeNetworks?.()
    await this.finish()
    return removed
  }
}
