/** Searching or copying text is much cheaper than parsing, formatting or escaping it. */
const charactersPerStep = { copy: 200, work: 5 }

/**
 * Thrown when the budget is used up. It is a `RangeError`, like a stack overflow, because the evaluator rethrows those
 * instead of reporting them as the error of a template function.
 */
export class OutOfSteps extends RangeError {}

/**
 * A budget of work that limits the time and memory which a user's Go templates can consume. Go has no such limit. One
 * step takes about a microsecond. Callers charge steps before they do the work, so that no single call can exceed the
 * limit by much.
 */
export class Steps {
  readonly #most: number
  #taken = 0

  constructor(most: number) {
    this.#most = most
  }

  /** @throws {OutOfSteps} if the budget is used up. The other methods throw it too. */
  take(count = 1): void {
    this.#taken += count
    if (this.#taken > this.#most)
      throw new OutOfSteps(`the templates together take more than ${this.#most} steps`)
  }

  /** Charges for searching or copying this many characters. */
  copy(characters: number): void {
    this.take(characters / charactersPerStep.copy)
  }

  /** Charges for parsing, formatting or escaping this many characters. */
  chargeCharacters(characters: number): void {
    this.take(characters / charactersPerStep.work)
  }
}
