import { pick, type Random } from '../../lib/fuzz/mutations.js'
import { seededRandom } from '../../lib/fakes/simulated-env.js'

/** Makes the same choices for the same seed. */
export class Dice {
  readonly #random: Random

  constructor(seed: number) {
    this.#random = seededRandom(seed)
  }

  chance(probability: number): boolean {
    return this.#random() < probability
  }

  /** Repeat a choice to make it more likely. */
  pick<const T>(choices: readonly T[]): T {
    return pick(this.#random, choices)
  }
}
