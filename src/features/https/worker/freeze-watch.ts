import { sleep, type Env } from '../../../env/env.js'
import type { TaskManager } from '../../../worker/agent/task-manager.js'

const intervalMs = 1000
/** A proxy is frozen if it uses no CPU time for this long, while a request waits. */
const stillMs = 1000
/** A proxy's CPU time is watched only once a probe has taken this long. */
const usualResponseMs = 200

/**
 * Detects frozen proxies on this node: Traefik containers that are paused, or stopped by a signal. The kernel still
 * accepts their connections, so this class sends each proxy a request, and watches its CPU time if no response comes.
 * A proxy that is only slow does not count: taking it out would drop its clients' connections and overload the next
 * proxy.
 */
export class FreezeWatch {
  readonly #env: Env
  readonly #proxies: () => readonly TaskManager[]
  readonly #ask: (proxy: TaskManager) => Promise<unknown> | undefined
  /** The proxies with a probe in flight. */
  readonly #asked = new Set<TaskManager>()
  #cancelTimer: (() => void) | undefined

  /** @param ask sends a request that the proxy itself responds to. Returns undefined if there is none yet. */
  constructor(
    env: Env,
    proxies: () => readonly TaskManager[],
    ask: (proxy: TaskManager) => Promise<unknown> | undefined,
  ) {
    this.#env = env
    this.#proxies = proxies
    this.#ask = ask
  }

  start(): void {
    this.#cancelTimer ??= this.#env.after(intervalMs, () => {
      this.#cancelTimer = undefined
      this.start()
      for (const proxy of this.#proxies()) if (!this.#asked.has(proxy)) void this.#check(proxy)
    })
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }

  async #check(proxy: TaskManager): Promise<void> {
    const response = this.#ask(proxy)
    if (response === undefined) return
    this.#asked.add(proxy)
    let isOpen = true
    const cancel = this.#env.after(usualResponseMs, () => void this.#watchCpu(proxy, () => isOpen))
    try {
      await response
      proxy.hooks.proxy.setFrozen(false)
    } catch (error) {
      // The task's own checks report a proxy that has ended, or does not listen.
      this.#env.log.debug({ err: error }, 'cannot reach a proxy')
    }
    cancel()
    isOpen = false
    this.#asked.delete(proxy)
  }

  async #watchCpu(proxy: TaskManager, isWaiting: () => boolean): Promise<void> {
    for (let before = await proxy.hooks.usage.measure(); isWaiting();) {
      await sleep(this.#env, stillMs)
      const now = await proxy.hooks.usage.measure()
      const isStill = now === undefined ? proxy.hooks.pause.isPaused : now.cpuSeconds === before?.cpuSeconds
      if (isWaiting() && isStill) return proxy.hooks.proxy.setFrozen(true)
      before = now
    }
  }
}
