import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { eventually, waitTimeoutMs } from '../eventually.js'

/** A child process whose output is recorded, and which must not outlive its test. */
export class DaemonProcess {
  readonly child: ChildProcess
  readonly #name: string
  /** True under `nsenter --pid`, which remains the parent of its command and does not forward signals. */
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

  /** Returns everything that the process has written to stdout and stderr, in order of arrival. */
  log(): string {
    return Buffer.concat(this.#chunks).toString('utf8')
  }

  /** @throws if the process has exited, because its PID may have been reused. */
  get pid(): number {
    const { pid } = this.child
    if (pid === undefined) throw new Error(`${this.#name} did not start: ${this.log()}`)
    this.assertRunning()
    return (this.#hasParent ? childrenOf(pid)[0] : undefined) ?? pid
  }

  /**
   * The PID of the process's first child, such as the one inside the namespaces of `unshare`.
   * @throws if there is none.
   */
  get childPid(): number {
    return firstChildOf(this.pid)
  }

  get running(): boolean {
    return this.child.pid !== undefined && this.child.exitCode === null && this.child.signalCode === null
  }

  /** Throws with the log if the process has exited. Call it in loops that wait for the process to respond. */
  assertRunning(): void {
    if (!this.running) throw new DaemonExited(`${this.#name} exited (${this.#how()}):\n${tail(this.log())}`)
  }

  signal(signal: NodeJS.Signals): void {
    if (!this.running) return
    const { pid } = this
    // nsenter is suspended together with its command, so it must be resumed too.
    if (pid === this.child.pid || signal === 'SIGCONT') this.child.kill(signal)
    if (pid !== this.child.pid) endProcess(pid, signal)
  }

  /** Sends SIGSTOP, and waits for its effect: the other threads run on until one of them gets to handle the signal. */
  async suspend(): Promise<void> {
    this.signal('SIGSTOP')
    const threads = `/proc/${this.pid}/task`
    const isStopped = (id: string) => readFileSync(`${threads}/${id}/stat`, 'utf8').includes(') T ')
    await eventually(`${this.#name} to be suspended`, () => readdirSync(threads).every(isStopped))
  }

  /** Resolves with the exit code (null after a signal) once the process has exited and its output is complete. */
  async exit(limitMs = waitTimeoutMs): Promise<number | null> {
    const timeout = AbortSignal.timeout(limitMs)
    await Promise.race([
      this.#exited,
      once(timeout, 'abort').then(() => {
        throw new Error(
          `${this.#name} (pid ${this.child.pid}) still runs after ${limitMs} ms:\n${tail(this.log())}`,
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

/** Signals a process, and ignores that it may have just exited. Look up `pid` in the same event-loop turn. */
export function endProcess(pid: number, signal: NodeJS.Signals): void {
  signalIfThere(checkedPid(pid), signal)
}

/** Signals a process group. An empty group's ID may be reused, so call this only in a test's own PID namespace. */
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

/** Thrown when a daemon exits while a test waits for it. */
export class DaemonExited extends Error {}

function tail(text: string): string {
  return text.split('\n').slice(-40).join('\n')
}
