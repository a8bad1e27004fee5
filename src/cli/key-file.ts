import { randomBytes } from 'node:crypto'
import { existsSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { formatUnlockKey, parseUnlockKey } from '../ca/unlock-key.js'
import { systemFiles } from '../env/system-files.js'
import { readTextFile } from '../client/user-file.js'

export const newKey = (): string => formatUnlockKey(randomBytes(32))

/**
 * Reads an unlock key or backup key from a file.
 * @throws {Error} if the file cannot be read, or does not contain a key.
 */
export function readKeyFile(path: string): string {
  const text = readTextFile(path).trim()
  try {
    parseUnlockKey(text)
  } catch (error) {
    throw new Error(`${path} holds no key: it should be SWMKEY-1- and 43 characters`, { cause: error })
  }
  return text
}

/** Writes a key into the file and flushes it, unless the file exists. @returns whether it is new. */
export async function ensureKeyFile(path: string, key = newKey()): Promise<boolean> {
  if (existsSync(path)) return false
  writeFileSync(path, `${key}\n`, { mode: 0o600, flag: 'wx', flush: true })
  await systemFiles.syncDirectory(dirname(path))
  return true
}
