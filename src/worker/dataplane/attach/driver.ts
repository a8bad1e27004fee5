import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import type { DataPathNetwork } from '../../../model/networks/data-path.js'
import { badRequest, SwarmError } from '../../../model/errors.js'
import { findInterfacePrefix, interfaceNameOption } from '../../../model/networks/interface-names.js'
import { withoutPrefix } from '../../../model/networks/ip.js'
import { proxyNetwork } from '../../../model/services/sites.js'
import { deriveMac } from '../addresses.js'
import { gatewayNetworkName, type Gateway } from '../gateway.js'
import { getNamespaceName, type DataPath } from '../interface.js'
import {
  admitsHost,
  gatewayNetworkId,
  leadsToHost,
  type PortMapping,
  type LocalEndpoint,
} from '../local-endpoint.js'
import type { Kernel } from '../apply/kernel.js'
import {
  createValidator,
  CreateEndpoint,
  CreateNetwork,
  DeleteNetwork,
  GwAllocCheck,
  Join,
  EndpointRequest,
  PortBindings,
  ProgramExternalConnectivity,
  type DriverPortBinding,
} from './driver-requests.js'
import { chooseHostPorts, type DesiredHostPort } from './host-ports.js'
import { parsePurpose, type NetworkPurpose, type NetworkRecords } from './network-records.js'
import {
  computeWideMtu,
  defaultRoutes,
  gatewayRoutes,
  mayHaveDefaultRoute,
  overlayRoutes,
  type ContainerRoute,
} from './routes.js'
import { createVeth, vethNames } from './veth.js'

/** Endpoint option with the ID of the container's task. The engine passes endpoint options to the driver. */
export const taskOption = 'skep.task'
/** Endpoint option that is set if the routing mesh sends traffic to the task. */
export const publishedOption = 'skep.published'
/** Endpoint option that is set if another network, such as a macvlan, has a published task's default route. */
export const secondaryOption = 'skep.secondary'
/** Endpoint option that is set if one of the container's overlay networks is to have its default route, or if it must have none. */
export const routedOption = 'skep.routed'
/** Endpoint option that is set if the host may connect to the container's address. */
export const hostReachableOption = 'skep.host-reachable'
/** Endpoint option that is set if the container and its host see each other as under Compose. */
export const composeOption = 'skep.compose'
/** Endpoint option that is set if the container's default route is to name the host's address in `docker_gwbridge`. */
export const viaHostOption = 'skep.via-host'
/** Endpoint option that sets the IP addresses if the engine assigns none. Comma-separated CIDRs, IPv4 first. */
export const addressOption = 'skep.address'
/**
 * Endpoint option that hides the IPv4 address in `addressOption` from the engine, which therefore neither lists nor
 * configures it. The interface gets the address later, from `setAddress`.
 */
export const unlistedOption = 'skep.unlisted'
/** Endpoint option for a user-specified MAC address, which Docker 28 drops when connecting a stopped container. */
export const macOption = 'skep.mac'
/** Endpoint option with the container's `--link name:alias` values, separated by commas. */
export const linksOption = 'skep.links'
/** Endpoint option with the addresses of the user's DNS servers, separated by commas. */
export const dnsServersOption = 'skep.dns'

const networkOptions = 'com.docker.network.generic'
const portMap = 'com.docker.network.portmap'
const protocols: Readonly<Record<number, PortMapping['protocol']>> = { 6: 'tcp', 17: 'udp', 132: 'sctp' }

/** The settings from Docker's `CreateEndpoint` call, which `Join` needs to create the interface. */
interface PlannedEndpoint extends Pick<
  LocalEndpoint,
  | 'mac'
  | 'addresses'
  | 'links'
  | 'taskId'
  | 'dnsServers'
  | 'isPublished'
  | 'isSecondary'
  | 'isRouted'
  | 'isHostReachable'
  | 'fromCompose'
  | 'routesViaHost'
> {}

export interface DriverOptions {
  readonly env: Env
  readonly dataPath: DataPath
  readonly kernel: Kernel
  readonly records: NetworkRecords
}

export type DriverCall = (request: unknown) => Promise<object>

/**
 * Implements the Docker network driver `skep`. It creates the interfaces that connect containers to overlay networks
 * and to the host. Docker may repeat any call, even for objects that no longer exist.
 */
export class NetworkDriver {
  readonly #env: Env
  readonly #dataPath: DataPath
  readonly #kernel: Kernel
  readonly #records: NetworkRecords
  readonly #planned = new Map<string, PlannedEndpoint>()
  /** The names that users have chosen for interfaces, by endpoint ID. */
  readonly #interfaceNames = new Map<string, string>()
  /** The networks that are still opening after `CreateNetwork`, by ID. These promises never reject. */
  readonly #openings = new Map<string, Promise<unknown>>()
  /** Serializes the choice of host ports, so that two containers never get the same one. */
  readonly #portChoices = new SerialQueue()

  constructor({ env, dataPath, kernel, records }: DriverOptions) {
    this.#env = env
    this.#dataPath = dataPath
    this.#kernel = kernel
    this.#records = records
  }

  /** The request handlers, by Docker's name for each call. */
  readonly calls: Readonly<Record<string, DriverCall>> = {
    'Plugin.Activate': () => Promise.resolve({ Implements: ['NetworkDriver'] }),
    'NetworkDriver.GetCapabilities': () =>
      Promise.resolve({ Scope: 'local', ConnectivityScope: 'global', GwAllocChecker: true }),
    // Docker 28 and newer ask whether to allocate a gateway address for a network that specifies none.
    'NetworkDriver.GwAllocCheck': (request) => {
      const purpose = parsePurpose(asRecord(checkGwAlloc(request).Options?.[networkOptions]))
      return Promise.resolve({ SkipIPv4: purpose?.kind === 'overlay' })
    },
    'NetworkDriver.CreateNetwork': (request) => this.#createNetwork(request),
    'NetworkDriver.DeleteNetwork': (request) => this.#deleteNetwork(request),
    'NetworkDriver.CreateEndpoint': (request) => this.#createEndpoint(request),
    'NetworkDriver.DeleteEndpoint': (request) => this.#deleteEndpoint(request),
    'NetworkDriver.EndpointOperInfo': () => Promise.resolve({ Value: {} }),
    'NetworkDriver.Join': (request) => this.#join(request),
    'NetworkDriver.Leave': (request) => this.#leave(request),
    'NetworkDriver.ProgramExternalConnectivity': (request) => this.#publish(request),
    'NetworkDriver.RevokeExternalConnectivity': (request) => this.#unpublish(request),
    'NetworkDriver.DiscoverNew': () => Promise.resolve({}),
    'NetworkDriver.DiscoverDelete': () => Promise.resolve({}),
  }

  async #createNetwork(request: unknown): Promise<object> {
    const { NetworkID, Options } = checkCreateNetwork(request)
    const purpose = parsePurpose(asRecord(Options?.[networkOptions]))
    if (purpose === undefined) {
      throw badRequest(
        'only skepd can create networks with the driver skep: create an overlay network instead',
      )
    }
    await this.#records.set(NetworkID, purpose)
    if (purpose.kind === 'overlay') this.#openAhead(purpose.network)
    return {}
  }

  /**
   * Starts setting up an overlay network in the background, while the engine creates its first container. On failure,
   * the driver's `Join` handler retries and reports the error.
   */
  #openAhead(network: DataPathNetwork): void {
    if (this.#openings.has(network.id)) return
    const forget = () => this.#openings.delete(network.id)
    this.#openings.set(network.id, this.#dataPath.openNetwork(network).then(forget, forget))
  }

  async #deleteNetwork(request: unknown): Promise<object> {
    const { NetworkID } = checkDeleteNetwork(request)
    const purpose = this.#records.get(NetworkID)
    if (purpose?.kind === 'gateway') this.#dataPath.noteGatewayRemoval()
    await this.#records.delete(NetworkID)
    if (purpose?.kind !== 'overlay') return {}
    const { id } = purpose.network
    await this.#openings.get(id)
    if (!this.#records.backs(id)) await this.#dataPath.closeNetwork(id)
    return {}
  }

  #createEndpoint(request: unknown): Promise<object> {
    const { NetworkID, EndpointID, Interface, Options: given } = checkCreateEndpoint(request)
    const purpose = this.#purpose(NetworkID)
    const Options = { ...(purpose.kind === 'overlay' && purpose.endpoint), ...given }
    const { Address = '', AddressIPv6 = '', MacAddress = '' } = Interface ?? {}
    const [own, own6] = Address === '' ? (textOption(Options, addressOption)?.split(',') ?? []) : []
    const addresses = [own ?? Address, own6 ?? AddressIPv6].flatMap((cidr) => withoutPrefix(cidr) || [])
    const mac = MacAddress || (textOption(Options, macOption) ?? deriveMac(addresses[0] ?? ''))
    if (!/^([0-9a-f]{2}:){5}[0-9a-f]{2}$/.test(mac)) throw badRequest(`invalid MAC address ${mac}`)
    const taskId = textOption(Options, taskOption)
    const dnsServers = textOption(Options, dnsServersOption)
    const links = textOption(Options, linksOption)
    const interfaceName = textOption(Options, interfaceNameOption)
    if (interfaceName !== undefined) this.#interfaceNames.set(EndpointID, interfaceName)
    this.#planned.set(EndpointID, {
      mac,
      addresses,
      ...(links !== undefined && { links: links.split(',') }),
      ...(taskId !== undefined && { taskId }),
      ...(textOption(Options, publishedOption) !== undefined && { isPublished: true }),
      ...(textOption(Options, secondaryOption) !== undefined && { isSecondary: true }),
      ...(textOption(Options, routedOption) !== undefined && { isRouted: true }),
      ...(textOption(Options, hostReachableOption) !== undefined && { isHostReachable: true }),
      ...(textOption(Options, composeOption) !== undefined && { fromCompose: true }),
      ...(textOption(Options, viaHostOption) !== undefined && { routesViaHost: true }),
      ...(dnsServers !== undefined && { dnsServers: dnsServers.split(',') }),
    })
    // Return only the values that we chose. The engine rejects a response that echoes an address from its request.
    return Promise.resolve({
      Interface: {
        ...(MacAddress === '' && { MacAddress: mac }),
        ...(own !== undefined && textOption(Options, unlistedOption) === undefined && { Address: own }),
        ...(own6 !== undefined && { AddressIPv6: own6 }),
      },
    })
  }

  async #deleteEndpoint(request: unknown): Promise<object> {
    const { EndpointID } = checkEndpoint(request)
    this.#planned.delete(EndpointID)
    this.#interfaceNames.delete(EndpointID)
    await this.#remove(EndpointID)
    return {}
  }

  async #join(request: unknown): Promise<object> {
    const { NetworkID, EndpointID, SandboxKey } = checkJoin(request)
    const purpose = this.#purpose(NetworkID)
    const pair = vethNames(EndpointID, purpose.kind === 'gateway')
    const attached = this.#endpoint(EndpointID)
    if (attached?.sandbox !== SandboxKey) {
      const planned = this.#planned.get(EndpointID)
      if (planned === undefined) {
        throw new SwarmError(
          'NotFound',
          `endpoint ${EndpointID} is not known to skepd: start the container again`,
        )
      }
      await this.#attach(purpose, {
        id: EndpointID,
        sandbox: SandboxKey,
        device: pair.outer,
        hasEngineResolver: true,
        ...planned,
        ...(purpose.kind === 'gateway' && this.#ofSandbox(SandboxKey)),
        networkId: purpose.kind === 'gateway' ? gatewayNetworkId : purpose.network.id,
      })
    }
    const joined = this.#endpoint(EndpointID)
    const { isSecondary, isPublished, isRouted } = joined ?? {}
    // The engine numbers interfaces as it joins them, in random order. `eth0` must be one of the user's networks.
    const isOfProxies =
      isRouted === true && purpose.kind === 'overlay' && purpose.network.id === proxyNetwork.id
    const DstName = this.#interfaceNames.get(EndpointID)
    const DstPrefix = findInterfacePrefix(DstName ?? '') ?? (isOfProxies ? 'http' : 'eth')
    const InterfaceName = { SrcName: pair.inner, DstPrefix, ...(DstName !== undefined && { DstName }) }
    if (purpose.kind === 'gateway') {
      if (isSecondary === true) return { InterfaceName, DisableGatewayService: true }
      const {
        nextHops: [Gateway, GatewayIPv6],
        routes,
      } = gatewayRoutes(this.#gateway)
      return {
        InterfaceName,
        Gateway,
        ...(GatewayIPv6 !== undefined && { GatewayIPv6, StaticRoutes: routes.map(staticRoute) }),
      }
    }
    const { nextHops, routes } = defaultRoutes(purpose.network, joined ?? {}, this.#dataPath.gateway)
    const StaticRoutes = [...overlayRoutes(purpose.network), ...routes].map(staticRoute)
    // An internal network does not give its containers an interface to the host, unless they publish ports through the
    // routing mesh. That keeps them isolated even if the host's firewall rules are flushed.
    const isEnclosed = purpose.network.internal && isPublished !== true
    // The engine joins networks in random order. If this one came before the one with the default route, it would add a
    // gateway endpoint beside the one that the executor has requested, and fail to start the container.
    const isRoutedElsewhere =
      isSecondary === true || (isRouted === true && !mayHaveDefaultRoute(purpose.network))
    const [Gateway, GatewayIPv6] = nextHops
    return {
      InterfaceName,
      StaticRoutes,
      ...(Gateway !== undefined && { Gateway }),
      ...(GatewayIPv6 !== undefined && { GatewayIPv6 }),
      ...((isEnclosed || isRoutedElsewhere) && { DisableGatewayService: true }),
    }
  }

  async #attach(purpose: NetworkPurpose, endpoint: LocalEndpoint): Promise<void> {
    await this.#remove(endpoint.id)
    const pair = vethNames(endpoint.id, purpose.kind === 'gateway')
    // Make sure that the network is set up in the kernel. After a reboot, it exists only in the engine's records.
    const network = purpose.kind === 'overlay' ? purpose.network : undefined
    const wantsDefaultRoute = network !== undefined && this.#wantsDefaultRoute(endpoint, network)
    if (network === undefined || wantsDefaultRoute || admitsHost(endpoint))
      await this.#dataPath.openGateway(this.#gateway.settings)
    if (network !== undefined) {
      await this.#openings.get(network.id)
      await this.#dataPath.openNetwork(network)
    }
    let mtu = network === undefined ? this.#gateway.mtu : this.#dataPath.mtu(network)
    // A VPN reads the MTU as soon as it starts.
    if (wantsDefaultRoute) mtu = computeWideMtu(network, mtu, this.#gateway)
    const veth = { kind: 'veth', name: pair.outer, mtu, peer: { name: pair.inner } } as const
    await createVeth(this.#kernel, getNamespaceName(endpoint.networkId), veth)
    await this.#dataPath.attach(endpoint, wantsDefaultRoute)
  }

  /** The first network that can have the container's default route gets it. */
  #wantsDefaultRoute({ isRouted, sandbox }: LocalEndpoint, network: DataPathNetwork): boolean {
    if (isRouted !== true || !mayHaveDefaultRoute(network)) return false
    return !this.#dataPath.endpoints().some((other) => other.sandbox === sandbox && leadsToHost(other))
  }

  /**
   * Looks up the task ID and DNS servers in a container's existing endpoints. Docker does not pass them when it creates
   * the gateway endpoint, which connects the container to the host.
   */
  #ofSandbox(sandbox: string): Pick<LocalEndpoint, 'taskId' | 'dnsServers'> {
    const others = this.#dataPath.endpoints().filter((other) => other.sandbox === sandbox)
    const taskId = others.find((other) => other.taskId !== undefined)?.taskId
    const dnsServers = others.find((other) => other.dnsServers !== undefined)?.dnsServers
    return { ...(taskId !== undefined && { taskId }), ...(dnsServers !== undefined && { dnsServers }) }
  }

  async #leave(request: unknown): Promise<object> {
    await this.#remove(checkEndpoint(request).EndpointID)
    return {}
  }

  async #remove(endpointId: string): Promise<void> {
    const endpoint = this.#endpoint(endpointId)
    if (endpoint === undefined) return
    const { networkId, device } = endpoint
    await this.#dataPath.detach(endpointId, () =>
      this.#kernel.deleteLink(getNamespaceName(networkId), device),
    )
  }

  /**
   * Publishes a container's host ports. Docker calls this for the endpoint that holds the container's default route.
   */
  async #publish(request: unknown): Promise<object> {
    const { EndpointID, Options } = checkPublish(request)
    const desired = checkBindings(Options?.[portMap] ?? []).flatMap(desiredPort)
    await this.#portChoices.run(async () => {
      const endpoint = this.#endpoint(EndpointID)
      if (endpoint === undefined || !leadsToHost(endpoint) || endpoint.hostPorts !== undefined) return
      const taken = this.#dataPath.endpoints().flatMap(({ hostPorts = [] }) => hostPorts)
      const hostPorts = await chooseHostPorts(
        this.#env,
        this.#kernel,
        desired,
        taken,
        this.#gateway.bindAddress,
      )
      if (hostPorts.length > 0) await this.#dataPath.attach({ ...endpoint, hostPorts })
    })
    return {}
  }

  async #unpublish(request: unknown): Promise<object> {
    const endpoint = this.#endpoint(checkEndpoint(request).EndpointID)
    if (endpoint?.hostPorts === undefined) return {}
    const { hostPorts: _closed, ...rest } = endpoint
    await this.#dataPath.attach(rest)
    return {}
  }

  #endpoint(id: string): LocalEndpoint | undefined {
    return this.#dataPath.endpoints().find((endpoint) => endpoint.id === id)
  }

  get #gateway(): Gateway {
    const { gateway } = this.#dataPath
    if (gateway !== undefined) return gateway
    throw unknownNetwork(gatewayNetworkName)
  }

  #purpose(engineId: string): NetworkPurpose {
    const purpose = this.#records.get(engineId)
    if (purpose !== undefined) return purpose
    throw unknownNetwork(engineId)
  }
}

const unknownNetwork = (name: string) =>
  new SwarmError(
    'NotFound',
    `network ${name} is not known to skepd: remove it with \`docker network rm\`, and skepd makes it again`,
  )

const staticRoute = ({ destination, via }: ContainerRoute) =>
  via === undefined
    ? { Destination: destination, RouteType: 1 }
    : { Destination: destination, RouteType: 0, NextHop: via }

const checkCreateNetwork = createValidator('CreateNetwork', CreateNetwork)
const checkGwAlloc = createValidator('GwAllocCheck', GwAllocCheck)
const checkDeleteNetwork = createValidator('DeleteNetwork', DeleteNetwork)
const checkCreateEndpoint = createValidator('CreateEndpoint', CreateEndpoint)
const checkJoin = createValidator('Join', Join)
const checkEndpoint = createValidator('request for an endpoint', EndpointRequest)
const checkPublish = createValidator('ProgramExternalConnectivity', ProgramExternalConnectivity)
const checkBindings = createValidator('port map', PortBindings)

const asRecord = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null ? { ...value } : {}

function textOption(options: Readonly<Record<string, unknown>> | null | undefined, name: string) {
  const value = options?.[name]
  return typeof value === 'string' && value !== '' ? value : undefined
}

function desiredPort({
  Proto,
  Port,
  HostIP = '',
  HostPort = 0,
  HostPortEnd = 0,
}: DriverPortBinding): DesiredHostPort[] {
  const protocol = protocols[Proto]
  if (protocol === undefined) return []
  const range = { from: HostPort, to: Math.max(HostPort, HostPortEnd) }
  return [{ protocol, containerPort: Port, ...range, ...(HostIP !== '' && { hostAddr: HostIP }) }]
}
