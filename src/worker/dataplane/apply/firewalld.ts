import { existsSync } from 'node:fs'
import { Coalescer } from '../coalescer.js'
import { firstError, CommandError, type CommandRunner } from './command-runner.js'

/**
 * firewalld creates this directory when it starts. Checking for it saves a call of `firewall-cmd` on hosts without
 * firewalld.
 */
const runtimeDirectory = '/run/firewalld'
/** The exit code of `firewall-cmd` if firewalld is stopped (252), or D-Bus is (36). */
const notRunning = [252, 36]
/** The zone that dockerd creates for its bridges, and the one that Podman uses. Both accept all traffic. */
const zones = ['docker', 'trusted']

/**
 * Keeps Skep's interfaces in the same firewalld zone as the engine's bridges, so that firewalld lets containers'
 * traffic through. Like dockerd, it changes only firewalld's runtime configuration, and leaves an interface in the zone
 * that the user chose for it.
 */
export class Firewalld {
  readonly #runner: CommandRunner
  readonly #updates = new Coalescer(() => this.#update())
  #desired: readonly string[] = []
  /** The interfaces of the last update. */
  #devices: readonly string[] = []
  #problem: string | undefined

  constructor(runner: CommandRunner) {
    this.#runner = runner
  }

  /** The error of the last `update`, if it failed. */
  get problem(): string | undefined {
    return this.#problem
  }

  /**
   * Adds each of these interfaces that is in no zone, as happens after firewalld restarts. Removes the interfaces of
   * the previous call that are no longer listed.
   */
  update(devices: readonly string[]): Promise<void> {
    this.#desired = devices
    return this.#updates.run()
  }

  async #update(): Promise<void> {
    const devices = this.#desired
    const gone = this.#devices.filter((device) => !devices.includes(device))
    this.#devices = devices
    try {
      if (devices.length + gone.length > 0 && existsSync(runtimeDirectory)) await this.#change(devices, gone)
      this.#problem = undefined
    } catch (error) {
      if (!(error instanceof CommandError)) throw error
      const isOff = error.isMissing || notRunning.includes(error.exitCode ?? 0)
      this.#problem = isOff
        ? undefined
        : `cannot add ${devices.join(', ')} to firewalld: ${firstError(error)}`
    }
  }

  async #change(devices: readonly string[], gone: readonly string[]): Promise<void> {
    const run = (...args: readonly string[]) => this.#runner.run('firewall-cmd', args)
    const bound =
      (await run('--get-active-zones'))
        .match(/(?<=interfaces:).*/g)
        ?.join('')
        .split(' ') ?? []
    const missing = devices.filter((device) => !bound.includes(device))
    for (const device of gone) if (bound.includes(device)) await run(`--remove-interface=${device}`)
    if (missing.length === 0) return
    const known = (await run('--get-zones')).split(/\s+/)
    const zone = zones.find((name) => known.includes(name))
    await run(`--zone=${zone}`, ...missing.map((device) => `--add-interface=${device}`))
  }
}
