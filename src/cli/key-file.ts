import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { formatUnlockKey, parseUnlockKey } from '../ca/unlock-key.js'

export const newKey = (): string => formatUnlockKey(randomBytes(32))

/**
 * Reads an unlock key or backup key from a file.
 * @throws {Error} if the file cannot be read, or does not contain a key.
 */
export function readKeyFile(path: string): string {
  const text = readFileSync(path, 'utf8').trim()
  try {
    parseUnlockKey(text)
  } catch (error) {
    throw new Error(`${path} holds no key: it should be SWMKEY-1- and 43 characters`, { cause: error })
  }
  return text
}

/** Writes a new key into the file, unless it exists. @returns whether it is new. */
export function ensureKeyFile(path: string): boolean {
  const isNew = !existsSync(path)
  if (isNew) writeFileSync(path, `${newKey()}\n`, { mode: 0o600, flag: 'wx', flush: true })
  return isNew
}
