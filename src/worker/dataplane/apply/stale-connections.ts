import { forgetConnections } from './connections.js'
import type { Programs } from './programs.js'

/**
 * Makes the kernel forget connections to containers that are gone. Each time, the kernel searches its whole table, which
 * takes about 10 ms even if it is empty. So only addresses count that rules may have led connections to.
 */
export class StaleConnections {
  readonly #name: string | undefined
  readonly #programs: Programs
  readonly #targets = new Set<string>()
  readonly #gone = new Set<string>()

  /** @param name of the namespace; undefined: the host's own. */
  constructor(name: string | undefined, programs: Programs) {
    this.#name = name
    this.#programs = programs
  }

  /** Rules lead to these addresses, or may have. */
  addTargets(addresses: Iterable<string>): void {
    for (const address of addresses) this.#targets.add(address)
  }

  /** The containers with these addresses are gone. */
  addGone(addresses: Iterable<string>): void {
    for (const address of addresses) if (this.#targets.delete(address)) this.#gone.add(address)
  }

  /** Call it after the rules that led to the containers are gone. */
  async forget(): Promise<void> {
    await forgetConnections(this.#programs, this.#name, [...this.#gone])
    this.#gone.clear()
  }
}
