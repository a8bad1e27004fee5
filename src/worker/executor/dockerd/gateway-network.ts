import { readFile, realpath } from 'node:fs/promises'
import { gatewayAddress, gatewayAddress6, gatewaySubnet, gatewaySubnet6 } from '../../dataplane/addresses.js'
import { driverName, driverOptions, hostHasIpv6 } from '../../dataplane/attach/index.js'
import type { NetworkSummary } from '../../engine/responses.js'
import type { Env } from '../../../env/env.js'
import { errorText, hasCode } from '../../../model/errors.js'
import { gatewayNetworkName } from '../data-path-driver.js'
import type { EngineApi } from './api.js'
import { isUnavailable } from './engine-errors.js'

/**
 * How long to wait before trying again after the engine rejects Skep's network driver. Each failed attempt blocks for
 * 15 seconds.
 */
const refusalMs = 300_000

/** Manages `docker_gwbridge`, which links Docker's containers to the host. They need it to use Skep's networking. */
export class GatewayNetwork {
  readonly #env: Env
  readonly #api: EngineApi
  readonly #isLocal: () => Promise<boolean>
  /**
   * True once this process has created or adopted `docker_gwbridge`. A network left by a previous skepd process may be
   * outdated, or unknown to Skep's network driver.
   */
  #isOurs = false
  #refusal: { readonly problem: string; readonly untilMs: number } | undefined

  /** @param isLocal whether the engine is in this process's network namespace. */
  constructor(env: Env, api: EngineApi, isLocal = () => listensHere(api.engine.known.socketPath)) {
    this.#env = env
    this.#api = api
    this.#isLocal = isLocal
  }

  /** True if `networks` contains the gateway network that this process created, so `ensure` has nothing to do. */
  isAmong(networks: readonly NetworkSummary[]): boolean {
    return (
      this.#isOurs &&
      networks.some(({ Name, Driver }) => Name === gatewayNetworkName && Driver === driverName)
    )
  }

  /**
   * Creates `docker_gwbridge` if it is missing. Recreates an unused one that this process did not create or adopt.
   * @param isKnown whether Skep's network driver still knows the network that a previous skepd process created.
   * @returns the reason why the engine's containers cannot use Skep's networking, or undefined if they can.
   * @throws {SwarmError} Unavailable if the engine is unreachable.
   */
  async ensure(networks: readonly NetworkSummary[], isKnown: boolean): Promise<string | undefined> {
    if (this.isAmong(networks)) return undefined
    const made = networks.find(({ Name }) => Name === gatewayNetworkName)
    if (this.#refusal !== undefined && this.#env.monotonicMs() < this.#refusal.untilMs) {
      return this.#refusal.problem
    }
    if (!(await this.#isLocal())) {
      return 'the container engine is in another network namespace: run skepd and the engine on the same host, without a container around either'
    }
    if (made !== undefined) {
      try {
        await this.#api.removeNetwork(made.Id)
      } catch (error) {
        if (isUnavailable(error)) throw error
        if (made.Driver === driverName) {
          // The removal failed because containers still use the network. Keep it for good if Skep's driver knows it.
          // Replacing it later is risky: if a container started between the removal and the creation, the engine would
          // create its own bridge with this name.
          this.#isOurs = isKnown
          return undefined
        }
        return `containers still use ${gatewayNetworkName} of Docker's swarm mode (${errorText(error)}): remove them, and skepd replaces the network`
      }
    }
    try {
      // Use a signal that never aborts. Even if this caller gives up, later callers still need the network.
      await this.#api.createNetwork(gatewayNetwork(hostHasIpv6()), new AbortController().signal)
      this.#isOurs = true
      return undefined
    } catch (error) {
      if (isUnavailable(error)) throw error
      const problem = `the container engine cannot use skepd's network driver: ${errorText(error)}`
      // The engine got there first and created its own `docker_gwbridge`. Do not cache this error, because the next
      // call replaces that network if it is unused.
      if (hasCode(error, 'AlreadyExists')) return problem
      this.#refusal = { problem, untilMs: this.#env.monotonicMs() + refusalMs }
      return problem
    }
  }
}

const gatewayNetwork = (ipv6: boolean) => ({
  Name: gatewayNetworkName,
  CheckDuplicate: true as const,
  Driver: driverName,
  Internal: false,
  EnableIPv6: ipv6,
  IPAM: {
    Driver: 'default' as const,
    Config: [
      { Subnet: gatewaySubnet, Gateway: gatewayAddress },
      ...(ipv6 ? [{ Subnet: gatewaySubnet6, Gateway: gatewayAddress6 }] : []),
    ],
  },
  Options: driverOptions({ kind: 'gateway' }),
  Labels: {},
})

const listening = 0x10000

/**
 * True if the process that listens on this unix socket is in our network namespace. This works because /proc lists only
 * the sockets of the reader's namespace.
 */
export async function listensHere(socketPath: string): Promise<boolean> {
  const desired = await realpath(socketPath)
  // The columns are: Num RefCount Protocol Flags Type St Inode Path.
  const lines = (await readFile('/proc/thread-self/net/unix', 'utf8'))
    .split('\n')
    .map((line) => line.split(/\s+/))
  for (const [, , , flags = '', , , , path = ''] of lines) {
    if ((parseInt(flags, 16) & listening) === 0 || !path.startsWith('/')) continue
    if (path === desired || (await realpath(path).catch(() => path)) === desired) return true
  }
  return false
}
