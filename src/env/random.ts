import type * as Crypto from 'node:crypto'

let loaded: typeof Crypto | undefined

/** Loads the module on first use. It takes 1 MB, and most helper processes and threads need no randomness. */
const crypto = () => (loaded ??= process.getBuiltinModule('node:crypto'))

/** From 0 to `bound - 1`. */
export const systemRandomInt = (bound: number): number => crypto().randomInt(bound)

/** A system call for each nonce and ID would cost more than sealing with it. */
const poolBytes = 8192

const pool = Buffer.alloc(poolBytes)
let used = poolBytes

/** Fresh bytes of the system's CSPRNG, fetched in advance a few thousand at a time. */
export function pooledRandomBytes(length: number): Buffer {
  if (length > poolBytes / 8) return crypto().randomFillSync(Buffer.alloc(length))
  if (used + length > poolBytes) {
    crypto().randomFillSync(pool)
    used = 0
  }
  const bytes = Buffer.from(pool.subarray(used, used + length))
  // Random bytes that were used do not stay in memory.
  pool.fill(0, used, used + length)
  used += length
  return bytes
}
