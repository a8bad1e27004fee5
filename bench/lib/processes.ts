import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { skepdPath } from '../../test/lib/programs.js'
import type { Target } from './target.js'

const startTimeoutMs = 60_000
const startPollMs = 10
const waitMs = 180_000
/** The kernel counts processor time in hundredths of a second, whatever its own clock is. */
const msPerTick = 10

/** A skepd that is in no swarm. @throws {Error} with its last words when it does not come up. */
export function startSkepd(target: Target, flags: string, children: ChildProcess[]): Promise<ChildProcess> {
  return startDaemon(target, [process.execPath, skepdPath, ...flags.split(' ')], children)
}

/** Resolves when the daemon answers. @throws {Error} with its last words when it does not. */
export async function startDaemon(
  target: Target,
  [command = '', ...args]: readonly string[],
  children: ChildProcess[],
): Promise<ChildProcess> {
  const child = spawn(command, args, { stdio: ['ignore', 'ignore', 'pipe'] })
  children.push(child)
  let words = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => (words = (words + text).slice(-2000)))
  const deadlineMs = performance.now() + startTimeoutMs
  for (;;) {
    try {
      await target.call('GET', '/_ping')
      return child
    } catch (error) {
      if (child.exitCode !== null || performance.now() > deadlineMs) {
        child.kill('SIGKILL')
        throw new Error(`${target.name} did not come up:\n${words}`, { cause: error })
      }
      await delay(startPollMs)
    }
  }
}

/** The latest first. Nothing of them should stay, and `unshare` obeys no other signal. */
export async function killAll(children: readonly ChildProcess[]): Promise<void> {
  for (const child of children.toReversed()) await end(child, 'SIGKILL')
}

export async function end(child: ChildProcess, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const gone = once(child, 'exit')
  child.kill(signal)
  await gone
}

/** Asks until it is so; a call that fails is repeated. @throws {Error} after three minutes. */
export async function until(what: string, isSo: () => Promise<boolean>, pollMs = 100): Promise<void> {
  const endMs = performance.now() + waitMs
  let last: unknown
  while (performance.now() < endMs) {
    try {
      if (await isSo()) return
    } catch (error) {
      last = error
    }
    await delay(pollMs)
  }
  throw new Error(`waited three minutes in vain for ${what}`, { cause: last })
}

/** Resident memory. Of a daemon that was started through other programs: of the largest of them. NaN without `/proc`. */
export function residentBytes({ pid = 0 }: Pick<ChildProcess, 'pid'>): number {
  try {
    const [, kibibytes] = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? []
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean)
    return Math.max(
      Number(kibibytes) * 1024,
      ...children.map((child) => residentBytes({ pid: Number(child) })),
    )
  } catch {
    return NaN
  }
}

/** Processor time since the process began, in ms. NaN without `/proc`. */
export function processorMs({ pid = 0 }: Pick<ChildProcess, 'pid'>): number {
  try {
    // The name before them may hold spaces and brackets.
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)?.split(' ') ?? []
    return (Number(fields[11]) + Number(fields[12])) * msPerTick
  } catch {
    return NaN
  }
}
