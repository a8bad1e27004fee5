/** Counting semaphores by key, which limit how many calls run at once. */
export class KeyedSemaphore {
  /**
   * One queue per key. Its first `limit` entries hold the permits, and the rest are waiting. Each entry is the function
   * that grants a permit to its caller.
   */
  readonly #queues = new Map<string, (() => void)[]>()

  /**
   * Waits for one of the key's `limit` permits.
   * @returns the function that releases it.
   * @throws the signal's reason if it aborts first.
   */
  take(key: string, limit: number, signal: AbortSignal): Promise<() => void> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      const queue = this.#queues.get(key) ?? []
      this.#queues.set(key, queue)
      const leave = () => {
        queue.splice(queue.indexOf(grant), 1)
        // Grant a permit to the entry that has moved into the last permitted position. If it already had one, this does
        // nothing.
        queue[limit - 1]?.()
        if (queue.length === 0) this.#queues.delete(key)
      }
      const giveUp = () => {
        leave()
        reject(signal.reason)
      }
      const grant = () => {
        signal.removeEventListener('abort', giveUp)
        resolve(leave)
      }
      if (queue.push(grant) <= limit) grant()
      else signal.addEventListener('abort', giveUp)
    })
  }
}
