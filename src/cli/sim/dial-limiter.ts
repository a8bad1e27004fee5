/** How many simulated nodes may connect at the same time. */
const dialsAtATime = 64

/**
 * Limits how many simulated nodes connect at the same time. They share one process, so they would all time out if they
 * connected at once. A refused node retries after its usual backoff.
 */
export class DialLimiter {
  #dialling = 0

  /**
   * Calls `dial` unless the limit is reached.
   * @throws {Error} if too many other nodes are connecting, or `dial` fails.
   */
  async pass<T>(dial: () => Promise<T>): Promise<T> {
    if (this.#dialling >= dialsAtATime) throw new Error('other nodes of this process are connecting')
    this.#dialling++
    try {
      return await dial()
    } finally {
      this.#dialling--
    }
  }
}
