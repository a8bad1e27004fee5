import type { Env } from '../env/env.js'
import { badRequest } from '../model/errors.js'

const prefix = 'SWMKEY-1-'
/** The length of the unlock key, which encrypts the managers' keys at rest. */
export const unlockKeyBytes = 32

export function createUnlockKey(env: Env): Buffer {
  return env.randomBytes(unlockKeyBytes)
}

/** Formats an unlock key for users: `SWMKEY-1-` and 43 characters of base64. */
export function formatUnlockKey(key: Uint8Array): string {
  return prefix + Buffer.from(key).toString('base64').replace(/=+$/, '')
}

/**
 * @throws {SwarmError} InvalidArgument `invalid key string`.
 * Behaviour: moby/swarmkit manager/encryption/encryption.go, ParseHumanReadableKey.
 */
export function parseUnlockKey(text: string): Buffer {
  const digits = text.startsWith(prefix) ? text.slice(prefix.length) : ''
  const key = /^[A-Za-z0-9+/]{43}$/.test(digits) ? Buffer.from(digits, 'base64') : Buffer.alloc(0)
  if (key.length !== unlockKeyBytes) throw badRequest('invalid key string')
  return key
}
