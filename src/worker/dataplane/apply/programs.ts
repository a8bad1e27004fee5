import { execFile } from 'node:child_process'
import { errorText } from '../../../model/errors.js'
import { loadLibc } from '../netlink/libc.js'
import { Spawner, type ProgramEnd, type SpawnRequest } from './spawn.js'

/** Runs external programs, such as `ip` and `nft`. Tests substitute a fake. */
export interface Programs {
  /**
   * Runs a program until it exits, and returns its stdout.
   * @throws {ProgramError} when the program is missing, fails, or is killed.
   */
  run(program: string, args: readonly string[], input?: string): Promise<string>
}

export class ProgramError extends Error {
  override readonly name = 'ProgramError'
  /** Undefined if the program could not start or was killed. */
  readonly exitCode: number | undefined
  readonly stderr: string

  /** True if the program is not installed. */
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

/** A program that runs longer than this is killed. It may be waiting for a lock, for example. */
const timeoutMs = 30_000
/** Limits concurrent programs when many networks change at once. More would only compete with each other. */
const maxRunning = 8
/** Directories appended to PATH, because a system service's PATH may not include the location of `ip` and `nft`. */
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

let spawner: Promise<Pick<Spawner, 'run'>> | undefined

async function execute(program: string, args: readonly string[], input: string): Promise<string> {
  spawner ??= loadLibc().then(
    (libc) => new Spawner(libc),
    () => ({ run: fork }),
  )
  const PATH = [process.env['PATH'], folders].filter((part) => part !== undefined).join(':')
  const env = { ...process.env, PATH, LC_ALL: 'C' }
  const { status, stdout, stderr } = await (
    await spawner
  )
    .run({ program, args, input, env, timeoutMs })
    .catch((error: NodeJS.ErrnoException) => {
      throw new ProgramError(program, error.code === 'ENOENT' ? notFound : error.message, undefined, '')
    })
  if (status === 0) return stdout
  const command = [program, ...args].join(' ')
  const reason = namingLines(stderr, input)
  throw typeof status === 'string'
    ? new ProgramError(command, `killed by ${status}`, undefined, reason)
    : new ProgramError(command, `exit code ${status}`, status, reason)
}

/** Runs a program with `execFile`. This is the fallback for hosts where koffi does not load. */
function fork({ program, args, input, env, timeoutMs }: SpawnRequest): Promise<ProgramEnd> {
  return new Promise((resolve, reject) => {
    const options = { env, timeout: timeoutMs, killSignal: 'SIGKILL', maxBuffer: Infinity } as const
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      if (typeof error?.code === 'string') reject(error)
      else resolve({ status: error?.signal ?? error?.code ?? 0, stdout, stderr })
    })
    child.on('exit', (_, signal) => {
      if (signal === null) return
      // Closes the pipes, because children of the killed program may survive and keep them open.
      child.stdout?.destroy()
      child.stderr?.destroy()
    })
    // Ignores write errors: if the program exits without reading its input, its exit code reports the problem.
    child.stdin?.on('error', () => undefined)
    child.stdin?.end(input)
  })
}

/** Replaces line numbers in the errors of `ip -batch` and `bridge -batch` with the text of the failed lines. */
function namingLines(errors: string, batch: string): string {
  const lines = batch.split('\n')
  return errors.replace(/Command failed -:(\d+)/g, (text, number: string) => {
    const line = lines[Number(number) - 1]
    return line === undefined ? text : `in "${line}"`
  })
}

/** Returns a program's first error as one line, joined with the faulty input that `nft` and `ip` print below it. */
export function firstError(error: unknown): string {
  const [reason = '', input] = errorText(error)
    .split('\n')
    .filter((line) => !line.startsWith('expected any of'))
  return input === undefined ? reason : `${reason}: ${input.trim().slice(0, maxInputLength)}`
}

const maxInputLength = 120
