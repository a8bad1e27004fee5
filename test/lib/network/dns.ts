import { fileURLToPath } from 'node:url'
import { CallProcess } from '../hosts/call-process.js'
import type { DnsCalls } from './dns-process.js'
import type { Machine } from '../hosts/machine.js'

export type DnsPeer = CallProcess<DnsCalls>

/** Starts `dns-process.ts` in a network namespace of the machine. It ends with the machine. */
export function dnsPeer({ wrap }: Pick<Machine, 'wrap'>, namespace = '/proc/1/ns/net'): DnsPeer {
  const program = fileURLToPath(new URL('./dns-process.js', import.meta.url))
  return new CallProcess((...line) => wrap('nsenter', `--net=${namespace}`, ...line), program)
}
