import type { Env } from '../../../env/env.js'
import { withoutPrefix } from '../../../model/networks/ip.js'
import type { Gateway } from '../gateway.js'
import { listGatewayAddresses, type LocalEndpoint } from '../local-endpoint.js'
import { chooseGatewayAddresses } from './gateway-addresses.js'

/** Gives containers their `gatewayAddresses`, and other ones when those become unusable. */
export class GatewayNumbering {
  readonly #env: Env
  readonly #endpoints: Map<string, LocalEndpoint>
  readonly #handOut: (addresses: readonly string[]) => void

  /** @param handOut learns of each choice, before a container has the addresses. */
  constructor(
    env: Env,
    endpoints: Map<string, LocalEndpoint>,
    handOut: (addresses: readonly string[]) => void,
  ) {
    this.#env = env
    this.#endpoints = endpoints
    this.#handOut = handOut
  }

  choose(gateway: Gateway): readonly string[] {
    const taken = [...this.#endpoints.values()].flatMap(listGatewayAddresses)
    const addresses = chooseGatewayAddresses(this.#env, gateway, taken).map(withoutPrefix)
    this.#handOut(addresses)
    return addresses
  }

  /**
   * Containers never see these addresses, but lose their connections to the outside.
   * @returns the endpoints that have got others, as they were before.
   */
  renumber(gateway: Gateway, mustChange: (endpoint: LocalEndpoint) => boolean): readonly LocalEndpoint[] {
    const affected = [...this.#endpoints.values()].filter(
      (endpoint) => endpoint.gatewayAddresses !== undefined && mustChange(endpoint),
    )
    for (const endpoint of affected) {
      // A running container cannot gain an IP family.
      const gatewayAddresses = this.choose(gateway).slice(0, endpoint.gatewayAddresses?.length)
      this.#endpoints.set(endpoint.id, { ...endpoint, gatewayAddresses })
    }
    return affected
  }
}
