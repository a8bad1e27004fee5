import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Host } from './host.js'

/** The group ID that marks the counted processes. Children inherit it, even if their parent exits first. */
const groupId = 4242
/** Numbers of the system call `acct`. */
const acctCalls: Readonly<Record<string, number>> = { x64: 163, arm64: 89 }
/** `struct acct_v3` */
const record = { bytes: 64, versionAt: 1, groupAt: 12, nameAt: 48 }

/**
 * Counts the processes that a daemon and its descendants run, however they start them. The kernel writes a record when a
 * process of the host ends (`man 2 acct`). Needs `accounting`.
 */
export class ProcessAccounting {
  readonly #host: Host
  readonly #path: string

  private constructor(host: Host) {
    this.#host = host
    this.#path = join(host.dir, 'accounting')
  }

  /** Turns on process accounting until the host stops. */
  static async start(host: Host): Promise<ProcessAccounting> {
    const accounting = new ProcessAccounting(host)
    writeFileSync(accounting.#path, '')
    const script = `syscall(${acctCalls[process.arch]}, $ARGV[0]) == 0 or die "acct: $!"`
    await host.exec('perl', '-e', script, accounting.#path)
    return accounting
  }

  /** The command line that runs a daemon on the host, and counts its processes. */
  readonly wrap: Host['wrap'] = (command, ...args) =>
    this.#host.wrap('setpriv', '--regid', String(groupId), '--keep-groups', command, ...args)

  /** The names of the programs that have ended, in that order. */
  ended(): readonly string[] {
    const file = readFileSync(this.#path)
    const names: string[] = []
    for (let at = 0; at + record.bytes <= file.length; at += record.bytes) {
      assert.equal(file[at + record.versionAt], 3, 'the kernel needs CONFIG_BSD_PROCESS_ACCT_V3')
      if (file.readUInt32LE(at + record.groupAt) !== groupId) continue
      names.push(file.toString('utf8', at + record.nameAt, at + record.bytes).replace(/\0.*/s, ''))
    }
    return names
  }
}
