import type { EngineResponse } from '../../../client/transport.js'
import { inTime } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { SwarmError } from '../../../model/errors.js'
import type { LatestResponse } from '../interface.js'

/** How long to wait for the engine before using a cached response. List requests take about 1 s on a busy engine. */
const waitTimeoutMs = 2000
/** Maximum number of cached responses. Paths contain object names, so the cache could otherwise grow forever. */
const maxRemembered = 32

/** Makes GET requests with a deadline. If the engine is too slow, returns the path's previous response. */
export class LatestResponses {
  readonly #env: Env
  readonly #get: (path: string) => Promise<EngineResponse>
  readonly #last = new Map<string, EngineResponse>()
  /** Paths with an overdue request. No new request is sent for a path until that one finishes. */
  readonly #late = new Set<string>()

  constructor(env: Env, get: (path: string) => Promise<EngineResponse>) {
    this.#env = env
    this.#get = get
  }

  /**
   * Requests `path` from the engine, and falls back to the cached response if the engine is too slow.
   * @throws {SwarmError} DeadlineExceeded if the engine is too slow and nothing is cached. Also rethrows any error that
   * the request fails with before the deadline.
   */
  async ask(path: string): Promise<LatestResponse> {
    if (!this.#late.has(path)) {
      const asked = this.#get(path).then((response) => {
        if (response.status === 200) this.remember(path, response)
        return response
      })
      const response = await inTime(this.#env, waitTimeoutMs, asked)
      if (response !== undefined) return { ...response, isOld: false }
      this.#late.add(path)
      const onSettled = () => this.#late.delete(path)
      asked.then(onSettled, onSettled)
    }
    const last = this.#last.get(path)
    if (last !== undefined) return { ...last, isOld: true }
    const [name] = path.split('?')
    throw new SwarmError(
      'DeadlineExceeded',
      `the container engine has not answered GET ${name} within ${waitTimeoutMs / 1000} s`,
    )
  }

  last(path: string): EngineResponse | undefined {
    return this.#last.get(path)
  }

  remember(path: string, response: EngineResponse): void {
    this.#last.delete(path)
    this.#last.set(path, response)
    const [oldest] = this.#last.keys()
    if (this.#last.size > maxRemembered && oldest !== undefined) this.#last.delete(oldest)
  }
}
