import { openSync, readSync } from 'node:fs'

// Kept open, because the DNS server later loses access to the file system.
const schedstat = openSync('/proc/thread-self/schedstat', 'r')
const buffer = Buffer.alloc(64)

/** Returns this thread's CPU time. Unlike the clock, it does not advance while other processes run. */
export function threadMs(): number {
  const length = readSync(schedstat, buffer, 0, buffer.length, 0)
  return Number.parseInt(buffer.toString('latin1', 0, length)) / 1e6
}
