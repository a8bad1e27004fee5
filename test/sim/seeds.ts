// `npm run soak` runs each test file that imports this one, with a random first seed.
const factor = Number(process.env['SKEP_SIM_FACTOR'] ?? 1)

export const firstSeed = Number(process.env['SKEP_SIM_FIRST_SEED'] ?? 1)

/**
 * Returns how many seeds a test plays.
 * @param inGate the number for `npm test` and the system tests.
 * @param inSoak the number at the factor 10 of `npm run soak`. A file's seeds should take a core two minutes at most.
 */
export function seedCount(inGate: number, inSoak = 10 * inGate): number {
  return factor === 1 ? inGate : Math.ceil((inSoak * factor) / 10)
}

/** Returns `seedCount` seeds from `firstSeed` on. */
export function seeds(inGate: number, inSoak?: number): readonly number[] {
  return Array.from({ length: seedCount(inGate, inSoak) }, (_, at) => firstSeed + at)
}
