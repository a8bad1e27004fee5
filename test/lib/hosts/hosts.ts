import { Host, type HostOptions } from './host.js'
import type { Machine } from './machine.js'
import { Switch } from './switch.js'

/**
 * Isolated hosts on one switch, with the addresses 10.201.0.1 and fd77::1, 10.201.0.2 and fd77::2, and so on. Each is a
 * `Machine`, so it leaves nothing behind, and all can use the same ports. For a swarm on them, see `TestCluster`.
 */
export class Hosts {
  readonly all: readonly Host[]
  readonly #switch: Switch

  private constructor(all: readonly Host[], at: Switch) {
    this.all = all
    this.#switch = at
  }

  /** Boots the hosts. It starts no engine yet, because a network driver must be running first. */
  static async create(options: readonly HostOptions[]): Promise<Hosts> {
    const at = await Switch.create()
    const hosts = new Hosts(
      options.map((one, index) => new Host(index + 1, one, at)),
      at,
    )
    const booted = await Promise.allSettled(hosts.all.map((host) => host.boot()))
    const failed = booted.find(({ status }) => status === 'rejected')
    if (failed?.status !== 'rejected') return hosts
    await hosts.stop()
    throw failed.reason
  }

  /** Returns a host by its number, starting at 1. */
  host(number: number): Host {
    const host = this.all[number - 1]
    if (host === undefined) throw new Error(`there is no host ${number}`)
    return host
  }

  /** A separate client machine in the hosts' network, at 10.201.0.254 and fd77::fe. */
  get outside(): Machine {
    return this.#switch.machine
  }

  /** See `Switch.masquerade`. */
  masquerade(numbers: readonly number[], outerAddress: string): void {
    this.#switch.masquerade(numbers, outerAddress)
  }

  async startEngines(): Promise<void> {
    await Promise.all(this.all.filter(({ engineUrl }) => engineUrl).map((host) => host.startEngine()))
  }

  async stop(): Promise<void> {
    await Promise.all(this.all.map((host) => host.stop()))
    await this.#switch.machine.stop()
  }
}
