import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Env } from '../../env/env.js'
import { groupBy } from '../../env/group-by.js'
import type { DataPathDescription, DataPathNetwork, NetworkTables } from '../../model/networks/data-path.js'
import { hasTunnels } from '../../model/networks/encryption.js'
import { errorText, wrongState } from '../../model/errors.js'
import type { NodeCondition } from '../../model/nodes/node-condition.js'
import { peerAddress } from '../../model/networks/peer-checks.js'
import { proxyNetwork } from '../../model/services/sites.js'
import { splitSubnet, tunnelDevice } from './addresses.js'
import { ContainerMtus } from './apply/container-mtus.js'
import { Firewalld } from './apply/firewalld.js'
import { listRoutedSubnets } from './apply/host-addresses.js'
import type { HostFacts } from './apply/probe.js'
import type { Kernel } from './apply/kernel.js'
import { firstError } from './apply/command-runner.js'
import { areInGateway } from './attach/gateway-addresses.js'
import { GatewayNumbering } from './attach/gateway-numbering.js'
import { OverlayUplinks } from './attach/overlay-uplinks.js'
import { computeWideMtu } from './attach/routes.js'
import { vethNames } from './attach/veth.js'
import { BootFile } from './boot-file.js'
import { dropConnectionsToNodes, resetStalledProxies, type ConnectionFacts } from './dead-connections.js'
import { awaitTable } from './dns/await-table.js'
import type { DnsSupervisor } from './dns/supervisor.js'
import { hasEncryptedPeers } from './encryption/peers.js'
import type { Tunnel } from './encryption/tunnel.js'
import { gatewayNetworkName, type Gateway, type GatewaySettings } from './gateway.js'
import type { HostReading } from './host-reading.js'
import { HostState } from './host-state.js'
import { getNamespaceName, type DataPath, type Drift } from './interface.js'
import {
  admitsHost,
  gatewayNetworkId,
  leadsToHost,
  listGatewayAddresses,
  type LocalEndpoint,
} from './local-endpoint.js'
import { LocalStateSchema, type LocalState } from './local-state.js'
import { namespaceAt } from './namespace-at.js'
import { hostPart, Parts } from './parts.js'
import { includeAddedAddresses, type ContainerSetups } from './plan/container-setup.js'
import { listHostAccess, withoutAccessRoutes } from './plan/host-access.js'
import { listProjectPorts } from './plan/host-access-rules.js'
import { concernsHost, haveSameNodes } from './plan/host-tables.js'
import { planHost } from './plan/host.js'
import { hasIpv6Mesh, ingressTable, planMesh, listPortsToReserve, type MeshInput } from './plan/mesh.js'
import { describeHostAccess, describeSetups } from './plan/network-conditions.js'
import { planOverlay } from './plan/overlay.js'
import { listRouterClients } from './plan/routers.js'
import { computeMtu, hasIpv6, tunnelMtu } from './plan/underlay.js'
import type { DesiredNamespace } from './plan/desired.js'
import { memoize } from '../../env/memoize.js'
import type { PublishedPort } from './plan/published.js'
import { PortReservations } from './ports/reservations.js'
import { SavedGateway } from './saved-gateway.js'
import { filterUsableNodes, type UsableNodes } from './usable-nodes.js'
import { SetupWatch } from './watch/setup-watch.js'
import { DriftWatch } from './watch/drift-watch.js'
import type { UserRules } from './user-rules/rule.js'

export interface KernelDataPathOptions {
  readonly env: Env
  /** An existing directory in which the data path records this host's containers across restarts. */
  readonly stateDir: string
  /** The address to which other nodes send VXLAN packets. Empty means the address that the managers see. */
  readonly addr: string
  /** Runs the DNS server for containers. If absent, Skep provides no DNS. */
  readonly dns?: DnsSupervisor
}

/** How long an `openNetwork` error is reported in `failures`. Usually a new task tries the network again sooner. */
const failedOpenMs = 60_000

/**
 * How long to delay removing the nftables rules of a stopped container that already gets no traffic. Tasks that stop
 * together then share one call of `nft`, instead of waiting for one call each (`npm run bench -- --suite daily`).
 */
const drainedCleanupMs = 200

/** The namespaces that all networks share: the gateway's and the host's. Their plans have the same inputs. */
const sharedParts = [gatewayNetworkId, hostPart]

const getMeshPlan = memoize(planMesh)
const withoutIpv6 = memoize((gateway: Gateway): Gateway => ({ ...gateway, subnets: [gateway.subnets[0]] }))

const shareGatewayAddress = (a: LocalEndpoint, b: LocalEndpoint) =>
  listGatewayAddresses(a).some((address) => listGatewayAddresses(b).includes(address))

const isKnownToHost = (endpoint: LocalEndpoint) => leadsToHost(endpoint) || admitsHost(endpoint)

/**
 * Implements `DataPath` with the Linux kernel. It combines the network state that the managers send (the tables) with
 * this node's containers, computes the desired state (the plan) of each network namespace, and applies it.
 *
 * Each namespace is called a part. There is one for each overlay network, one for the host, and the gateway namespace,
 * which routes between the containers and the host and load-balances published ports.
 */
export class KernelDataPath implements DataPath {
  readonly #env: Env
  readonly #addr: string
  readonly #dns: DnsSupervisor | undefined
  /** The IDs of the local tasks that DNS lists before the managers know that they have started. */
  readonly #announced = new Set<string>()
  readonly #kernel: Kernel
  readonly #facts: HostFacts
  readonly #tunnel: Tunnel
  readonly #file: BootFile<LocalState>
  /** Releases the lock that lets only one process change the host's network. */
  readonly #release: () => void
  readonly #gateway: SavedGateway
  readonly #firewalld: Firewalld
  readonly #containerMtus: ContainerMtus
  /** The update that tells firewalld about the current gateway's interface. Containers wait for it. */
  #zoneJoin: Promise<void> | undefined
  readonly #host: HostState
  #onHostRead: () => void = () => undefined
  #tables: NetworkTables | undefined
  /** Caches the result of `filterUsableNodes` for the latest node table. */
  #usable: (UsableNodes & { readonly of: NetworkTables['nodes'] }) | undefined
  /** The IDs of the nodes that do not respond to probes. */
  #silent: ReadonlySet<string> = new Set()
  /** The networks that exist on the engine, by ID. */
  readonly #networks = new Map<string, DataPathNetwork>()
  readonly #endpoints = new Map<string, LocalEndpoint>()
  /** The endpoints that an earlier skepd has attached. Their containers may have ended since. */
  #inherited: readonly LocalEndpoint[] = []
  /**
   * Recent errors from `openNetwork`, by network ID. A network that fails to open is torn down, so its error would
   * otherwise be lost.
   */
  readonly #failedOpens = new Map<string, { readonly what: string; readonly untilMs: number }>()
  readonly #parts: Parts
  readonly #uplinks: OverlayUplinks
  readonly #ports: PortReservations
  readonly #numbering: GatewayNumbering
  readonly #watch: DriftWatch
  readonly #containers: SetupWatch
  /** The first reading of the inherited containers. A complete plan without it would remove what they have set up. */
  #firstReading: Promise<void> | undefined
  /** The host's addresses in overlay networks, as last applied. */
  #accessAddresses = ''
  #gatewayRemovals = 0
  #closed = false

  constructor(
    { env, addr, stateDir, dns }: KernelDataPathOptions,
    kernel: Kernel,
    facts: HostFacts,
    tunnel: Tunnel,
    release: () => void,
  ) {
    this.#env = env
    this.#addr = addr
    this.#dns = dns
    this.#kernel = kernel
    this.#facts = facts
    this.#tunnel = tunnel
    this.#file = new BootFile(env, join(stateDir, 'endpoints.json'), LocalStateSchema)
    this.#gateway = new SavedGateway(env, join(stateDir, 'gateway.json'), () =>
      this.#parts.apply([gatewayNetworkId]),
    )
    this.#firewalld = new Firewalld(kernel)
    this.#containerMtus = new ContainerMtus(kernel)
    this.#release = release
    this.#watch = new DriftWatch(env, kernel, {
      parts: () => this.#parts,
      partIds: () => this.#partIds(),
      refreshHost: () => this.#refreshHost(),
      setUserRules: (rules) => this.#setUserRules(rules),
      maintain: () => this.#maintain(),
    })
    this.#parts = new Parts(env, kernel, (id) => this.#plan(id), this.#watch)
    this.#uplinks = new OverlayUplinks(kernel, this.#parts)
    this.#ports = new PortReservations(env, kernel, stateDir)
    this.#containers = new SetupWatch(env, kernel, {
      endpoints: () => this.endpoints(),
      networks: this.#networks,
      apply: async (endpoints) => {
        const hasTables = endpoints.every(({ networkId }) => this.#tables?.networks.has(networkId))
        await this.#apply(endpoints.flatMap((endpoint) => this.#partsWith(endpoint)))
        // The description names the containers that have a router on another node.
        this.#onHostRead()
        return hasTables
      },
    })
    this.#host = new HostState(kernel, facts, addr)
    this.#numbering = new GatewayNumbering(env, this.#endpoints, (addresses) => {
      for (const id of sharedParts) this.#parts.staleConnections(id).handOut(addresses)
    })
  }

  /** Restores the saved networks and endpoints, because containers keep running while skepd is stopped. */
  async start(): Promise<void> {
    const { networks, endpoints } = (await this.#file.read()) ?? { networks: [], endpoints: [] }
    for (const network of networks) this.#networks.set(network.id, network)
    for (const endpoint of endpoints) this.#endpoints.set(endpoint.id, endpoint)
    this.#inherited = endpoints
    await this.#readHost()
    if (endpoints.some(admitsHost)) await this.#host.readServerSources()
    this.#watch.start()
    this.#firstReading = this.#containers.refreshAll()
    void this.#updateDns()
  }

  get description(): DataPathDescription {
    const { publicKey } = this.#tunnel
    const warnings = this.conditions.map(({ text }) => text)
    const routedSubnets = listRoutedSubnets(withoutAccessRoutes(this.#host.reading.routes, this.gateway))
    const { reported } = listRouterClients(this.endpoints(), this.#tables, this.#containers.setups)
    return {
      addr: this.#addr,
      ...(this.#isBehindNat && { localAddr: this.#host.reading.underlay.address }),
      ...(this.gateway && {
        gateway: this.gateway.subnets[0].gateway,
        hostAddresses: [
          ...new Set([...this.gateway.subnets.map(({ gateway }) => gateway), ...this.#host.reading.sources]),
        ],
      }),
      ...(routedSubnets.length > 0 && { routedSubnets }),
      ...(reported.length > 0 && { routerClients: reported }),
      ...(this.#hasIpv6Mesh && { ipv6: true }),
      ...(publicKey !== undefined && { publicKey }),
      ...(warnings.length > 0 && { warnings }),
    }
  }

  get #isBehindNat(): boolean {
    const seen = this.#tables?.nodes.get(this.#tables.nodeId)?.addr
    // The host has all of 127.0.0.0/8, although no interface lists those addresses.
    return (
      seen !== undefined && peerAddress(seen) !== undefined && seen !== this.#host.reading.underlay.address
    )
  }

  watchHost(listener: () => void): void {
    this.#onHostRead = listener
  }

  get conditions(): readonly NodeCondition[] {
    const input = this.#meshInput()
    return [
      ...this.#ports.binder.conditions,
      ...(input === undefined ? [] : describeHostAccess(input, this.#host.reading.routes)),
      ...(input === undefined ? [] : describeSetups(input, this.endpoints(), this.#containers.setups)),
      ...(this.#dns?.warnings ?? []).map((text) => ({ text, isFault: false })),
    ]
  }

  get publishedPorts(): readonly PublishedPort[] {
    const input = this.#meshInput()
    return input === undefined ? [] : listPortsToReserve(input)
  }

  get #hasIpv6Mesh(): boolean {
    const input = this.#meshInput()
    return input !== undefined && hasIpv6Mesh(input)
  }

  get gateway(): Gateway | undefined {
    return this.#gateway.current
  }

  async setGateway(settings: GatewaySettings): Promise<void> {
    const { isNew } = await this.#gateway.open(settings)
    if (isNew) this.#applyGateway(true).catch((error: unknown) => this.#logRetry(error))
  }

  async openGateway(settings: GatewaySettings): Promise<Gateway> {
    const { gateway, isNew } = await this.#gateway.open(settings)
    try {
      await this.#applyGateway(isNew)
    } catch (error) {
      const reason = `network ${gatewayNetworkName}: ${firstError(error)}`
      throw wrongState(reason, error)
    }
    return gateway
  }

  async #applyGateway(isNew: boolean): Promise<void> {
    if (isNew) this.#zoneJoin = this.#updateZones()
    await Promise.all([this.#apply([gatewayNetworkId, ...this.#sharedIf(isNew)]), this.#zoneJoin])
    if (!isNew) return
    this.#ports.invalidate()
    this.#uplinks.forget()
    // The user may have given the gateway network another subnet.
    await this.#renumber(({ gatewayAddresses = [] }, gateway) => !areInGateway(gateway, gatewayAddresses))
    await this.#restoreUplinks()
  }

  async #renumber(mustChange: (endpoint: LocalEndpoint, gateway: Gateway) => boolean): Promise<void> {
    const { gateway } = this
    if (gateway === undefined) return
    const affected = this.#numbering.renumber(gateway, (endpoint) => mustChange(endpoint, gateway))
    if (affected.length === 0) return
    await Promise.all([this.#apply(affected.flatMap((endpoint) => this.#partsWith(endpoint))), this.#save()])
  }

  /** Creates the uplinks that have been deleted, or whose gateway namespace is new. */
  async #restoreUplinks(): Promise<void> {
    const { gateway } = this
    const needed = new Set(
      this.endpoints()
        .filter(isKnownToHost)
        .map(({ networkId }) => networkId),
    )
    const missing = [...needed].filter((id) => this.#networks.has(id) && !this.#uplinks.has(id))
    if (gateway === undefined || missing.length === 0) return
    await this.#apply([...missing, gatewayNetworkId])
    for (const id of missing) await this.#uplinks.ensure(id, gateway.mtu)
    await this.#apply([...missing, gatewayNetworkId])
  }

  get gatewayRemovals(): number {
    return this.#gatewayRemovals
  }

  noteGatewayRemoval(): void {
    this.#gatewayRemovals++
  }

  async closeGateway(): Promise<GatewaySettings | undefined> {
    const settings = await this.#gateway.close()
    await this.#updateZones()
    return settings
  }

  /**
   * Applies the plans of these parts. Applying the gateway namespace creates the uplink, its veth pair to the host. If
   * the host's end was missing until now, this also configures that end.
   */
  async #apply(ids: readonly string[]): Promise<void> {
    await this.#parts.apply(ids)
    if (ids.includes(gatewayNetworkId)) await this.#configureHostEnd()
    if (ids.includes(hostPart)) await this.#reserveAtNewAddresses()
  }

  async #configureHostEnd(): Promise<void> {
    const device = this.gateway?.device
    if (device === undefined || !this.#parts.lacks(hostPart, device)) return
    this.#parts.expect(hostPart, device)
    await this.#parts.apply([hostPart])
    this.#ports.invalidate()
  }

  /** A port can be reserved at the gateway address of a project's network only once the host has that address. */
  async #reserveAtNewAddresses(): Promise<void> {
    const addresses = (this.#meshInput()?.hostAccess ?? []).map(({ gateway }) => gateway).join()
    if (addresses === this.#accessAddresses) return
    this.#accessAddresses = addresses
    // The update that has just ended may have had an older plan.
    await this.#parts.apply([hostPart])
    this.#ports.invalidate()
    await this.#parts.apply([hostPart])
  }

  #updateZones(): Promise<void> {
    const tunnels = this.#tunnel.isNeeded ? [tunnelDevice] : []
    return this.#firewalld.update([this.gateway?.device ?? [], tunnels].flat())
  }

  mtu(network: DataPathNetwork): number {
    return computeMtu(network, this.#host.reading.underlay)
  }

  /**
   * Validates the node list from the managers, and returns it without the peers that have an invalid address. The
   * result is cached, because a new Map on each call would recompute every network's desired state.
   */
  #usableNodes(sent: NetworkTables): NetworkTables['nodes'] {
    if (this.#usable?.of === sent.nodes) return this.#usable.nodes
    const known = this.#usable?.faults ?? []
    this.#usable = { ...filterUsableNodes(sent), of: sent.nodes }
    for (const what of this.#usable.faults)
      if (!known.includes(what)) this.#env.log.warn({ what }, 'dataplane: left out a peer')
    return this.#usable.nodes
  }

  async setTables(sent: NetworkTables): Promise<void> {
    if (this.#tables === undefined) await this.#firstReading
    const tables = { ...sent, nodes: this.#usableNodes(sent) }
    const before = this.#tables
    const getAddr = (tables: NetworkTables | undefined) => tables?.nodes.get(tables.nodeId)?.addr
    const isNewPhase = before?.encryption !== tables.encryption
    if (getAddr(before) === getAddr(tables) && !isNewPhase) this.#tables = tables
    else await this.#readHost(tables)
    // Set up the tunnel and its rules before the VXLAN devices that use them. Update the devices even if that fails,
    // because a retry would see no change in the tables and skip them.
    if (isNewPhase && hasTunnels(tables.encryption))
      await this.#parts.apply([hostPart]).catch((error: unknown) => this.#logRetry(error))
    if (isNewPhase) await this.updateMtus()
    const isSame = haveSameNodes(before, tables)
    const changed = [...this.#networks.keys()].filter(
      (id) => !isSame || before?.networks.get(id) !== tables.networks.get(id),
    )
    const parts = [...changed, ...this.#sharedIf(concernsHost(before, tables))]
    await Promise.all([this.#apply(parts), this.#updateDns()])
    await this.#containers.applyRoutes().catch((error: unknown) => this.#logRetry(error))
    const [earlier, ingress] = [ingressTable(before), ingressTable(tables)]
    if (earlier !== undefined && ingress !== undefined && earlier !== ingress)
      await resetStalledProxies(this.#connectionFacts(), earlier, ingress)
  }

  /** A container with its old MTU still works, and `#maintain` tries again. */
  async updateMtus(endpoints = this.endpoints()): Promise<void> {
    if (this.#tables === undefined) return
    for (const [networkId, members] of groupBy(endpoints, (endpoint) => endpoint.networkId)) {
      const network = this.#networks.get(networkId)
      if (network === undefined) continue
      const within = this.mtu(network)
      const wide = computeWideMtu(network, within, this.gateway)
      const destinations = network.subnets.flatMap(({ subnet }) => splitSubnet(subnet))
      await this.#containerMtus
        .update(networkId, members, { within, wide, destinations })
        .catch((error: unknown) => this.#logRetry(error))
    }
  }

  #connectionFacts(): ConnectionFacts {
    return {
      kernel: this.#kernel,
      gateway: this.gateway,
      networks: this.#networks,
      endpoints: this.endpoints(),
      hasIpv6Mesh: this.#hasIpv6Mesh,
    }
  }

  async setSilentPeers(nodeIds: ReadonlySet<string>): Promise<void> {
    const lost = new Set([...nodeIds].filter((id) => !this.#silent.has(id)))
    this.#silent = nodeIds
    await this.#apply(this.#partIds())
    await dropConnectionsToNodes(this.#connectionFacts(), this.#tables, lost)
  }

  async openNetwork(network: DataPathNetwork): Promise<void> {
    const wasOpen = this.#networks.has(network.id)
    const isSame = isDeepStrictEqual(this.#networks.get(network.id), network)
    this.#networks.set(network.id, network)
    // The DNS processes start while the engine creates the network's first container.
    void this.#updateDns()
    try {
      if (network.encrypted && !wasOpen) await this.#openTunnel()
      await Promise.all([this.#apply([network.id, ...this.#sharedIf(!isSame)]), isSame || this.#save()])
      this.#failedOpens.delete(network.id)
    } catch (error) {
      // Tear down the half-created network, because the engine will not. If that fails too, `failures` reports it.
      if (!wasOpen) await Promise.allSettled([this.closeNetwork(network.id)])
      const reason = `network ${network.name}: ${firstError(error)}`
      if (!wasOpen && !this.#hasSharedFailure) this.#reportFailedOpen(network.id, reason)
      throw wrongState(reason, error)
    }
  }

  #reportFailedOpen(networkId: string, reason: string): void {
    this.#failedOpens.set(networkId, {
      what: `cannot set up ${reason}`,
      untilMs: this.#env.nowMs() + failedOpenMs,
    })
  }

  /** Sets up WireGuard before an encrypted network is created, so that its packets never leave unencrypted. */
  async #openTunnel(): Promise<void> {
    await this.#parts.apply([hostPart])
    if (this.#tunnel.problem !== undefined) throw new Error(this.#tunnel.problem)
  }

  async closeNetwork(networkId: string): Promise<void> {
    if (!this.#networks.delete(networkId)) return
    this.#uplinks.forget(networkId)
    await Promise.all([this.#apply([networkId, ...sharedParts]), this.#save()])
  }

  async attach(given: LocalEndpoint, wantsDefaultRoute = false): Promise<LocalEndpoint> {
    await this.#awaitTable(given)
    const { id, networkId, device } = given
    if (networkId === gatewayNetworkId ? this.gateway === undefined : !this.#networks.has(networkId)) {
      throw wrongState(`network ${networkId} is not open on this node`)
    }
    if (!this.#endpoints.has(id)) await this.#vacate(given)
    if (admitsHost(given)) await this.#followServers()
    const { gateway } = this
    const isRouted = wantsDefaultRoute && gateway !== undefined && this.#canRoute(networkId, gateway)
    if (gateway !== undefined && (isRouted || admitsHost(given)))
      await this.#uplinks.ensure(networkId, gateway.mtu)
    const endpoint = isRouted ? { ...given, gatewayAddresses: this.#numbering.choose(gateway) } : given
    this.#endpoints.set(id, endpoint)
    this.#containers.update()
    this.#parts.expect(networkId, device)
    await Promise.all([this.#apply(this.#partsWith(endpoint)), this.#save(), this.#updateDns()])
    const problem = this.#parts.lacks(networkId, device)
      ? `interface ${device} does not exist`
      : (this.#addressProblem(endpoint) ??
        this.#ports.findProblem(endpoint, this.endpoints()) ??
        this.#dns?.problem(endpoint.sandbox))
    if (problem === undefined) return endpoint
    await this.detach(id)
    throw wrongState(problem)
  }

  /** Whether an overlay network can offer all that a gateway endpoint would. */
  #canRoute(networkId: string, gateway: Gateway): boolean {
    const network = this.#networks.get(networkId)
    // Without tables, a namespace keeps the rules of an earlier skepd, which do not know a new container.
    if (network === undefined || this.#tables === undefined) return false
    return gateway.subnets.length === 1 || hasIpv6(network)
  }

  /** Cleans up after the containers that previously had a new endpoint's addresses or host ports. */
  async #vacate(endpoint: LocalEndpoint): Promise<void> {
    // The engine assigns gateway addresses. If it reuses one, it has already disconnected the previous owner.
    // It knows nothing of the addresses that Skep has chosen.
    await this.#renumber((other) => shareGatewayAddress(endpoint, other))
    for (const other of this.endpoints()) if (shareGatewayAddress(endpoint, other)) await this.#discard(other)
    await this.#discardEnded()
    for (const stale of this.#staleConnections(endpoint)) stale.handOut(endpoint.addresses)
  }

  /**
   * Removes the endpoints of containers that ended while skepd or the engine was down. The engine may never report them:
   * it retries its call to the network plugin only for a while, and makes none when it cleans up after its own crash.
   */
  async #discardEnded(): Promise<void> {
    if (this.#tables === undefined) return
    this.#inherited = this.#inherited.filter(({ id }) => this.#endpoints.has(id))
    const candidates = new Set([...this.#inherited, ...this.endpoints().filter((one) => this.isLost(one))])
    const suspects = [...candidates].filter(({ sandbox }) => namespaceAt(sandbox) === undefined)
    if (suspects.length === 0) return
    // A missing namespace file does not prove that the container has ended. Discard an endpoint only if its interface
    // is gone, or the engine has moved it back to the host.
    const returned = new Set((await this.#kernel.listLinks(undefined)).map(({ name }) => name))
    for (const endpoint of suspects)
      if (this.isLost(endpoint) || returned.has(vethNames(endpoint.id, false).inner))
        await this.#discard(endpoint)
  }

  #discard({ id, networkId, device }: LocalEndpoint): Promise<void> {
    return this.detach(id, () => this.#kernel.deleteLink(getNamespaceName(networkId), device))
  }

  #staleConnections({ networkId }: LocalEndpoint) {
    const ids = networkId === gatewayNetworkId ? sharedParts : [networkId]
    return ids.map((id) => this.#parts.staleConnections(id))
  }

  /** Returns the reason why a container could receive packets that are meant for the previous owner of its address. */
  #addressProblem(endpoint: LocalEndpoint): string | undefined {
    const { id, taskId, networkId, addresses } = endpoint
    const isDirty = (part: string, list: readonly string[]) =>
      list.some((address) => this.#parts.staleConnections(part).isDirty(address))
    if (
      isDirty(networkId, addresses) ||
      sharedParts.some((part) => isDirty(part, listGatewayAddresses(endpoint)))
    )
      return `cannot delete the old connections of ${addresses[0]}: run \`skep doctor --network\` on this node for the reason`
    // Until the managers send the network state, the rules of the previous skepd process stay in the kernel.
    const kept = this.#tables === undefined ? this.#inherited : []
    const former = kept.find((other) => other.id !== id && shareGatewayAddress(endpoint, other))
    if (former === undefined || (taskId !== undefined && former.taskId === taskId)) return undefined
    return kept.some(
      ({ sandbox, isPublished, hostPorts }) => sandbox === former.sandbox && (isPublished ?? hostPorts),
    )
      ? `the published ports of another container still lead to ${addresses[0]}: try again when this node is unlocked and has reached a manager`
      : undefined
  }

  async detach(endpointId: string, deleteDevice?: () => Promise<void>): Promise<void> {
    const endpoint = this.#endpoints.get(endpointId)
    if (endpoint === undefined) return
    // Withdraw the task. Otherwise, if someone restarts its container by hand, `attach` would wait for a DNS record of
    // the task that will never arrive.
    if (endpoint.taskId !== undefined && endpoint.networkId !== gatewayNetworkId)
      this.withdraw(endpoint.taskId)
    const update = () => Promise.all([this.#apply(this.#partsWith(endpoint)), this.#updateDns()])
    if (deleteDevice === undefined) {
      this.#endpoints.delete(endpointId)
      this.#containers.update()
      await Promise.all([update(), this.#save()])
      return
    }
    await this.#parts.deleteDevice(endpoint.networkId, endpoint.device, async () => {
      await deleteDevice()
      this.#endpoints.delete(endpointId)
    })
    this.#containers.update()
    // Update the firewall rules and DNS in the background. A new container can safely reuse the addresses, because
    // changes to a namespace run in order, so its setup comes after this cleanup.
    const cleanUp = () => void update().catch((error: unknown) => this.#logRetry(error))
    const listed = this.#tables?.networks.get(endpoint.networkId)?.endpoints.get(endpoint.taskId ?? '')
    if (listed?.serving === false && listed.phase !== 'started') this.#env.after(drainedCleanupMs, cleanUp)
    else cleanUp()
    await this.#save()
  }

  /** Returns the IDs of the network namespaces to update when this endpoint is attached or detached. */
  #partsWith(endpoint: LocalEndpoint): readonly string[] {
    const { networkId, sandbox } = endpoint
    if (networkId === gatewayNetworkId) return sharedParts
    const isShared =
      isKnownToHost(endpoint) ||
      this.endpoints().some((other) => other.sandbox === sandbox && leadsToHost(other))
    return [...(this.#networks.has(networkId) ? [networkId] : []), ...this.#sharedIf(isShared)]
  }

  /**
   * Returns the IDs of the host's namespace and the gateway namespace if they need an update, or else `[]`. They also
   * need one if their last update failed, because no container may start without their firewall rules.
   */
  #sharedIf(isChanged: boolean): readonly string[] {
    return isChanged || this.#hasSharedFailure ? sharedParts : []
  }

  get #hasSharedFailure(): boolean {
    return sharedParts.some((id) => this.#parts.failures.has(id))
  }

  async announce(taskId: string): Promise<void> {
    this.#announced.add(taskId)
    // With Podman, the task is attached before this call, so wait here until DNS lookups on its networks can succeed.
    for (const endpoint of this.endpoints()) if (endpoint.taskId === taskId) await this.#awaitTable(endpoint)
    await this.#updateDns()
  }

  withdraw(taskId: string): void {
    this.#announced.delete(taskId)
  }

  async #awaitTable(endpoint: LocalEndpoint): Promise<void> {
    if (this.#dns === undefined) return
    await awaitTable(this.#env, endpoint, () => ({ tables: this.#tables, announced: this.#announced }))
  }

  async #updateDns(): Promise<void> {
    if (this.#closed) return
    await this.#dns?.update({
      tables: this.#tables,
      networks: this.#networks,
      endpoints: this.endpoints(),
      announced: this.#announced,
    })
  }

  endpoints(): readonly LocalEndpoint[] {
    return [...this.#endpoints.values()]
  }

  servesSite(serviceId: string | undefined): boolean {
    const endpoints = this.#tables?.networks.get(proxyNetwork.id)?.endpoints.values() ?? []
    return [...endpoints].some((endpoint) => endpoint.serving && endpoint.serviceId === serviceId)
  }

  isLost(endpoint: LocalEndpoint): boolean {
    return this.#parts.lacks(endpoint.networkId, endpoint.device)
  }

  networks(): readonly DataPathNetwork[] {
    return [...this.#networks.values()]
  }

  get repaired(): number {
    return this.#parts.repaired
  }

  get failures(): readonly Drift[] {
    const ofParts = [...this.#parts.failures].map(([networkId, reason]) => {
      const name = this.#networks.get(networkId)?.name ?? networkId
      const part = sharedParts.includes(networkId) ? "the host's network" : `network ${name}`
      return { networkId, what: `cannot set up ${part}: ${reason}` }
    })
    const { problem } = this.#firewalld
    const ofTunnel =
      this.#tunnel.problem !== undefined && hasEncryptedPeers(this.#tables) ? [this.#tunnel.problem] : []
    return [
      ...ofParts,
      ...this.#parts.refused,
      ...[...(this.#usable?.faults ?? []), ...this.#tunnel.refused, ...ofTunnel].map((what) => ({
        networkId: hostPart,
        what,
      })),
      ...(problem === undefined ? [] : [{ networkId: hostPart, what: problem }]),
      ...[...this.#failedOpens].map(([networkId, { what }]) => ({ networkId, what })),
    ]
  }

  async reconcile(): Promise<readonly Drift[]> {
    if (this.#isUnused) return []
    await this.#readHost()
    await this.#containers.refreshAll()
    const drifts = await this.#parts.repair(this.#partIds())
    await this.#setUserRules(await this.#host.readUserRules().catch(() => undefined))
    await this.#apply([gatewayNetworkId])
    return drifts
  }

  async diff(networkId?: string): Promise<readonly Drift[]> {
    const ids = networkId === undefined ? [...this.#networks.keys(), ...sharedParts] : [networkId]
    // If a namespace's last update failed, report that error instead of comparing its actual and desired state. An
    // error in the host's namespace affects all networks, so it is always included.
    const differences = await this.#parts.differences(ids.filter((id) => !this.#parts.failures.has(id)))
    const failures = this.failures.filter(
      (failure) => networkId === undefined || [networkId, ...sharedParts].includes(failure.networkId),
    )
    return [...failures, ...differences]
  }

  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    this.#watch.close()
    this.#containers.close()
    await this.#parts.close()
    await this.#dns?.close()
    this.#ports.binder.close()
    this.#release()
  }

  async remove(): Promise<void> {
    await this.closeGateway()
    await this.#host.idle()
    const open = [...this.#networks.keys()]
    this.#tables = undefined
    this.#usable = undefined
    this.#networks.clear()
    this.#endpoints.clear()
    this.#containers.update()
    await this.#updateDns()
    await this.#dns?.remove()
    await this.#parts.apply([...open, hostPart])
    await this.#parts.removeOthers()
    await Promise.all([this.#file.remove(), this.#updateZones()])
  }

  /** True if nothing on this node needs a network. The host's network is then left unchanged. */
  get #isUnused(): boolean {
    const known = this.#tables?.networks.size ?? 0
    if (known > 0 || this.#networks.size > 0 || this.#endpoints.size > 0 || this.#gateway.isOpen) return false
    return !hasEncryptedPeers(this.#tables)
  }

  /**
   * Rereads the host's addresses and routes.
   * @param next new network state from the managers. It takes effect together with the new addresses, because an update
   * that combined it with a stale address would delete the VXLAN devices.
   */
  #readHost(next?: NetworkTables): Promise<void> {
    return this.#host.read(
      () => next ?? this.#tables,
      () => {
        this.#ports.invalidate()
        this.#tables = next ?? this.#tables
        this.#onHostRead()
      },
    )
  }

  async #refreshHost(): Promise<void> {
    if (this.#isUnused) return
    const { underlay } = this.#host.reading
    this.#updateZones().catch((error: unknown) => this.#logRetry(error))
    await this.#readHost()
    // Any change can affect published ports, and the networks that the host reaches. The others need only the underlay.
    const isSame = isDeepStrictEqual(underlay, this.#host.reading.underlay)
    await this.#apply(isSame ? this.#partsWithHost() : this.#partIds())
  }

  #partsWithHost(): readonly string[] {
    return [...sharedParts, ...this.endpoints().flatMap((one) => (admitsHost(one) ? one.networkId : []))]
  }

  async #setUserRules(rules: UserRules | undefined): Promise<void> {
    if (!this.#host.setUserRules(rules)) return
    // The rules also decide under which address the host sees the containers of a project.
    await this.#apply(this.endpoints().some(admitsHost) ? this.#partsWithHost() : [hostPart])
  }

  async #followServers(): Promise<void> {
    if (await this.#host.readServerSources()) await this.#apply(this.#partsWithHost())
  }

  /** Periodically checks the state that kernel notifications do not cover. */
  async #maintain(): Promise<void> {
    for (const [id, { untilMs }] of this.#failedOpens)
      if (untilMs <= this.#env.nowMs()) this.#failedOpens.delete(id)
    if (this.#isUnused) return
    await this.#discardEnded()
    await this.updateMtus()
    await this.#restoreUplinks()
    if (this.#host.isStale(this.#tables) || this.#firewalld.problem !== undefined)
      this.#watch.invalidateHost()
    const lacksUplink = this.#parts.lacks(hostPart, this.gateway?.device ?? '')
    const isDue = await this.#ports.isDue()
    if (isDue) this.#ports.invalidate()
    if (isDue || lacksUplink) await this.#apply(sharedParts)
    else if (this.#tunnel.isNeeded) await this.#apply([hostPart])
    await this.#containers.maintain()
    if (this.endpoints().some(admitsHost)) await this.#followServers()
  }

  #partIds(): readonly string[] {
    return this.#isUnused ? [] : [...this.#networks.keys(), ...sharedParts]
  }

  #logRetry(error: unknown): void {
    this.#env.log.warn({ error: errorText(error) }, 'dataplane: cannot repair the network; retrying')
  }

  #save(): Promise<void> {
    return this.#file.write({ networks: [...this.#networks.values()], endpoints: this.endpoints() })
  }

  /**
   * Returns the same object until something changes, so that the plans of the host and the gateway share cached
   * results.
   */
  #meshInput(): MeshInput | undefined {
    const { gateway } = this
    if (gateway === undefined || this.#isUnused) return undefined
    const usable = this.#host.reading.hasIpv6 ? gateway : withoutIpv6(gateway)
    // A starting container does not affect those two plans until the host knows it.
    const endpoints = this.endpoints()
    const sandboxes = new Set(endpoints.filter(isKnownToHost).map(({ sandbox }) => sandbox))
    const local = [...this.#networks.values(), ...endpoints.filter(({ sandbox }) => sandboxes.has(sandbox))]
    return this.#inputOf(
      usable,
      this.#tables,
      this.#silent,
      this.#host.reading,
      this.#host.userRules,
      this.#host.serverSources,
      this.#containers.setups,
      ...local,
    )
  }

  readonly #inputOf = memoize(
    (
      gateway: Gateway,
      tables: NetworkTables | undefined,
      silent: ReadonlySet<string>,
      { underlay, routes, addresses: hostAddresses }: HostReading,
      userRules: UserRules,
      serverSources: readonly string[],
      setups: ContainerSetups,
      ...local: readonly (DataPathNetwork | LocalEndpoint)[]
    ): MeshInput => {
      const endpoints = local.filter((endpoint) => 'sandbox' in endpoint)
      const { idleTimeouts } = this.#facts
      const hostAccess = listHostAccess({
        endpoints: includeAddedAddresses(endpoints, tables, setups),
        networks: this.#networks,
        hostRoutes: routes,
        nodeAddresses: [...(tables?.nodes.values() ?? [])].map(({ addr }) => addr),
        gateway,
        namedSources: [...userRules.flatMap(({ sources = [] }) => sources), ...serverSources],
      })
      return {
        gateway,
        tables,
        silent,
        underlay,
        networks: this.#networks,
        endpoints,
        idleTimeouts,
        userRules,
        hostAccess,
        hostAddresses,
      }
    },
  )

  async #planHost(): Promise<DesiredNamespace | undefined> {
    // While this node uses no network, nothing watches the firewall, so do not cache its rules.
    if (this.#isUnused) this.#host.forgetUserRules()
    else await this.#host.ensureUserRules()
    const tables = this.#tables
    const { underlay } = this.#host.reading
    const input = this.#meshInput()
    const isIncomplete = tables === undefined
    const hadTunnel = this.#tunnel.isNeeded
    await this.#tunnel.update({
      tables,
      networks: this.#networks,
      mtu: tunnelMtu(underlay),
      isInUse: !this.#isUnused,
    })
    if (hadTunnel !== this.#tunnel.isNeeded) await this.#updateZones()
    // If a port moves to other host addresses, update its load balancer first. Otherwise a task that was published only
    // on the old addresses could get connections from the new ones.
    const ports = input === undefined ? [] : listPortsToReserve(input)
    if (this.#ports.haveMoved(ports)) await this.#parts.apply([gatewayNetworkId])
    if (this.#hasSharedFailure) this.#ports.invalidate()
    const reservation = this.#ports.reserve(input?.gateway, ports, !isIncomplete || this.#isUnused)
    const reserved = await reservation.reserved
    if (input?.tables !== undefined) await this.#ports.binder.keepRefused()
    if (this.#isUnused) return undefined
    const hostAccess = input?.hostAccess ?? []
    const host = planHost({
      ...reservation,
      tables,
      underlay,
      reserved,
      idleTimeouts: this.#facts.idleTimeouts,
      hostAccess,
      projectPorts: listProjectPorts(ports, hostAccess),
    })
    return { ...this.#tunnel.plan(host), isIncomplete }
  }

  /** Returns the desired state of the network namespace `part`, or undefined if it should not exist. */
  async #plan(part: string): Promise<DesiredNamespace | undefined> {
    if (part === hostPart) return this.#planHost()
    const tables = this.#tables
    const isIncomplete = tables === undefined
    if (part === gatewayNetworkId) {
      const input = this.#meshInput()
      return input && { ...getMeshPlan(input), isIncomplete }
    }
    const opened = this.#networks.get(part)
    if (opened === undefined) return undefined
    const table = tables?.networks.get(part)
    const shared = this.#meshInput()
    const desired = planOverlay({
      ...this.#facts,
      silent: this.#silent,
      lacksProbes: ingressTable(tables) === undefined,
      underlay: this.#host.reading.underlay,
      gateway: shared?.gateway,
      hostAccess: shared?.hostAccess?.find(({ networkId }) => networkId === part),
      // Without the table, a container could get the address of a task on another node.
      setups: table && this.#containers.setups,
      network: table?.network ?? opened,
      endpoints: table?.endpoints ?? new Map(),
      services: table?.services ?? new Map(),
      nodes: tables?.nodes ?? new Map(),
      nodeId: tables?.nodeId,
      port: tables?.port ?? 0,
      local: this.endpoints().filter(({ networkId }) => networkId === part),
    })
    return { ...desired, isIncomplete }
  }
}
