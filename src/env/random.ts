import type * as Crypto from 'node:crypto'

let loaded: typeof Crypto | undefined

/** Loads `node:crypto` on first use. It needs 1 MB of memory, and most helper processes and threads never use it. */
const crypto = () => (loaded ??= process.getBuiltinModule('node:crypto'))

/** Returns a random integer from 0 to `bound - 1`. */
export const systemRandomInt = (bound: number): number => crypto().randomInt(bound)

/** Random bytes are pooled, because a system call for each nonce would cost more than the encryption itself. */
const poolBytes = 8192

const pool = Buffer.alloc(poolBytes)
let used = poolBytes

/** Returns fresh bytes from the system's CSPRNG, taken from a prefetched pool. */
export function pooledRandomBytes(length: number): Buffer {
  if (length > poolBytes / 8) return crypto().randomFillSync(Buffer.alloc(length))
  if (used + length > poolBytes) {
    crypto().randomFillSync(pool)
    used = 0
  }
  const bytes = Buffer.from(pool.subarray(used, used + length))
  // Erase the used bytes, so that no copy of a key stays in the pool.
  pool.fill(0, used, used + length)
  used += length
  return bytes
}
