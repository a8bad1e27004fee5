import { spawn } from 'node:child_process'
import { chmodSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import Type, { type Static } from 'typebox'
import { Check } from 'typebox/value'
import type { Env } from '../../../env/env.js'
import { EngineConnection, readAll } from '../docker/connection.js'
import type { EngineCommand, SpawnSettings } from './command.js'
import { EngineLog } from './engine-log.js'
import type { EngineHost } from './supervisor.js'

const Record = Type.Object({
  pid: Type.Integer({ minimum: 1 }),
  metricsPort: Type.Optional(Type.Integer()),
  command: Type.Object({
    binary: Type.String(),
    args: Type.Array(Type.String()),
    config: Type.String(),
    configPath: Type.String(),
    socketPath: Type.String(),
  }),
})

const metricsTimeoutMs = 2000

/** Meant for the daemon itself: the socket it was given, whom it tells that it is up. */
const privateVariables = ['LISTEN_FDS', 'LISTEN_PID', 'LISTEN_FDNAMES', 'NOTIFY_SOCKET', 'WATCHDOG_USEC']

/** Processes, files and the private socket of a spawned engine. */
export class SystemEngineHost implements EngineHost {
  readonly #socketPath: string
  readonly #recordPath: string
  readonly #connection: EngineConnection
  readonly #log: EngineLog
  readonly #freePort: number | undefined

  /**
   * @param freePort for the metrics of an engine that is started. Its number must not be among the arguments, or each
   *   start of the daemon would replace the engine that was left.
   * @throws when the folders cannot be made.
   */
  constructor(env: Env, settings: SpawnSettings, socketPath: string, freePort: number | undefined) {
    mkdirSync(settings.folder, { recursive: true, mode: 0o700 })
    // dockerd's containers with user namespaces pass through here, so others may enter but not list.
    mkdirSync(settings.runtimeFolder, { recursive: true, mode: 0o711 })
    mkdirSync(dirname(socketPath), { recursive: true, mode: 0o700 })
    chmodSync(dirname(socketPath), 0o700)
    this.#socketPath = socketPath
    this.#freePort = freePort
    this.#recordPath = join(settings.folder, 'engine.json')
    this.#connection = new EngineConnection(socketPath)
    this.#log = new EngineLog(env.log, join(settings.folder, 'engine.log'))
  }

  running(): Static<typeof Record> | undefined {
    let record: unknown
    try {
      record = JSON.parse(readFileSync(this.#recordPath, 'utf8'))
    } catch {
      // Never started here, or killed in the middle of the note: then nothing that runs is known.
      return undefined
    }
    return Check(Record, record) && this.isAlive(record.pid) ? record : undefined
  }

  /** The metrics page of the engine that runs. Undefined if it has none, or does not answer. */
  async metrics(): Promise<string | undefined> {
    const port = this.running()?.metricsPort
    if (port === undefined) return undefined
    try {
      const signal = AbortSignal.timeout(metricsTimeoutMs)
      const response = await fetch(`http://127.0.0.1:${port}/metrics`, { signal })
      return response.ok ? await response.text() : undefined
    } catch {
      // The engine is starting or stuck. The swarm's metrics are wanted then most of all.
      return undefined
    }
  }

  start(command: EngineCommand): number {
    this.#log.reset()
    rmSync(this.#socketPath, { force: true })
    writeFileSync(command.configPath, command.config, { mode: 0o600 })
    const environment = Object.fromEntries(
      Object.entries(process.env).filter(([name]) => !privateVariables.includes(name)),
    )
    // A session of its own: what ends the daemon (Ctrl-C, the terminal's end) leaves the engine to it.
    const port = this.#freePort
    const metrics = port === undefined ? [] : [`--metrics-addr=127.0.0.1:${port}`]
    const child = spawn(command.binary, [...command.args, ...metrics], {
      detached: true,
      stdio: ['ignore', this.#log.fd, this.#log.fd],
      env: environment,
    })
    let failure: Error | undefined
    child.on('error', (error) => {
      failure = error
    })
    child.unref()
    if (child.pid === undefined) throw failure ?? new Error('no such program, or not executable')
    this.#note(child.pid, command, port)
    return child.pid
  }

  reconfigure(pid: number, command: EngineCommand): void {
    writeFileSync(command.configPath, command.config, { mode: 0o600 })
    this.#note(pid, command, this.running()?.metricsPort)
  }

  /** Process IDs are given out again: only a process with the private socket on its command line is the engine. */
  isAlive(pid: number): boolean {
    try {
      const args = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
      return args.includes(`--host=unix://${this.#socketPath}`)
    } catch {
      return false
    }
  }

  signal(pid: number, signal: 'SIGTERM' | 'SIGHUP'): void {
    try {
      process.kill(pid, signal)
    } catch (error) {
      // It ended in between.
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    }
  }

  async answers(signal: AbortSignal): Promise<boolean> {
    try {
      const { status, body } = await this.#connection.send({ method: 'GET', path: '/_ping' }, signal)
      await readAll(body)
      return status === 200
    } catch {
      return false
    }
  }

  logTail(): string {
    return this.#log.logTail()
  }

  close(): void {
    this.#log.close()
  }

  #note(pid: number, command: EngineCommand, metricsPort: number | undefined): void {
    writeFileSync(this.#recordPath, JSON.stringify({ pid, command, metricsPort }), { mode: 0o600 })
  }
}
