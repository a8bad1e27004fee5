import { closeSync, openSync, readSync } from 'node:fs'
import type { KernelEntry } from '../apply/entries.js'

/** Whether the kernel sends a notification when this sysctl changes. */
export const isNotified = (key: string): boolean => /\.(ip_forward|forwarding|rp_filter)$/.test(key)

/** Returns the device that a sysctl applies to, or `all` or `default`. */
export const deviceOfSysctl = (key: string): string => key.split('.')[3] ?? 'all'

const buffer = Buffer.alloc(64)

/** Reads a network namespace's sysctls. Keeps the files open, because opening costs far more than reading. */
export class Sysctls {
  readonly #inNamespace: (open: () => number) => number
  readonly #files = new Map<string, number>()

  /** @param inNamespace runs the given function inside the network namespace, and returns its result. */
  constructor(inNamespace: (open: () => number) => number) {
    this.#inNamespace = inNamespace
  }

  /**
   * Finds the sysctls whose values differ from `applied`. Returns the expected settings, e.g. `net.ipv4.ip_forward=1`.
   * @param isChecked selects the keys to read.
   */
  differences(applied: KernelEntry, isChecked: (key: string) => boolean): readonly string[] {
    for (const key of this.#files.keys()) if (!applied.has(key)) this.#close(key)
    const settings: string[] = []
    for (const [key, value] of applied) {
      // Retry a failed read once, because the cached file descriptor becomes invalid when its device is recreated.
      if (isChecked(key) && (this.#read(key) ?? this.#read(key)) !== value) settings.push(`${key}=${value}`)
    }
    return settings
  }

  close(): void {
    for (const key of this.#files.keys()) this.#close(key)
  }

  /** Reads a sysctl. Returns undefined if its device no longer exists. */
  #read(key: string): string | undefined {
    try {
      const fd =
        this.#files.get(key) ??
        this.#inNamespace(() => openSync(`/proc/sys/${key.replaceAll('.', '/')}`, 'r'))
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
