import { resolve } from 'node:path'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { Coalescer } from '../coalescer.js'
import { changesNothing, diffDns, type DnsChange } from './change.js'
import { planDns, type DnsConfig, type DnsInput } from './config.js'
import { DnsJournal } from './journal.js'
import { findMonitors, MonitorProcess, retireMonitor } from './monitor-process.js'

const retryMs = 2000

/** Keeps the DNS server's configuration current, and its processes running. See `DESIGN.md` in this directory. */
export class DnsSupervisor {
  readonly #env: Env
  readonly #path: string
  /** Saves the DNS records, so that a restarted skepd has them before it reaches a manager. */
  readonly #journal: DnsJournal
  readonly #work = new Coalescer(() => this.#sync())
  #input: DnsInput | undefined
  /** The configuration that the DNS processes currently serve. */
  #config: DnsConfig | undefined
  #monitor: MonitorProcess | undefined
  /** Why the last attempt to start or update the DNS processes failed. Undefined if it succeeded. */
  #failure: string | undefined
  #cancelRetry: () => void = () => undefined

  constructor(env: Env, stateDir: string) {
    this.#env = env
    this.#path = resolve(stateDir, 'dns.json')
    this.#journal = new DnsJournal(env, this.#path)
  }

  /** Warnings for operators, one sentence each. */
  get warnings(): readonly string[] {
    const problem = this.#failure ?? Object.values(this.#monitor?.problems ?? {})[0]
    return problem === undefined ? [] : [`containers cannot look up service names: ${problem}`]
  }

  /** Returns the reason why the container with this network namespace has no DNS server, or undefined if it has one. */
  problem(sandbox: string): string | undefined {
    const problem = this.#failure ?? this.#monitor?.problems[sandbox]
    return problem && `cannot start the DNS server of the container: ${problem}`
  }

  /**
   * Updates the DNS configuration. Resolves when the server uses it, or when the update has failed and `problem` has
   * the reason. Failures are retried.
   */
  update(input: DnsInput): Promise<void> {
    this.#input = input
    return this.#work.run()
  }

  /** Stops the DNS processes and deletes the configuration file. First call `update` with no containers. */
  remove(): Promise<void> {
    return this.#work.alone(async () => {
      this.#release()
      this.#config = undefined
      for (const pid of await findMonitors(this.#path)) retireMonitor(pid, this.#path)
      await this.#journal.remove()
    })
  }

  /** Saves the configuration and leaves the DNS processes running. */
  close(): Promise<void> {
    return this.#work.alone(async () => {
      this.#release()
      if (this.#config !== undefined) await this.#store(this.#config)
    })
  }

  /** Only logs a failure, because a full disk must not block DNS updates. */
  async #store(config: DnsConfig, change?: DnsChange): Promise<void> {
    await this.#journal.save(config, change).catch((error: unknown) => {
      this.#env.log.warn({ err: error }, 'dns: cannot store the names; retrying with the next change')
    })
  }

  #release(): void {
    this.#cancelRetry()
    this.#monitor?.release()
    this.#monitor = undefined
    this.#input = undefined
  }

  async #sync(): Promise<void> {
    const input = this.#input
    if (input === undefined) return
    this.#cancelRetry()
    try {
      await this.#apply(input)
      this.#failure = undefined
    } catch (error) {
      const err = errorText(error)
      if (err !== this.#failure) this.#env.log.error({ err }, 'dns: cannot update the server; retrying')
      this.#failure = err
      this.#cancelRetry = this.#env.after(retryMs, () => void this.#work.run())
    }
  }

  async #apply(input: DnsInput): Promise<void> {
    this.#config ??= this.#journal.read()
    const config = planDns(input, this.#config)
    const change = diffDns(this.#config, config)
    this.#config = config
    if (!changesNothing(change)) {
      void this.#store(config, change)
      await this.#monitor?.change(change)
    }
    const isNeeded = input.networks.size > 0 || config.sandboxes.length > 0
    if (this.#monitor?.isAlive === true || !isNeeded) return
    this.#monitor = await MonitorProcess.start(this.#env, this.#path, config, (reason) => {
      this.#env.log.warn({ reason }, 'dns: the server failed; replacing it')
      void this.#work.run()
    })
  }
}
