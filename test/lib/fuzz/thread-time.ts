import { openSync, readSync } from 'node:fs'

// Stays open, because the DNS server gives up its root folder.
const schedstat = openSync('/proc/thread-self/schedstat', 'r')
const buffer = Buffer.alloc(64)

/** Processor time of this thread. Unlike the clock, it stands still while other processes run. */
export function threadMs(): number {
  const length = readSync(schedstat, buffer, 0, buffer.length, 0)
  return Number.parseInt(buffer.toString('latin1', 0, length)) / 1e6
}
