import { execFile } from 'node:child_process'
import { errorText } from '../../model/errors.js'

/** Runs programs of the host. Tests replace it. */
export interface Programs {
  /**
   * Runs a program to its end and gives its stdout.
   * @throws {ProgramError} when it is missing, fails, or is killed.
   */
  run(program: string, args: readonly string[], input?: string): Promise<string>
}

export class ProgramError extends Error {
  override readonly name = 'ProgramError'
  /** Absent when it could not start or was killed. */
  readonly exitCode: number | undefined
  readonly stderr: string

  /** The host does not have the program. */
  get isMissing(): boolean {
    return this.exitCode === undefined && this.message.endsWith(notFound)
  }

  constructor(command: string, how: string, exitCode: number | undefined, stderr: string) {
    super(`${command}: ${stderr.trim() === '' ? how : stderr.trim()}`)
    this.exitCode = exitCode
    this.stderr = stderr
  }
}

const notFound = 'not found'

/** Ends a program that hangs, on a lock for instance. */
const timeoutMs = 30_000
/** Many networks may change at once; more processes than this only compete. */
const maxRunning = 8
/** Where Debian and others keep `ip` and `nft`; the PATH of a service may lack it. */
const folders = '/usr/local/sbin:/usr/sbin:/sbin:/usr/local/bin:/usr/bin:/bin'

export class HostPrograms implements Programs {
  #running = 0
  readonly #waiting: (() => void)[] = []

  async run(program: string, args: readonly string[], input = ''): Promise<string> {
    if (this.#running >= maxRunning) await new Promise<void>((resolve) => this.#waiting.push(resolve))
    else this.#running++
    try {
      return await execute(program, args, input)
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#running--
      else next()
    }
  }
}

function execute(program: string, args: readonly string[], input: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const path = [process.env['PATH'], folders].filter((part) => part !== undefined).join(':')
    const options = {
      env: { ...process.env, PATH: path, LC_ALL: 'C' },
      timeout: timeoutMs,
      killSignal: 'SIGKILL',
      maxBuffer: Infinity,
    } as const
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      if (error === null) return resolve(stdout)
      const { code, signal } = error
      if (typeof code === 'string') {
        const how = code === 'ENOENT' ? notFound : error.message
        return reject(new ProgramError(program, how, undefined, ''))
      }
      const how = signal ? `killed by ${signal}` : `exit code ${code}`
      const command = [program, ...args].join(' ')
      reject(new ProgramError(command, how, code ?? undefined, namingLines(stderr, input)))
    })
    child.on('exit', (_, signal) => {
      if (signal === null) return
      // What it started may live on, and would keep these open.
      child.stdout?.destroy()
      child.stderr?.destroy()
    })
    // A program that ends without reading says why by its exit code.
    child.stdin?.on('error', () => undefined)
    child.stdin?.end(input)
  })
}

/** `ip` and `bridge` give only the number of a line of a batch that failed. */
function namingLines(errors: string, batch: string): string {
  const lines = batch.split('\n')
  return errors.replace(/Command failed -:(\d+)/g, (text, number: string) => {
    const line = lines[Number(number) - 1]
    return line === undefined ? text : `in "${line}"`
  })
}

/** The first of a program's errors as one line. `nft` and `ip` name the faulty input below the reason. */
export function firstError(error: unknown): string {
  const [reason = '', input] = errorText(error)
    .split('\n')
    .filter((line) => !line.startsWith('expected any of'))
  return input === undefined ? reason : `${reason}: ${input.trim().slice(0, maxInputLength)}`
}

const maxInputLength = 120
