import { SerialQueue } from '../../env/serial-queue.js'

/** Runs `work` one call at a time. All requests that arrive during a run share a single follow-up run. */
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

  /** Runs `task` in the same queue as the coalesced `work` function, so that the two never overlap. */
  alone<R>(task: () => Promise<R>): Promise<R> {
    return this.#queue.run(task)
  }
}
