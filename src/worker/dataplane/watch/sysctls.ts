import { closeSync, openSync, readSync } from 'node:fs'
import { libc } from '../../../env/libc.js'
import { sysctlPath } from '../apply/kernel.js'

/** Whether the kernel sends a notification when this sysctl changes. */
export const isNotified = (key: string): boolean => /\.(ip_forward|forwarding|rp_filter)$/.test(key)

/** Returns the device that a sysctl applies to, or `all` or `default`. */
export const deviceOfSysctl = (key: string): string => key.split('.')[3] ?? 'all'

const buffer = Buffer.alloc(64)

/** Reads a network namespace's sysctls. Keeps the files open, because opening costs far more than reading. */
export class Sysctls {
  readonly #namespace: string | undefined
  readonly #files = new Map<string, number>()

  /** @param namespace the network namespace's file, or undefined for the host's namespace. */
  constructor(namespace: string | undefined) {
    this.#namespace = namespace
  }

  /**
   * Finds the sysctls whose values differ from `applied`. Returns the expected values by key.
   * @param isChecked selects the keys to read.
   */
  differences(
    applied: ReadonlyMap<string, string>,
    isChecked: (key: string) => boolean,
  ): ReadonlyMap<string, string> {
    for (const key of this.#files.keys()) if (!applied.has(key)) this.#close(key)
    // Retry a failed read once, because the cached file descriptor becomes invalid when its device is recreated.
    const read = (key: string) => this.#read(key) ?? this.#read(key)
    return new Map([...applied].filter(([key, value]) => isChecked(key) && read(key) !== value))
  }

  close(): void {
    for (const key of this.#files.keys()) this.#close(key)
  }

  /** Reads a sysctl. Returns undefined if its device no longer exists. */
  #read(key: string): string | undefined {
    try {
      const fd =
        this.#files.get(key) ?? libc.inNamespace(this.#namespace, () => openSync(sysctlPath(key), 'r'))
      this.#files.set(key, fd)
      return buffer.toString('latin1', 0, readSync(fd, buffer, 0, buffer.length, 0)).trim()
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
      this.#close(key)
      return undefined
    }
  }

  #close(key: string): void {
    const fd = this.#files.get(key)
    if (fd !== undefined) closeSync(fd)
    this.#files.delete(key)
  }
}
