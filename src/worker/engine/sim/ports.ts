import { SwarmError } from '../../../model/errors.js'

/** Linux's default ephemeral port range, from which Docker picks host ports. */
const firstEphemeral = 32768
const lastEphemeral = 60999

/** Tracks the published ports of a simulated host. It opens no sockets, but does detect port conflicts. */
export class SimPorts {
  readonly #taken = new Set<string>()
  #next = firstEphemeral

  /**
   * Allocates a host port, and returns it.
   * @param port 0 means any free port.
   * @throws {SwarmError} Internal, with Docker's text, if the port is taken.
   */
  take(protocol: string, port: number): number {
    if (port !== 0) {
      if (this.#taken.has(`${port}/${protocol}`)) {
        throw new SwarmError(
          'Internal',
          `driver failed programming external connectivity: Bind for 0.0.0.0:${port} failed: port is already allocated`,
        )
      }
      this.#taken.add(`${port}/${protocol}`)
      return port
    }
    for (let tried = firstEphemeral; tried <= lastEphemeral; tried++) {
      const candidate = this.#next
      this.#next = candidate === lastEphemeral ? firstEphemeral : candidate + 1
      if (!this.#taken.has(`${candidate}/${protocol}`)) return this.take(protocol, candidate)
    }
    throw new SwarmError('Internal', 'all ports are allocated')
  }

  release(protocol: string, port: number): void {
    this.#taken.delete(`${port}/${protocol}`)
  }
}
