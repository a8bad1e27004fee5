import { readFile, stat } from 'node:fs/promises'

/**
 * Returns a string that is equal in two processes only if both see the same file at `path`. Returns undefined if this
 * process cannot reach the file, or does not run on Linux.
 */
export async function fileIdentity(path: string): Promise<string | undefined> {
  try {
    const bootId = await readFile('/proc/sys/kernel/random/boot_id', 'utf8')
    const { dev, ino } = await stat(path, { bigint: true })
    return `${bootId.trim()}:${dev}:${ino}`
  } catch {
    return undefined
  }
}
