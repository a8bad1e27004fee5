import type { Host } from '../../lib/hosts/host.js'
import type { Machine } from '../../lib/hosts/machine.js'
import { Probe } from './probe.js'

/** Runs shell commands on a machine or in a container. */
export class Shell {
  readonly #name: string
  readonly #machine: Machine | Host
  readonly #enter: readonly string[]

  private constructor(name: string, machine: Machine | Host, enter: readonly string[]) {
    this.#name = name
    this.#machine = machine
    this.#enter = enter
  }

  static on(machine: Machine): Shell {
    return new Shell(machine.name, machine, [])
  }

  /** Uses the engine directly, so that commands keep working while skepd is down. */
  static inContainer(host: Host, container: string): Shell {
    const enter = ['docker', '--host', `unix://${host.socketPath}`, 'exec', container]
    return new Shell(`${container} on ${host.name}`, host, enter)
  }

  /** @returns stdout, trimmed. @throws if a command fails. */
  async run(script: string): Promise<string> {
    return (await this.#machine.exec('env', ...this.#enter, 'sh', '-ec', script)).trim()
  }

  /** Repeats a command until the probe is stopped. */
  probe(command: string): Probe {
    return new Probe(`${this.#name}: ${command}`, command, (script) =>
      this.#machine.spawn('probe', 'env', [...this.#enter, 'sh', '-c', script]),
    )
  }
}
