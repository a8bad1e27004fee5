import type { Hash } from 'node:crypto'

/**
 * Like `createHash` of `node:crypto`, but loads that module only on first use. Commands such as `skep ps` hash nothing,
 * and would otherwise spend 5 ms on loading it.
 */
export function createHash(algorithm: string): Hash {
  return process.getBuiltinModule('node:crypto').createHash(algorithm)
}
