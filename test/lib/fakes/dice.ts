import { seededRandom } from './simulated-env.js'

/** Makes the same choices for the same seed. */
export class Dice {
  readonly #random: () => number

  constructor(seed: number) {
    this.#random = seededRandom(seed)
  }

  below(bound: number): number {
    return Math.floor(this.#random() * bound)
  }

  between(low: number, high: number): number {
    return low + this.below(high - low)
  }

  perMille(chance: number): boolean {
    return this.below(1000) < chance
  }

  chance(probability: number): boolean {
    return this.#random() < probability
  }

  /** Repeat a choice to make it more likely. */
  pick<const T>(list: readonly T[]): T {
    if (list.length === 0) throw new Error('nothing to pick from')
    return list[this.below(list.length)] as T
  }
}
