import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { waitTimeoutMs } from '../eventually.js'
import { findProgram } from '../needs.js'

export interface CliResult {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

/** The stock `docker` CLI for one daemon, with its own configuration directory. */
export class DockerCli {
  readonly #host: string
  /** The CLI's DOCKER_CONFIG directory. */
  readonly config = mkdtempSync(join(tmpdir(), 'skep-cli-'))

  constructor(host: string) {
    this.#host = host
  }

  /** Runs a command, and returns its result even if it fails. */
  run(
    args: readonly string[],
    options: {
      readonly input?: string
      readonly env?: Readonly<Record<string, string>>
    } = {},
  ): Promise<CliResult> {
    return new Promise((resolve, reject) => {
      const child = spawn(findProgram('docker') ?? 'docker', args, {
        env: {
          ...process.env,
          ...options.env,
          DOCKER_HOST: this.#host,
          DOCKER_CONFIG: this.config,
          DOCKER_CLI_HINTS: 'false',
        },
        timeout: waitTimeoutMs,
        killSignal: 'SIGKILL',
      })
      let stdout = ''
      let stderr = ''
      child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text))
      child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text))
      child.once('error', reject)
      child.once('close', (code) => resolve({ code, stdout, stderr }))
      // Ignore EPIPE, because a command that reads no input may exit before the input is written.
      child.stdin.on('error', (error: NodeJS.ErrnoException) => error.code === 'EPIPE' || reject(error))
      child.stdin.end(options.input ?? '')
    })
  }

  /**
   * Runs a command line that must succeed, and returns its stdout. Splits it at spaces, so use `run` if an argument has
   * any.
   */
  async ok(line: string, input?: string): Promise<string> {
    const result = await this.run(line.split(' '), input === undefined ? {} : { input })
    if (result.code !== 0)
      throw new Error(`docker ${line}: exit ${result.code}\n${result.stdout}\n${result.stderr}`)
    return result.stdout
  }

  /** Runs a command line that must fail, and returns its stderr. */
  async fails(line: string): Promise<string> {
    const result = await this.run(line.split(' '))
    if (result.code === 0) throw new Error(`docker ${line} succeeded:\n${result.stdout}`)
    return result.stderr
  }

  async json(line: string): Promise<unknown> {
    return JSON.parse(await this.ok(line)) as unknown
  }

  dispose(): void {
    rmSync(this.config, { recursive: true, force: true })
  }
}
