/**
 * Returns a generator of uniform integers in [0, bound) that repeats for the same seed. It uses mulberry32, whose 32
 * bits of state are enough to choose nodes.
 */
export function seededRandomInt(seed: number): (bound: number) => number {
  let state = seed >>> 0
  return (bound) => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return Math.floor((((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32) * bound)
  }
}
