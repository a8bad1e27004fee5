import type { Env } from './env.js'

/**
 * Returns a new object ID: 25 characters of `[0-9a-z]`. It writes 17 random bytes in base 36, and drops the first and
 * the last digit. The top bit is set, so that there are always 27 digits.
 * Behaviour: moby/swarmkit identity/randomid.go.
 */
export function newId(env: Env): string {
  const bytes = env.randomBytes(17)
  bytes[0] = (bytes[0] ?? 0) | 0x80
  return BigInt(`0x${bytes.toString('hex')}`)
    .toString(36)
    .slice(1, 26)
}
