import { spawn, type ChildProcess } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { readdir, readFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSystemdScopePrefix } from '../../../env/detached.js'
import type { Env } from '../../../env/env.js'
import { hasErrno } from '../../../env/expected-errors.js'
import { mapLimit } from '../../../env/map-limit.js'
import { errorText } from '../../../model/errors.js'
import { diffDns, type DnsChange } from './change.js'
import { Channel } from './channel.js'
import { emptyDnsConfig, type DnsConfig } from './config.js'
import { nodeFlags, type MonitorRequest, type MonitorStatus } from './protocol.js'

const monitorScript = fileURLToPath(new URL('./dns-monitor.js', import.meta.url))
const processName = 'skep-dns'
const pingEveryMs = 2000
/**
 * The DNS monitor process is considered hung after this many unanswered pings. Pings are counted because a timeout
 * would also fire if skepd itself stalls.
 */
const maxOpenPings = 3
const maxOpenPingsAtStart = 30
const killAfterMs = 60_000
/**
 * How many files in `/proc` to read at once. Each read takes several turns of the event loop, and a node's first
 * container waits for the search.
 */
const readsAtOnce = 32

/**
 * skepd's handle on a DNS monitor: the privileged process that runs the containers' DNS server and opens its sockets.
 * The monitor outlives skepd, so DNS works during a restart. The next skepd starts a new monitor, which takes over.
 */
export class MonitorProcess {
  /** The problems that the DNS monitor last reported, by the path of the container's network namespace. */
  problems: MonitorStatus['problems'] = {}
  readonly #env: Env
  readonly #child: ChildProcess
  readonly #channel: Channel<MonitorRequest, MonitorStatus>
  #onFailure: ((reason: string) => void) | undefined
  #failure: string | undefined
  #stderr = ''
  #openPings = 0
  #cancelPing: () => void = () => undefined

  private constructor(env: Env, configPath: string) {
    this.#env = env
    const scope = buildSystemdScopePrefix(env, {
      name: 'dns',
      description: 'DNS server of Skep for containers',
    })
    const [command, ...args] = [...scope, process.execPath, ...nodeFlags, monitorScript, configPath]
    this.#child = spawn(command, args, {
      argv0: processName,
      cwd: '/',
      env: { PATH: process.env['PATH'], MALLOC_ARENA_MAX: '1' },
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    this.#child.on('error', (error) => this.#fail(error.message))
    this.#child.on('exit', (code, signal) => this.#fail(`${processName} ended with ${signal ?? code}`))
    this.#child.stderr?.on('data', (text: Buffer) => (this.#stderr += text.toString()))
    this.#channel = new Channel(this.#child)
    this.#schedulePing()
  }

  /**
   * Starts a DNS monitor process, lets it take over from any earlier ones, and then stops the earlier ones.
   * @param onFailure called once if the monitor later exits or hangs.
   * @throws if the monitor does not start. The earlier ones then keep serving.
   */
  static async start(
    env: Env,
    configPath: string,
    config: DnsConfig,
    onFailure: (reason: string) => void,
  ): Promise<MonitorProcess> {
    // Put any DNS monitor processes that are already running on standby. Only one process at a time may edit the rules
    // that redirect the containers' DNS queries.
    const earlier = await findMonitors(configPath)
    for (const pid of earlier) signal(pid, configPath, 'SIGHUP')
    const monitor = new MonitorProcess(env, configPath)
    await monitor.change(diffDns(emptyDnsConfig, config))
    if (!monitor.isAlive) throw new Error(monitor.#failure)
    monitor.#onFailure = onFailure
    for (const pid of earlier) retireMonitor(pid, configPath)
    return monitor
  }

  get isAlive(): boolean {
    return this.#failure === undefined
  }

  /** Sends a change to the DNS monitor process. Resolves once the change is applied or the process has failed. */
  change(change: DnsChange): Promise<void> {
    return this.#request({ type: 'change', change })
  }

  /** Disconnects from the DNS monitor process and leaves it running. */
  release(): void {
    this.#failure ??= 'released'
    this.#cancelPing()
    if (this.#child.connected) this.#child.disconnect()
    this.#child.stderr?.destroy()
    this.#child.unref()
  }

  async #request(request: MonitorRequest): Promise<void> {
    try {
      this.problems = (await this.#channel.request(request)).body.problems
    } catch (error) {
      this.#fail(errorText(error))
    }
  }

  #schedulePing(): void {
    this.#cancelPing = this.#env.after(pingEveryMs, () => {
      if (this.#openPings++ >= (this.#onFailure ? maxOpenPings : maxOpenPingsAtStart)) {
        this.#fail(`${processName} does not respond`)
        return
      }
      this.#schedulePing()
      void this.#request({ type: 'ping' }).then(() => this.#openPings--)
    })
  }

  #fail(reason: string): void {
    if (!this.isAlive) return
    this.#failure = /^\w*Error.*/m.exec(this.#stderr)?.[0] ?? reason
    // The process may just be slow, so let it keep serving DNS while it is being replaced. Kill it after a delay, in
    // case it really is hung.
    this.#env.after(killAfterMs, () => this.#child.kill('SIGKILL'))
    this.release()
    this.#onFailure?.(this.#failure)
  }
}

/** Asks a DNS monitor process to finish its pending queries and exit. Resumes it if it is suspended. */
export function retireMonitor(pid: number, configPath: string): void {
  signal(pid, configPath, 'SIGTERM')
  signal(pid, configPath, 'SIGCONT')
}

/** Finds the DNS monitor processes that use `configPath`. Searches command lines, because a PID file can be stale. */
export async function findMonitors(configPath: string): Promise<readonly number[]> {
  const pids = (await readdir('/proc')).map(Number).filter(Number.isInteger)
  // A process may have exited since `/proc` was listed.
  const read = (pid: number) => readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')
  const lines = await Promise.all(mapLimit(pids, readsAtOnce, read))
  return pids.filter((_, at) => isMonitor(lines[at] ?? '', configPath))
}

function isMonitor(commandLine: string, configPath: string): boolean {
  return commandLine.endsWith(`/${basename(monitorScript)}\0${configPath}\0`)
}

/** Signals a DNS monitor process. Rechecks its command line first, because the PID may have been reused. */
function signal(pid: number, configPath: string, name: NodeJS.Signals): void {
  try {
    if (isMonitor(readFileSync(`/proc/${pid}/cmdline`, 'utf8'), configPath)) process.kill(pid, name)
  } catch (error) {
    if (!hasErrno(error, 'ENOENT', 'ESRCH')) throw error
  }
}
