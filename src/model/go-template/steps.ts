/** Searching or copying text is much cheaper than parsing, formatting or escaping it. */
const charactersPerStep = { copy: 200, work: 5 }

/** A `RangeError`, like a stack overflow, so that it passes the handlers of ordinary template errors. */
export class OutOfSteps extends RangeError {}

/**
 * Limits the time and memory of templates. Go has no such limit. One step takes about a microsecond. Callers charge
 * steps before they do the work, so that no single call can exceed the limit by much.
 */
export class Steps {
  readonly #most: number
  #taken = 0

  constructor(most: number) {
    this.#most = most
  }

  /** @throws {OutOfSteps} like the other methods. */
  take(count = 1): void {
    this.#taken += count
    if (this.#taken > this.#most)
      throw new OutOfSteps(`the templates together take more than ${this.#most} steps`)
  }

  copy(characters: number): void {
    this.take(characters / charactersPerStep.copy)
  }

  chargeCharacters(characters: number): void {
    this.take(characters / charactersPerStep.work)
  }
}
