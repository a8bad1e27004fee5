import { readFile, realpath } from 'node:fs/promises'
import { isIpv6 } from '../../dataplane/addresses.js'
import { driverName, driverOptions } from '../../dataplane/attach/index.js'
import {
  offsetAddress,
  gatewayNetworkName,
  parseGateway,
  type GatewaySettings,
} from '../../dataplane/gateway.js'
import type { DataPath } from '../../dataplane/interface.js'
import type { NetworkCreateBody } from '../../engine/types.js'
import type { NetworkSummary } from '../../../client/responses.js'
import type { Env } from '../../../env/env.js'
import { errorText, hasCode, wrongState } from '../../../model/errors.js'
import { withoutPrefix } from '../../../model/networks/ip.js'
import type { EngineApi } from '../../engine/api.js'
import { isUnavailable } from './engine-errors.js'
import { doOverlap } from './host-subnets.js'

/**
 * How long to wait before trying again after the engine rejects Skep's network driver. Each failed attempt blocks for
 * 15 seconds.
 */
const refusalMs = 300_000

type GatewayOwner = Pick<DataPath, 'gateway' | 'setGateway' | 'closeGateway'>

/**
 * Skep's gateway network namespace has an address of its own in the subnet. It is reserved in the engine as an
 * auxiliary address with this name, so that no container gets it.
 */
const routerName = 'skep'
/** Labels a gateway network with skepd's default settings, as opposed to settings copied from the user's bridge. */
const defaultLabel = 'skep.network.default'
const defaults: GatewaySettings = {
  Config: [],
  Options: {},
  Labels: { [defaultLabel]: 'true' },
  Internal: false,
}

/**
 * Manages `docker_gwbridge`, which links Docker's containers to the host. They need it to use Skep's networking. It
 * must have Skep's driver, so skepd replaces the user's bridge with a network that has the same settings.
 */
export class GatewayNetwork {
  readonly #env: Env
  readonly #api: EngineApi
  readonly #dataPath: GatewayOwner
  readonly #isLocal: () => Promise<boolean>
  /**
   * True once this process has created or adopted `docker_gwbridge`. A network left by a previous skepd process may be
   * outdated, or unknown to Skep's network driver.
   */
  #isOurs = false
  #refusal: { readonly problem: string; readonly untilMs: number } | undefined

  /** @param isLocal whether the engine is in this process's network namespace. */
  constructor(
    env: Env,
    api: EngineApi,
    dataPath: GatewayOwner,
    isLocal = async () => api.engine.socketPath === undefined || listensHere(api.engine.socketPath),
  ) {
    this.#env = env
    this.#api = api
    this.#dataPath = dataPath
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
    const saved = this.#dataPath.gateway?.settings
    let known = saved
    if (made !== undefined) {
      // Take over the settings of the existing network, unless it is Skep's own and they are saved already.
      if (made.Driver !== driverName || saved === undefined) known = getSettings(made)
      try {
        await this.#api.removeNetwork(made.Id)
      } catch (error) {
        if (isUnavailable(error)) throw error
        if (made.Driver === driverName) {
          // The removal failed because containers still use the network. Keep it for good if Skep's driver knows it.
          // Replacing it later is risky: if a container started between the removal and the creation, the engine would
          // create its own bridge with this name.
          this.#isOurs = isKnown
          await this.#dataPath.setGateway(known ?? getSettings(made))
          return undefined
        }
        return `containers still use ${gatewayNetworkName} of Docker's swarm mode (${errorText(error)}): remove them, and skepd replaces the network`
      }
    }
    try {
      await this.#open(known)
      this.#isOurs = true
      return undefined
    } catch (error) {
      if (isUnavailable(error)) throw error
      // Do not cache this error: the attempt is quick, and the user may remove the other network at any time.
      if (known !== undefined && isOverlap(error)) return overlapProblem(known, networks)
      const problem = `the container engine cannot use skepd's network driver: ${errorText(error)}`
      // The engine got there first and created its own `docker_gwbridge`. Do not cache this error, because the next
      // call replaces that network if it is unused.
      if (hasCode(error, 'AlreadyExists')) return problem
      this.#refusal = { problem, untilMs: this.#env.monotonicMs() + refusalMs }
      return problem
    }
  }

  /** Creates the network. If skepd itself chose the subnet in `known`, and it is now taken, picks another. */
  async #open(known: GatewaySettings | undefined): Promise<void> {
    const settings = known ?? (await this.#allocateSettings())
    // Configure Skep's side first, because that step saves the settings to disk.
    await this.#dataPath.setGateway(settings)
    try {
      await this.#api.createNetwork(withSkepDriver(settings))
    } catch (error) {
      if (known === undefined || !(defaultLabel in known.Labels) || !isOverlap(error)) throw error
      await this.#open(undefined)
    }
  }

  /**
   * Creates a temporary network to let the engine choose a subnet. The real one needs an explicit subnet to reserve
   * addresses.
   */
  async #allocateSettings(): Promise<GatewaySettings> {
    await this.#api.createNetwork(buildNetwork(defaults, driverName, driverOptions({ kind: 'gateway' })))
    const made = (await this.#api.listNetworks()).find(({ Name }) => Name === gatewayNetworkName)
    if (made === undefined) throw new Error(`another program has removed ${gatewayNetworkName}`)
    await this.#api.removeNetwork(made.Id)
    return getSettings(made)
  }

  /**
   * Recreates the user's original `docker_gwbridge` after Skep's network has been removed. Docker's swarm mode, or the
   * next Skep swarm, then finds the same settings.
   * @param networks the engine's networks before Skep's were removed.
   */
  async restore(networks: readonly NetworkSummary[]): Promise<void> {
    this.#isOurs = false
    this.#refusal = undefined
    const made = networks.find(({ Name, Driver }) => Name === gatewayNetworkName && Driver === driverName)
    const settings = (await this.#dataPath.closeGateway()) ?? (made && getSettings(made))
    if (settings === undefined || defaultLabel in settings.Labels) return
    try {
      await this.#api.createNetwork(buildNetwork(settings, 'bridge'))
    } catch (error) {
      if (isUnavailable(error)) throw error
      this.#env.log.warn({ settings, err: error }, `could not restore your ${gatewayNetworkName}`)
    }
  }
}

/** True if the engine has refused a subnet because another of its networks has it. */
const isOverlap = (error: unknown): boolean => /pool overlaps/i.test(errorText(error))

function overlapProblem({ Config }: GatewaySettings, networks: readonly NetworkSummary[]): string {
  const subnets = Config.map(({ Subnet }) => Subnet)
  const other = networks.find(
    ({ Name, IPAM }) =>
      Name !== gatewayNetworkName &&
      IPAM?.Driver !== 'null' &&
      IPAM?.Config?.some(({ Subnet = '' }) => subnets.some((subnet) => doOverlap(subnet, Subnet))),
  )
  const owner = other === undefined ? 'another network' : `network ${other.Name}`
  return `${owner} overlaps with ${gatewayNetworkName} (${subnets.join(', ')}): remove it, or create ${gatewayNetworkName} with another subnet`
}

/** Returns the settings of a network, without those that `withSkepDriver` adds. */
function getSettings({ IPAM, Options, Labels, Internal = false }: NetworkSummary): GatewaySettings {
  const without = (record: NetworkSummary['Options'], keys: readonly string[]) =>
    Object.fromEntries(Object.entries(record ?? {}).filter(([key]) => !keys.includes(key)))
  const Config = (IPAM?.Config ?? []).map(
    ({ Subnet = '', Gateway = '', IPRange = '', AuxiliaryAddresses }) => ({
      Subnet,
      Gateway: withoutPrefix(Gateway) || offsetAddress(Subnet, 1),
      IPRange,
      AuxiliaryAddresses: without(AuxiliaryAddresses, [routerName]),
    }),
  )
  const skepOptions = Object.keys(driverOptions({ kind: 'gateway' }))
  return { Config, Options: without(Options, skepOptions), Labels: Labels ?? {}, Internal }
}

function withSkepDriver(settings: GatewaySettings): NetworkCreateBody {
  const { subnets } = parseGateway(settings)
  const Config = settings.Config.flatMap((range) =>
    subnets
      .filter(({ subnet }) => subnet === range.Subnet)
      .map(({ router }) => ({
        ...range,
        AuxiliaryAddresses: { ...range.AuxiliaryAddresses, [routerName]: router },
      })),
  )
  return buildNetwork({ ...settings, Config }, driverName, driverOptions({ kind: 'gateway' }))
}

const buildNetwork = (
  { Config, Options, Labels, Internal }: GatewaySettings,
  Driver: string,
  moreOptions: GatewaySettings['Options'] = {},
): NetworkCreateBody => ({
  Name: gatewayNetworkName,
  CheckDuplicate: true,
  Driver,
  Internal,
  EnableIPv6: Config.some(({ Subnet }) => isIpv6(Subnet)),
  IPAM: { Driver: 'default', Config },
  Options: { ...Options, ...moreOptions },
  Labels,
})

/** Docker's default address pools, without the subnet of `docker0`. */
const dockerPools = [
  ...Array.from({ length: 14 }, (_, at) => `172.${18 + at}.0.0/16`),
  ...Array.from({ length: 16 }, (_, at) => `192.168.${16 * at}.0/20`),
]

/**
 * Returns the settings of the gateway network for Podman: those of the user's `docker_gwbridge`, or the subnet that
 * Docker would choose. Podman's own pool is in 10.0.0.0/8, where the swarm's networks are.
 * @param ofHost the subnets to which the host has a route.
 * @throws {SwarmError} FailedPrecondition if no subnet is free.
 */
export function choosePodmanGatewaySettings(
  networks: readonly NetworkSummary[],
  ofHost: readonly string[],
): GatewaySettings {
  const existing = networks.find(({ Name }) => Name === gatewayNetworkName)
  if (existing !== undefined) return getSettings(existing)
  const used = [
    ...ofHost,
    ...networks.flatMap(({ IPAM }) => (IPAM?.Config ?? []).map(({ Subnet = '' }) => Subnet)),
  ]
  const Subnet = dockerPools.find((subnet) => !used.some((other) => doOverlap(subnet, other)))
  if (Subnet !== undefined) return { ...defaults, Config: [{ Subnet }] }
  throw wrongState(
    `no private subnet is free on this host: choose one with podman network create --subnet SUBNET ${gatewayNetworkName}`,
  )
}

/** The flag of a listening socket in `/proc/net/unix` (`__SO_ACCEPTCON`). */
const listeningSocketFlag = 0x10000

/**
 * True if the process that listens on this unix socket is in our network namespace. This works because /proc lists only
 * the sockets of the reader's namespace.
 */
export async function listensHere(socketPath: string): Promise<boolean> {
  const realPath = await realpath(socketPath)
  // The columns are: Num RefCount Protocol Flags Type St Inode Path.
  const lines = (await readFile('/proc/thread-self/net/unix', 'utf8'))
    .split('\n')
    .map((line) => line.split(/\s+/))
  for (const [, , , flags = '', , , , path = ''] of lines) {
    if ((parseInt(flags, 16) & listeningSocketFlag) === 0 || !path.startsWith('/')) continue
    if (path === realPath || (await realpath(path).catch(() => path)) === realPath) return true
  }
  return false
}
