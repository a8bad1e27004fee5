import { backoffMs } from '../../../env/backoff.js'
import { sleep, type Env } from '../../../env/env.js'
import { errorText, SwarmError } from '../../../model/errors.js'
import type { EngineCommand } from './command.js'

/** The process and file operations that the supervisor needs. */
export interface EngineHost {
  /** Returns the engine process that a previous skepd with this data root left running, if any. */
  running(): { readonly pid: number; readonly command: EngineCommand } | undefined
  /** Starts the engine, saves its details for `running()`, and returns its PID. @throws if the command is missing. */
  start(command: EngineCommand): number
  /** Rewrites the running engine's configuration file, and saves `command` for later calls to `running()`. */
  reconfigure(pid: number, command: EngineCommand): void
  /** Whether the process exists and is the engine. */
  isAlive(pid: number): boolean
  signal(pid: number, signal: 'SIGTERM' | 'SIGHUP'): void
  responds(signal: AbortSignal): Promise<boolean>
  /** The engine's last line of output. */
  logTail(): string
  close(): void
}

const pollMs = 50
const watchMs = 250
const restartBackoff = { firstMs: 500, maxMs: 30_000 }
/** An engine that ran this long counts as stable, which resets the restart backoff. */
const steadyMs = 60_000

/**
 * Runs the container engine: restarts it if it dies, and stops it when skepd stops. If a previous skepd was killed and
 * left its engine running, the supervisor takes that engine over.
 */
export class EngineSupervisor {
  readonly #env: Env
  readonly #host: EngineHost
  #command: EngineCommand
  #pid: number | undefined
  readonly #stopping = new AbortController()
  #supervision: Promise<void> | undefined

  constructor(env: Env, host: EngineHost, command: EngineCommand) {
    this.#env = env
    this.#host = host
    this.#command = command
  }

  get pid(): number | undefined {
    return this.#pid
  }

  /**
   * Starts the engine, or takes over one that is already running, and resolves once it responds. From then on, the
   * engine is restarted whenever it dies.
   * @throws {SwarmError} Unavailable, with the end of the engine's log, if the engine exits before it responds. If
   * `signal` aborts, throws the abort reason instead.
   */
  async start(signal: AbortSignal): Promise<void> {
    const left = this.#host.running()
    if (left === undefined) {
      this.#start()
    } else if (isSameCommand(left.command, this.#command)) {
      this.#pid = left.pid
      this.#env.log.info({ pid: left.pid }, 'the engine is still running; taking it over')
    } else {
      this.#env.log.info({ pid: left.pid }, 'the settings of the engine have changed; restarting it')
      await this.#end(left.pid)
      this.#start()
    }
    await this.#untilResponds(signal)
    this.#supervision = this.#supervise()
  }

  /** Replaces the engine's configuration file, and sends SIGHUP so that dockerd reloads it. */
  reload(config: string): void {
    this.#command = { ...this.#command, config }
    if (this.#pid === undefined || !this.#host.isAlive(this.#pid)) return
    this.#host.reconfigure(this.#pid, this.#command)
    this.#host.signal(this.#pid, 'SIGHUP')
  }

  /** Stops the engine, which also stops its containers unless live restore is on. Waits as long as dockerd needs. */
  async stop(): Promise<void> {
    this.#stopping.abort(new SwarmError('Unavailable', 'the engine is stopping'))
    await this.#supervision
    if (this.#pid !== undefined) await this.#end(this.#pid)
    this.#host.close()
  }

  #start(): void {
    const { binary } = this.#command
    try {
      this.#pid = this.#host.start(this.#command)
    } catch (error) {
      throw new SwarmError('Unavailable', `the engine ${binary} cannot be started: ${errorText(error)}`, {
        cause: error,
      })
    }
    this.#env.log.info({ pid: this.#pid, binary }, 'the engine is starting')
  }

  async #untilResponds(signal: AbortSignal): Promise<void> {
    while (!(await this.#host.responds(signal))) {
      if (!this.#isUp()) {
        throw new SwarmError(
          'Unavailable',
          `the engine ${this.#command.binary} did not start: ${this.#host.logTail()}`,
        )
      }
      await sleep(this.#env, pollMs, signal)
    }
  }

  async #supervise(): Promise<void> {
    const { signal } = this.#stopping
    let deaths = 0
    try {
      for (;;) {
        const sinceMs = this.#env.monotonicMs()
        while (this.#isUp()) await sleep(this.#env, watchMs, signal)
        if (this.#env.monotonicMs() - sinceMs >= steadyMs) deaths = 0
        const retryInMs = backoffMs(restartBackoff, ++deaths)
        this.#env.log.error(
          { retryInMs, logTail: this.#host.logTail() },
          'the engine ended; starting it again',
        )
        await sleep(this.#env, retryInMs, signal)
        await this.#startAgain(signal)
      }
    } catch (error) {
      if (error !== signal.reason) throw error
    }
  }

  async #startAgain(signal: AbortSignal): Promise<void> {
    try {
      this.#start()
      await this.#untilResponds(signal)
      this.#env.log.info({ pid: this.#pid }, 'the engine runs again')
    } catch (error) {
      if (error === signal.reason) throw error
      this.#env.log.error({ err: error }, 'the engine did not start again')
    }
  }

  #isUp(): boolean {
    return this.#pid !== undefined && this.#host.isAlive(this.#pid)
  }

  async #end(pid: number): Promise<void> {
    if (!this.#host.isAlive(pid)) return
    this.#host.signal(pid, 'SIGTERM')
    while (this.#host.isAlive(pid)) await sleep(this.#env, pollMs)
  }
}

export function isSameCommand(a: EngineCommand, b: EngineCommand): boolean {
  return a.binary === b.binary && a.config === b.config && JSON.stringify(a.args) === JSON.stringify(b.args)
}
