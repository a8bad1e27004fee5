import { spawn } from 'node:child_process'
import { chmodSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import Type, { type Static } from 'typebox'
import { Check } from 'typebox/value'
import type { Env } from '../../../env/env.js'
import { tryOr } from '../../../env/expected-errors.js'
import { systemFiles } from '../../../env/system-files.js'
import { tryParseJson } from '../../../model/text/json.js'
import { engineConnection, type DaemonConnection } from '../../../client/connection.js'
import { getExecRoot, type EngineCommand, type SpawnSettings } from './command.js'
import { EngineLog } from './engine-log.js'
import type { EngineHost } from './supervisor.js'

/** The content of `engine.json`, through which a restarted skepd finds the dockerd that is still running. */
const EngineRecordSchema = Type.Object({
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

/** systemd variables for socket activation and readiness, which the engine must not inherit from skepd. */
const privateVariables = ['LISTEN_FDS', 'LISTEN_PID', 'LISTEN_FDNAMES', 'NOTIFY_SOCKET', 'WATCHDOG_USEC']

/** Manages the process, files and private socket of a container engine that skepd starts itself. */
export class SystemEngineHost implements EngineHost {
  readonly #socketPath: string
  readonly #recordPath: string
  readonly #containerdPidPath: string
  readonly #connection: DaemonConnection
  readonly #log: EngineLog
  readonly #freePort: number | undefined

  /**
   * @param freePort the port on which a newly started engine serves metrics. It is not part of `EngineCommand`, because
   * it can differ on every skepd start, and any change to the command would restart the engine.
   * @throws {Error} if the directories cannot be created.
   */
  constructor(env: Env, settings: SpawnSettings, socketPath: string, freePort: number | undefined) {
    mkdirSync(settings.directory, { recursive: true, mode: 0o700 })
    // Mode 0711, because containers with user namespaces must traverse this directory, but need not list it.
    mkdirSync(settings.runtimeDirectory, { recursive: true, mode: 0o711 })
    mkdirSync(dirname(socketPath), { recursive: true, mode: 0o700 })
    chmodSync(dirname(socketPath), 0o700)
    this.#socketPath = socketPath
    this.#freePort = freePort
    this.#recordPath = join(settings.directory, 'engine.json')
    this.#containerdPidPath = join(getExecRoot(settings), 'containerd/containerd.pid')
    this.#connection = engineConnection(socketPath)
    this.#log = new EngineLog(env.log, join(settings.directory, 'engine.log'))
  }

  running(): Static<typeof EngineRecordSchema> | undefined {
    // If `engine.json` is missing or was only partly written, assume that no engine is running.
    const record = tryParseJson(systemFiles.read(this.#recordPath) ?? '')
    return Check(EngineRecordSchema, record) && this.isAlive(record.pid) ? record : undefined
  }

  /** Returns the running engine's metrics page, or undefined if it has none or does not respond. */
  async metrics(): Promise<string | undefined> {
    const port = this.running()?.metricsPort
    if (port === undefined) return undefined
    try {
      const signal = AbortSignal.timeout(metricsTimeoutMs)
      const response = await fetch(`http://127.0.0.1:${port}/metrics`, { signal })
      return response.ok ? await response.text() : undefined
    } catch {
      // The engine is starting or stuck. Do not fail, because the swarm's metrics matter most at such times.
      return undefined
    }
  }

  start(command: EngineCommand): number {
    this.#log.reset()
    rmSync(this.#socketPath, { force: true })
    // A killed dockerd leaves this file. While any process has that PID, even a zombie, each new dockerd mistakes it
    // for containerd, waits for it in vain, and exits (moby/moby#40292).
    rmSync(this.#containerdPidPath, { force: true })
    writeFileSync(command.configPath, command.config, { mode: 0o600 })
    const environment = Object.fromEntries(
      Object.entries(process.env).filter(([name]) => !privateVariables.includes(name)),
    )
    // The engine gets its own session (`detached`), so that Ctrl-C or a closed terminal signals only skepd.
    const port = this.#freePort
    const metrics = port === undefined ? [] : [`--metrics-addr=127.0.0.1:${port}`]
    const child = spawn(command.binary, [...command.args, ...metrics], {
      detached: true,
      stdio: ['ignore', this.#log.fd, this.#log.fd],
      env: environment,
    })
    // Ignore this event, which comes too late for the caller. A failed spawn also shows as a missing PID.
    child.on('error', () => undefined)
    child.unref()
    if (child.pid === undefined) throw new Error('no such program, or not executable')
    this.#note(child.pid, command, port)
    return child.pid
  }

  reconfigure(pid: number, command: EngineCommand): void {
    writeFileSync(command.configPath, command.config, { mode: 0o600 })
    this.#note(pid, command, this.running()?.metricsPort)
  }

  /** Whether process `pid` is our engine. PIDs get reused, so this checks its command line for our socket path. */
  isAlive(pid: number): boolean {
    const args = tryOr('', () => readFileSync(`/proc/${pid}/cmdline`, 'utf8')).split('\0')
    return args.includes(`--host=unix://${this.#socketPath}`)
  }

  signal(pid: number, signal: 'SIGTERM' | 'SIGHUP'): void {
    // ESRCH means that the process has already exited.
    tryOr(false, () => process.kill(pid, signal), 'ESRCH')
  }

  async responds(signal: AbortSignal): Promise<boolean> {
    try {
      const { status } = await this.#connection.call({ method: 'GET', path: '/_ping' }, signal)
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
