import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { waitTimeoutMs } from './eventually.js'

/** A child process whose output is kept, and that must not outlive its test. */
export class DaemonProcess {
  readonly child: ChildProcess
  readonly #name: string
  /** `nsenter --pid` stays the parent of what it runs, and passes no signals on. */
  readonly #hasParent: boolean
  readonly #chunks: Buffer[] = []
  readonly #exited: Promise<unknown>

  /** @param stdin `pipe` to write to `child.stdin`. */
  constructor(
    name: string,
    command: string,
    args: readonly string[],
    env: NodeJS.ProcessEnv = process.env,
    stdin: 'ignore' | 'pipe' = 'ignore',
  ) {
    this.#name = name
    this.#hasParent = [command, ...args].includes('nsenter') && args.includes('--pid')
    this.child = spawn(command, args, { stdio: [stdin, 'pipe', 'pipe'], env })
    this.child.stdout?.on('data', (chunk: Buffer) => this.#chunks.push(chunk))
    this.child.stderr?.on('data', (chunk: Buffer) => this.#chunks.push(chunk))
    this.child.on('error', (error) => this.#chunks.push(Buffer.from(`${error.message}\n`)))
    this.#exited = new Promise((resolve) => {
      this.child.once('close', resolve)
    })
  }

  /** All that it has written to stdout and stderr, in the order of arrival. */
  log(): string {
    return Buffer.concat(this.#chunks).toString('utf8')
  }

  /** @throws if the process has ended, because another one may have its number by now. */
  get pid(): number {
    const { pid } = this.child
    if (pid === undefined) throw new Error(`${this.#name} did not start: ${this.log()}`)
    this.assertRunning()
    return (this.#hasParent ? childrenOf(pid)[0] : undefined) ?? pid
  }

  /** The first process that it has started, such as the one in the namespaces of `unshare`. @throws if there is none. */
  get childPid(): number {
    return firstChildOf(this.pid)
  }

  get running(): boolean {
    return this.child.pid !== undefined && this.child.exitCode === null && this.child.signalCode === null
  }

  /** Throws with the log when the process is gone: for loops that wait for it to answer. */
  assertRunning(): void {
    if (!this.running) throw new DaemonExited(`${this.#name} exited (${this.#how()}):\n${tail(this.log())}`)
  }

  signal(signal: NodeJS.Signals): void {
    if (!this.running) return
    const { pid } = this
    // nsenter stops with what it runs, and has to be woken, too.
    if (pid === this.child.pid || signal === 'SIGCONT') this.child.kill(signal)
    if (pid !== this.child.pid) endProcess(pid, signal)
  }

  /** Resolves with the exit code (null = by a signal) once it is gone and its output is complete. */
  async exit(): Promise<number | null> {
    const timeout = AbortSignal.timeout(waitTimeoutMs)
    await Promise.race([
      this.#exited,
      once(timeout, 'abort').then(() => {
        throw new Error(
          `${this.#name} (pid ${this.child.pid}) still runs after ${waitTimeoutMs} ms:\n${tail(this.log())}`,
        )
      }),
    ])
    return this.child.exitCode
  }

  #how(): string {
    return this.child.signalCode ?? `code ${this.child.exitCode}`
  }
}

/** The processes that `pid` has started and not reaped. None if it has ended. */
export function childrenOf(pid: number): number[] {
  try {
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')
    return children.trim().split(' ').filter(Boolean).map(Number)
  } catch (error) {
    if (isGone(error)) return []
    throw error
  }
}

/** @throws if `pid` has no child. */
export function firstChildOf(pid: number): number {
  const [child] = childrenOf(pid)
  if (child === undefined) throw new Error(`process ${pid} has no child`)
  return child
}

/** @throws unless `pid` names one ordinary process. `kill` takes 0 and negative numbers for whole groups, and 1 is init. */
export function checkedPid(pid: number | undefined): number {
  if (pid === undefined || !Number.isInteger(pid) || pid <= 1)
    throw new Error(`${pid} is not a process to signal`)
  return pid
}

/** Sends a signal to a process that may have ended since the caller looked it up, in the same turn of the event loop. */
export function endProcess(pid: number, signal: NodeJS.Signals): void {
  signalIfThere(checkedPid(pid), signal)
}

/** The same for a process group. Its number may be reused once it is empty, so call this in a test's own PID namespace. */
export function endGroup(leaderPid: number, signal: NodeJS.Signals): void {
  signalIfThere(-checkedPid(leaderPid), signal)
}

function signalIfThere(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch (error) {
    if (!isGone(error)) throw error
  }
}

const isGone = (error: unknown): boolean =>
  ['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')

/** A daemon ended while a test waited for it. */
export class DaemonExited extends Error {}

function tail(text: string): string {
  return text.split('\n').slice(-40).join('\n')
}
