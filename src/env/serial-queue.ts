/** Runs tasks one after the other, in the order of the calls. A task that fails does not keep the next one from running. */
export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve()
  #length = 0

  get isEmpty(): boolean {
    return this.#length === 0
  }

  /** Queues `task`, and settles with its result or its error. */
  run<T>(task: () => T | Promise<T>): Promise<T> {
    this.#length++
    const done = this.#last.then(task).finally(() => {
      this.#length--
    })
    // An idle queue must not keep its last result alive.
    this.#last = done.then(
      () => undefined,
      () => undefined,
    )
    return done
  }

  /** Resolves when all tasks queued so far have finished or failed. */
  async idle(): Promise<void> {
    await this.#last
  }
}
