import { closeSync, openSync, readSync } from 'node:fs'
import type { KernelEntry } from '../apply/entries.js'

/** The kernel sends a notification when one of these changes. */
export const isNotified = (key: string): boolean => /\.(ip_forward|forwarding|rp_filter)$/.test(key)

/** The device of a sysctl, or `all` or `default`. */
export const deviceOfSysctl = (key: string): string => key.split('.')[3] ?? 'all'

const buffer = Buffer.alloc(64)

/**
 * Names a sysctl of this thread's network namespace that differs from `applied`, if there is one.
 * @param isChecked selects the keys to read.
 */
export function changedSysctl(applied: KernelEntry, isChecked: (key: string) => boolean): string | undefined {
  for (const [key, value] of applied) if (isChecked(key) && read(key) !== value) return `sysctl ${key}`
  return undefined
}

/** Undefined if the device is gone. */
function read(key: string): string | undefined {
  try {
    const fd = openSync(`/proc/sys/${key.replaceAll('.', '/')}`, 'r')
    try {
      return buffer.toString('latin1', 0, readSync(fd, buffer)).trim()
    } finally {
      closeSync(fd)
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}
