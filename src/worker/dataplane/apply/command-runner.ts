import { execFile, type ExecFileException } from 'node:child_process'
import { errorText } from '../../../model/errors.js'

/** Runs external programs, such as `nft`. Tests substitute a fake. */
export interface CommandRunner {
  /**
   * Runs a program until it exits, and returns its stdout.
   * @throws {CommandError} when the program is missing, fails, or is killed.
   */
  run(command: string, args: readonly string[], input?: string): Promise<string>
}

export class CommandError extends Error {
  override readonly name = 'CommandError'
  /** Undefined if the program could not start or was killed. */
  readonly exitCode: number | undefined
  readonly stderr: string
  /** True if the program is not installed. */
  readonly isMissing: boolean

  constructor(command: string, how: string, exitCode: number | undefined, stderr: string, isMissing = false) {
    super(`${command}: ${stderr.trim() === '' ? how : stderr.trim()}`)
    this.exitCode = exitCode
    this.stderr = stderr
    this.isMissing = isMissing
  }
}

/** A program that runs longer than this is killed. It may be waiting for a lock, for example. */
const timeoutMs = 30_000
/** Limits concurrent programs when many networks change at once. More would only compete with each other. */
const maxRunning = 8
/** Directories appended to PATH, because a system service's PATH may not include the location of `ip` and `nft`. */
const directories = '/usr/local/sbin:/usr/sbin:/sbin:/usr/local/bin:/usr/bin:/bin'

export class HostCommandRunner implements CommandRunner {
  #running = 0
  readonly #waiting: (() => void)[] = []

  async run(command: string, args: readonly string[], input = ''): Promise<string> {
    if (this.#running >= maxRunning) await new Promise<void>((resolve) => this.#waiting.push(resolve))
    else this.#running++
    try {
      return await execute(command, args, input)
    } catch (error) {
      // `execFile` throws some errors at once, such as a lack of memory.
      throw error instanceof CommandError ? error : new CommandError(command, errorText(error), undefined, '')
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#running--
      else next()
    }
  }
}

function execute(command: string, args: readonly string[], input: string): Promise<string> {
  const PATH = [process.env['PATH'], directories].filter((part) => part !== undefined).join(':')
  const env = { ...process.env, PATH, LC_ALL: 'C' }
  const options = { env, timeout: timeoutMs, killSignal: 'SIGKILL', maxBuffer: Infinity } as const
  return new Promise((resolve, reject) => {
    const child = execFile(command, args, options, (error, stdout, stderr) => {
      if (error === null) resolve(stdout)
      else reject(toFailure([command, ...args].join(' '), error, stderr))
    })
    child.on('exit', (_, signal) => {
      if (signal === null) return
      // Closes the pipes, because children of the killed program may survive and keep them open.
      child.stdout?.destroy()
      child.stderr?.destroy()
    })
    // Ignores write errors: if the program exits without reading its input, its exit code reports the problem.
    child.stdin?.on('error', () => undefined).end(input)
  })
}

function toFailure(command: string, { code, signal, message }: ExecFileException, stderr: string) {
  if (typeof code === 'number') return new CommandError(command, `exit code ${code}`, code, stderr)
  if (code === 'ENOENT') return new CommandError(command, 'not found', undefined, stderr, true)
  return new CommandError(command, signal ? `killed by ${signal}` : message, undefined, stderr)
}

/** Returns a program's first error as one line, joined with the faulty input that `nft` prints below it. */
export function firstError(error: unknown): string {
  const [reason = '', input] = errorText(error)
    .split('\n')
    .filter((line) => !line.startsWith('expected any of'))
  return input === undefined ? reason : `${reason}: ${input.trim().slice(0, maxInputLength)}`
}

const maxInputLength = 120
