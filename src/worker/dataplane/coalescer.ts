import { SerialQueue } from '../../env/serial-queue.js'

/**
 * Runs `work` one at a time. Calls during a run share the next one, which sees all changes made until it begins.
 */
export class Coalescer<T> {
  readonly #work: () => Promise<T>
  readonly #queue = new SerialQueue()
  #next: Promise<T> | undefined

  constructor(work: () => Promise<T>) {
    this.#work = work
  }

  get isIdle(): boolean {
    return this.#queue.isEmpty
  }

  run(): Promise<T> {
    this.#next ??= this.alone(() => {
      this.#next = undefined
      return this.#work()
    })
    return this.#next
  }

  /** Does something else while `work` does not run. */
  alone<R>(task: () => Promise<R>): Promise<R> {
    return this.#queue.run(task)
  }
}
