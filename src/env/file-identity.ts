import { readFile, stat } from 'node:fs/promises'

/**
 * A text that is equal for two processes only if they see the very same file at this path.
 * @returns undefined if this process cannot reach the file, or does not run on Linux.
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
