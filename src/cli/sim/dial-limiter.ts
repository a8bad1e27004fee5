/** How many nodes of a crowd connect at a time. */
const dialsAtATime = 64

/**
 * Lets few nodes of one process connect at a time. Real nodes have a processor each. If all nodes of a crowd connected
 * at once, each would be so slow that it gave up. A node that does not get through tries again after its wait.
 */
export class DialLimiter {
  #dialling = 0

  /** @throws {Error} when enough others are connecting; what `dial` throws. */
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
