/** Allocates numbers in sequence from `first` to `last`, and then wraps around. */
export class NumberSpace {
  readonly #first: number
  readonly #last: number
  readonly #taken = new Set<number>()
  #cursor: number

  constructor(first: number, last: number) {
    this.#first = first
    this.#last = last
    this.#cursor = first
  }

  /** Allocates the next free number. Returns undefined if none is free. */
  next(): number | undefined {
    const count = this.#last - this.#first + 1
    for (let tried = 0; tried < count; tried++) {
      const number = this.#cursor
      this.#cursor = number === this.#last ? this.#first : number + 1
      if (this.take(number)) return number
    }
    return undefined
  }

  /** Reserves a number, which may be outside the range. Returns false if it is in use. */
  take(number: number): boolean {
    if (this.#taken.has(number)) return false
    this.#taken.add(number)
    return true
  }

  /**
   * Marks a number from before a restart as taken. Allocation continues after that number, so that recently freed
   * numbers are not reused right away.
   */
  restore(number: number): void {
    if (this.take(number) && number >= this.#cursor && number <= this.#last)
      this.#cursor = number === this.#last ? this.#first : number + 1
  }

  free(number: number): void {
    this.#taken.delete(number)
  }
}
