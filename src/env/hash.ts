import type { Hash } from 'node:crypto'

/** Like that of `node:crypto`, but loads it on first use. `skep ps` hashes nothing, and would spend 5 ms on loading it. */
export function createHash(algorithm: string): Hash {
  return process.getBuiltinModule('node:crypto').createHash(algorithm)
}
