// Connects the containers of tasks to swarm networks, by creating matching networks on the engine. Terms:
// - Backing network: the engine network that stands for a swarm network on this node.
// - Data path: Skep's overlay networking between nodes, which the engine uses as a network plugin.
// - Fallback bridge: a backing network that connects only local containers, used while the data path does not work.
// - Private network: a backing network for a single task (see `listNeededNetworks`).
import { compareVersions } from '../../../model/api-version.js'
import { swarmNetworkIdLabel } from '../../engine/swarm-networks.js'
import type { ContainerInspect, NetworkSummary } from '../../../client/responses.js'
import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { errorText, hasCode } from '../../../model/errors.js'
import { proxyNetwork } from '../../../model/services/sites.js'
import { hostKernel } from '../../dataplane/apply/host-kernel.js'
import { setAddress } from '../../dataplane/attach/index.js'
import type { DataPath } from '../../dataplane/interface.js'
import { gatewayNetworkId, leadsToHost, type LocalEndpoint } from '../../dataplane/local-endpoint.js'
import { abortable } from '../../../env/abortable.js'
import { taskIdLabel } from '../container-config.js'
import { dataPathDriver, isIsolated, subnetHidingDriver } from '../data-path-driver.js'
import { isSealedTask } from '../../../model/stacks/stack-copies.js'
import { TaskError, type AssignedTask, type NetworkPlan } from '../interface.js'
import {
  bridgeDriver,
  endpointSettings,
  engineNetwork,
  hasEngineRoute,
  isEnclosedSite,
  isNodeLocal,
  isPublished,
  nodeLocalNetwork,
  listOverlayNetworks,
  privateIpam,
  unlistedNetwork,
  type AssignedNetwork,
  type OverlayDriver,
} from '../task-networks.js'
import type { EngineApi } from '../../engine/api.js'
import type { Attacher } from './attacher.js'
import { readConfiguration } from './config-only.js'
import { activeStates, finishedStates, hasHealthCheck } from './container-states.js'
import { GatewayNetwork } from './gateway-network.js'
import { doOverlap, listSubnetsOfHost, type UsedSubnet } from './host-subnets.js'
import { planEndpoints } from './plan-endpoints.js'
import { SharedCall } from './shared-call.js'

/** The API version of Docker 28, from which several networks can have the same subnet. See `privateIpam`. */
const sharedSubnetsSince = '1.48'

type Network = AssignedNetwork['network']

/** The networks that each task uses, by task ID. */
type NetworkUsers = Map<string, readonly string[]>

interface NeededNetwork extends AssignedNetwork {
  /**
   * The name of the task's private network. Set only if the task must not share its backing network with other tasks.
   */
  readonly privateName?: string
  /** See `unlistedNetwork`. */
  readonly isUnlisted?: boolean
}

/** The network in the local container engine that implements a swarm network, and the driver it uses. */
interface BackingNetwork {
  readonly name: string
  readonly driver: OverlayDriver
}

/** The engine networks that back a task's swarm networks. */
interface TaskBackingNetworks {
  /** One engine network for each of the task's networks, in the same order. */
  readonly backingNetworks: readonly BackingNetwork[]
  readonly driver: OverlayDriver
  /** Names of the local bridges that this node created in place of these networks while it lacked overlay support. */
  readonly earlier: readonly string[]
}

/** A task's request for networks that the engine lacks. */
interface CreationRequest {
  readonly networks: readonly NeededNetwork[]
  readonly signal: AbortSignal
  readonly resolve: (outcome: Promise<TaskBackingNetworks>) => void
  readonly reject: (error: unknown) => void
}

export interface EngineNetworksOptions {
  /** If absent, overlay networks fall back to bridges that connect only this node's containers. */
  readonly dataPath?: DataPath
  readonly gateway?: GatewayNetwork
  readonly hostSubnets?: () => readonly UsedSubnet[]
}

/**
 * Creates an engine network for each swarm network that a local task needs, and removes it when no container uses it.
 * The engine is the source of truth, so a restart of skepd loses nothing.
 */
export class EngineNetworks implements Attacher {
  readonly #env: Env
  readonly #api: EngineApi
  readonly #dataPath: DataPath | undefined
  /** Undefined without a data path. */
  readonly #gateway: GatewayNetwork | undefined
  /**
   * True if container endpoints from before skepd's restart were restored at startup. If so, Skep's network driver
   * still knows the existing `docker_gwbridge` network, and can keep using it.
   */
  readonly #hadEndpoints: boolean
  readonly #hostSubnets: () => readonly UsedSubnet[]
  /** Why this engine cannot use the data path. Undefined if it can. */
  #problem: string | undefined
  /** The tasks that were set up while `#problem` kept them off the data path, by ID. */
  readonly #onFallback = new Map<string, AssignedTask>()
  /** The IDs and private names of the swarm networks that each task has requested. */
  readonly #planned: NetworkUsers = new Map()
  /**
   * The names of the networks that each task's container was in at the last cleanup (`tidy`), if one of them
   * might have been unused. Includes tasks from before a restart of skepd.
   */
  readonly #seen: NetworkUsers = new Map()
  /** True if the engine may have a network that no task uses. If so, `tidy` runs whenever any task ends. */
  #hasStrays = true
  readonly #listing: SharedCall<readonly NetworkSummary[]>
  #lastListed: readonly NetworkSummary[] = []
  /** `DataPath.gatewayRemovals` before that listing. */
  #listedAfterRemovals: number | undefined
  #removal: Promise<void> | undefined
  /** Serializes the decisions to create or remove networks. */
  readonly #changes = new SerialQueue()
  /**
   * The networks that the engine is still creating. Each key resolves when its creation has ended. The engine does not
   * list these networks yet, and an older engine would meanwhile accept a second network with the same name.
   */
  readonly #creations = new Map<Promise<unknown>, readonly AssignedNetwork[]>()
  /** The requests that wait for their turn in `#changes`. */
  readonly #requests: CreationRequest[] = []
  /** The queued `tidy` that has not started yet. Further calls wait for it instead of queueing another. */
  #tidying: Promise<void> | undefined
  #isTidying = false

  constructor(env: Env, api: EngineApi, options: EngineNetworksOptions = {}) {
    this.#env = env
    this.#api = api
    this.#listing = new SharedCall(env, () => this.#list())
    this.#dataPath = options.dataPath
    this.#gateway = options.gateway ?? (options.dataPath && new GatewayNetwork(env, api, options.dataPath))
    this.#hadEndpoints = (options.dataPath?.endpoints().length ?? 0) > 0
    this.#hostSubnets = options.hostSubnets ?? listSubnetsOfHost
  }

  async plan(task: AssignedTask, signal: AbortSignal): Promise<NetworkPlan> {
    const { endpoints } = await this.#prepareEndpoints(task, signal)
    const plan = planEndpoints(task, endpoints, this.#api.engine.apiVersion)
    // A program can bypass Skep's DNS server and ask the engine's, which older engines forward from the host's namespace.
    // They forward to a server of the user's only from within the container.
    return isSealedTask(task) ? { ...plan, Dns: ['127.0.0.1'] } : plan
  }

  async join(task: AssignedTask, container: ContainerInspect, signal: AbortSignal): Promise<void> {
    const joined = container.NetworkSettings.Networks ?? {}
    const { endpoints, earlier } = await this.#prepareEndpoints(task, signal)
    // A container created before this node had overlay networking is on a local bridge with the overlay's subnet. Do
    // not connect it to the overlay as well, because it would have two interfaces in one subnet.
    if (earlier.some((name) => Object.hasOwn(joined, name))) return
    if (!hasHealthCheck(container)) await this.#dataPath?.announce(task.id)
    for (const [name, endpoint] of endpoints) {
      if (!Object.hasOwn(joined, name)) await this.#api.connectNetwork(name, container.Id, endpoint, signal)
    }
  }

  /** Gives the container what the engine cannot: the MTU of its routes, and the address of `unlistedNetwork`. */
  async afterStart(task: AssignedTask): Promise<void> {
    const { network, addresses: [address] = [] } = unlistedNetwork(task) ?? {}
    const endpoint = this.endpoints(task.id).find(({ networkId }) => networkId === network?.id)
    if (endpoint !== undefined && address !== undefined) await setAddress(hostKernel, endpoint, address)
    await this.#dataPath?.updateMtus(this.endpoints(task.id).filter(leadsToHost))
  }

  endpoints(taskId: string): readonly LocalEndpoint[] {
    return (this.#dataPath?.endpoints() ?? []).filter((endpoint) => endpoint.taskId === taskId)
  }

  isIsolated(task: AssignedTask): boolean {
    return this.#dataPath !== undefined && isIsolated(task, this.#dataPath)
  }

  hasLostInterface(taskId: string): boolean {
    // A task on a fallback bridge counts too, once the data path works again.
    const fallbackTask = this.#onFallback.get(taskId)
    if (this.#problem === undefined && fallbackTask !== undefined && this.isIsolated(fallbackTask))
      return true
    return this.#lostEndpoints(taskId).length > 0
  }

  #lostEndpoints(taskId: string): readonly LocalEndpoint[] {
    return this.endpoints(taskId).filter((endpoint) => this.#dataPath?.isLost(endpoint))
  }

  async problem(signal: AbortSignal): Promise<string | undefined> {
    const hasGateway = this.#gateway?.isAmong(this.#lastListed) === true && this.#areOccupied([])
    if (hasGateway && this.#problem === undefined) return undefined
    await abortable(
      signal,
      this.#changes.run(async () => this.#chooseDriver(await this.#list())),
    )
    return this.#problem
  }

  /** Releases the task's networks. Looks them up by task ID, because `task.networks` may no longer list them. */
  async release(task: AssignedTask, signal: AbortSignal): Promise<void> {
    const freesPlanned = forget(this.#planned, task.id)
    const freesSeen = forget(this.#seen, task.id)
    const wasLast = freesPlanned || freesSeen
    this.#onFallback.delete(task.id)
    this.#dataPath?.withdraw(task.id)
    // An engine that crashed while it connected the container never detaches that endpoint.
    for (const { id } of this.#lostEndpoints(task.id)) {
      await this.#dataPath?.detach(id).catch((error: unknown) => {
        this.#env.log.warn({ task: task.id, err: error }, 'could not clean up after a lost interface')
      })
    }
    // Tidy again if a `tidy` is in progress, because it may have seen this container still running.
    if (wasLast || this.#hasStrays || this.#isTidying) await abortable(signal, this.tidy())
  }

  tidy(): Promise<void> {
    this.#tidying ??= this.#changes.run(async () => {
      this.#tidying = undefined
      this.#isTidying = true
      try {
        await this.#removeUnused()
      } catch (error) {
        this.#hasStrays = true
        this.#env.log.warn({ err: error }, 'could not remove unused networks; retrying later')
      }
      this.#isTidying = false
    })
    return this.#tidying
  }

  clear(): Promise<void> {
    this.#planned.clear()
    this.#onFallback.clear()
    return this.#changes.run(async () => {
      await Promise.all(this.#creations.keys())
      const networks = await this.#api.listNetworks()
      const managed = networks.filter(
        (network) => isBackingNetwork(network) || network.Driver === dataPathDriver.name,
      )
      await this.#disconnectAll(managed.filter(isBackingNetwork))
      // The gateway network comes last, because the engine keeps it for a container that is in an overlay network.
      await this.#disconnectAll(managed.filter((network) => !isBackingNetwork(network)))
      for (const network of managed) await this.#remove(network)
      await this.#gateway?.restore(networks)
    })
  }

  /**
   * Disconnects all running containers from these networks, without stopping them.
   * Behaviour: moby daemon/network.go, clearAttachableNetworks.
   */
  async #disconnectAll(networks: readonly NetworkSummary[]): Promise<void> {
    if (networks.length === 0) return
    for (const { Id, State = '', NetworkSettings } of await this.#api.listContainers()) {
      if (!activeStates.has(State)) continue
      const joined = NetworkSettings?.Networks ?? {}
      for (const network of networks) {
        if (!Object.hasOwn(joined, network.Name)) continue
        await this.#api.disconnectNetwork(network.Id, Id).catch((error: unknown) => {
          this.#env.log.warn(
            { container: Id, network: network.Name, err: error },
            'could not disconnect a container',
          )
        })
      }
    }
  }

  /** Creates the engine networks that the task's container must join, and returns their names and endpoint settings. */
  async #prepareEndpoints(task: AssignedTask, signal: AbortSignal) {
    const networks = listNeededNetworks(task)
    // The engine adds the gateway network by itself only if an overlay network leaves the container without a route.
    const isAutomatic = listOverlayNetworks(task).length > 0 && !hasEngineRoute(task)
    const needsGateway = isPublished(task) && !isAutomatic && this.#dataPath !== undefined
    if (networks.length === 0 && !needsGateway) return { endpoints: [], earlier: [] }

    const planned: string[] = []
    for (const { network, privateName } of networks) {
      planned.push(network.id)
      if (privateName !== undefined) planned.push(privateName)
    }
    this.#planned.set(task.id, planned)
    const { backingNetworks, driver, earlier } = await abortable(signal, this.#ensure(networks, signal))
    // An internal bridge still leads to its host, and the bridge of the proxies is not internal.
    if (driver === bridgeDriver && (isEnclosedSite(task) || isSealedTask(task)))
      throw new TaskError(
        "this node has no overlay networks, so it cannot keep the task inside its internal networks: see 'skep doctor --all'",
      )
    if (this.#dataPath !== undefined && driver === bridgeDriver) this.#onFallback.set(task.id, task)

    const endpoints: [name: string, settings: ReturnType<typeof endpointSettings>][] = []
    for (const [index, attachment] of networks.entries()) {
      const backing = backingNetworks[index]
      if (backing !== undefined)
        endpoints.push([backing.name, endpointSettings(task, attachment, backing.driver)])
    }
    if (needsGateway && driver.gatewayNetwork !== undefined)
      endpoints.push([driver.gatewayNetwork, driver.endpoint(task)])
    return { endpoints, earlier }
  }

  /**
   * Creates any of these networks that the engine lacks. If they all exist, the call does not queue behind other tasks
   * that are creating networks.
   */
  async #ensure(networks: readonly NeededNetwork[], signal: AbortSignal): Promise<TaskBackingNetworks> {
    // Wait for any network removal in progress. A removal that starts later will skip these networks, because the
    // caller has already marked them as in use.
    await this.#removal
    const known = this.#find(networks, this.#lastListed)
    if (known !== undefined && this.#areOccupied(networks)) return known
    // The queue below lists the networks too. List them here if they probably exist, or if a `tidy` blocks the queue.
    if (known !== undefined || this.#isTidying || this.#tidying !== undefined) {
      const existing = this.#find(networks, await this.#listing.run(signal))
      if (existing !== undefined) return existing
    }
    return new Promise((resolve, reject) => {
      this.#requests.push({ networks, signal, resolve, reject })
      void this.#changes.run(() => this.#beginCreations())
    })
  }

  /**
   * True if containers are attached to each of these networks, and `docker_gwbridge` is there. A network that is in
   * use cannot be removed, so there is then no need to ask the engine whether they still exist.
   */
  #areOccupied(networks: readonly NeededNetwork[]): boolean {
    // If a container has ended while skepd was away, its endpoint can outlast its network.
    const open = new Set([gatewayNetworkId, ...(this.#dataPath?.networks() ?? []).map(({ id }) => id)])
    const attached = this.#dataPath?.endpoints().map(({ networkId }) => networkId)
    const occupied = new Set(attached?.filter((id) => open.has(id)))
    // Most tasks have no interface in that network. The engine tells its driver of a removal.
    const isGatewayKept = occupied.size > 0 && this.#dataPath?.gatewayRemovals === this.#listedAfterRemovals
    return (
      (occupied.has(gatewayNetworkId) || isGatewayKept) &&
      networks.every(({ network, privateName }) => privateName === undefined && occupied.has(network.id))
    )
  }

  async #list(): Promise<readonly NetworkSummary[]> {
    const removals = this.#dataPath?.gatewayRemovals
    this.#lastListed = await this.#api.listNetworks()
    this.#listedAfterRemovals = removals
    return this.#lastListed
  }

  /** Finds the engine networks for `networks` in `listed`. Returns undefined if any is missing. */
  #find(
    networks: readonly NeededNetwork[],
    listed: readonly NetworkSummary[],
  ): TaskBackingNetworks | undefined {
    if (this.#gateway?.isAmong(listed) === false) return undefined
    const driver = this.#dataPath === undefined ? bridgeDriver : dataPathDriver
    const backingNetworks: BackingNetwork[] = []
    const earlier: string[] = []
    for (const attachment of networks) {
      const match = findBackingNetwork(attachment, driver, listed)
      if (match.current === undefined) return undefined
      backingNetworks.push(match.current)
      earlier.push(...match.earlier)
    }
    return { backingNetworks, driver, earlier }
  }

  /**
   * Starts creating the networks of all waiting requests, after one listing. It does not wait for the creations, so
   * they run in parallel. Never rejects: the requests get the errors.
   */
  async #beginCreations(): Promise<void> {
    // Look for conflicts before the listing too, because it may lack a network whose creation ends meanwhile.
    const requests = this.#requests.splice(0).filter((request) => this.#admit(request))
    if (requests.length === 0) return
    try {
      const listed = await this.#list()
      const driver = await this.#chooseDriver(listed)
      for (const request of requests) {
        if (!this.#admit(request)) continue
        const { networks, signal, resolve } = request
        const missing = networks.filter(
          (attachment) => findBackingNetwork(attachment, driver, listed).current === undefined,
        )
        const outcome = this.#create(networks, driver, listed, signal)
        const ended: Promise<unknown> = Promise.allSettled([outcome]).then(() =>
          this.#creations.delete(ended),
        )
        this.#creations.set(ended, missing)
        resolve(outcome)
      }
    } catch (error) {
      for (const { reject } of requests) reject(error)
    }
  }

  /** Returns true if a request can begin now. Otherwise it settles the request, and the caller must drop it. */
  #admit({ networks, signal, resolve, reject }: CreationRequest): boolean {
    if (signal.aborted) {
      reject(signal.reason)
      return false
    }
    const collides = (other: AssignedNetwork) =>
      networks.some(({ network }) => collide(network, other.network))
    for (const [creation, beingCreated] of this.#creations) {
      if (!beingCreated.some(collides)) continue
      // Start over when that creation has ended, because it may provide the network.
      resolve(creation.then(() => this.#ensure(networks, signal)))
      return false
    }
    return true
  }

  async #create(
    networks: readonly NeededNetwork[],
    driver: OverlayDriver,
    listed: readonly NetworkSummary[],
    signal: AbortSignal,
  ): Promise<TaskBackingNetworks> {
    const backingNetworks: BackingNetwork[] = []
    const earlier: string[] = []
    for (const attachment of networks) {
      const { current, earlier: bridges } = findBackingNetwork(attachment, driver, listed)
      const hasBridge = bridges.length > 0
      if (hasBridge) this.#hasStrays = true
      earlier.push(...bridges)
      if (current !== undefined) {
        backingNetworks.push(current)
        continue
      }
      // A fallback bridge still occupies the subnet, so its successor must hide the subnet from the engine.
      const newDriver = hasBridge ? subnetHidingDriver : this.#chooseBackingDriver(attachment, driver)
      const name = await this.#createBackingNetwork(attachment, newDriver, listed, signal)
      backingNetworks.push({ name, driver: newDriver })
    }
    return { backingNetworks, driver, earlier }
  }

  /** Chooses the driver of a new engine network. @param driver the driver that this node uses for overlay networks. */
  #chooseBackingDriver(attachment: NeededNetwork, driver: OverlayDriver): OverlayDriver {
    if (driver === dataPathDriver && attachment.privateName !== undefined) {
      if (attachment.isUnlisted === true) return subnetHidingDriver
      // All private networks have the same subnet, which only Docker 28 and later allow. Do not hide it there, because
      // Docker 28 writes a hidden address into `/etc/hosts` as `::ffff:10.0.0.2`.
      const sharesSubnets = compareVersions(this.#api.engine.apiVersion, sharedSubnetsSince) >= 0
      if (!sharesSubnets) return subnetHidingDriver
    }
    return isNodeLocal(attachment) ? bridgeDriver : driver
  }

  /** Chooses the driver for overlay networks. Also creates `docker_gwbridge` if it is missing, as after a prune. */
  async #chooseDriver(listed: readonly NetworkSummary[]): Promise<OverlayDriver> {
    if (this.#gateway === undefined) return bridgeDriver
    const problem = await this.#gateway.ensure(listed, this.#hadEndpoints)
    if (problem !== this.#problem && problem !== undefined) {
      this.#env.log.warn({ problem }, 'containers of this node cannot reach those of other nodes')
    }
    this.#problem = problem
    return problem === undefined ? dataPathDriver : bridgeDriver
  }

  /** Creates the engine network for a swarm network. @returns its name on the engine. */
  async #createBackingNetwork(
    attachment: NeededNetwork,
    driver: OverlayDriver,
    listed: readonly NetworkSummary[],
    signal: AbortSignal,
  ): Promise<string> {
    const { network } = attachment
    const name = network.spec.Name
    const namesake = listed.find(({ Name }) => Name === name)
    const swarmNetworkId = namesake?.Labels?.[swarmNetworkIdLabel]
    if (swarmNetworkId !== undefined && swarmNetworkId !== network.id) {
      throw new TaskError(`an earlier network ${name} is still in use on this node`, { temporary: true })
    }
    this.#checkSubnets(network, driver, listed)
    const sharedName = namesake === undefined ? name : `${name}.${network.id}`
    const engineName = driver === bridgeDriver ? sharedName : (attachment.privateName ?? sharedName)
    const isPrivateNetwork = driver === dataPathDriver && attachment.privateName !== undefined
    const ipam = isPrivateNetwork ? privateIpam(attachment) : undefined
    const hasSameRange = ({ IPAM }: NetworkSummary) =>
      IPAM?.Config?.some(({ IPRange }) => IPRange === ipam?.IPRange)
    const owner = ipam === undefined ? undefined : listed.find(hasSameRange)
    if (owner !== undefined) {
      // The private network of an ended task stays as long as the task history keeps that task, but the managers have
      // already reused its address.
      await this.#remove(owner)
      throw new TaskError("the network of an earlier task still has this task's address", {
        temporary: true,
      })
    }
    try {
      const body = isNodeLocal(attachment)
        ? nodeLocalNetwork(network, await readConfiguration(this.#api, network, listed, signal), engineName)
        : {
            ...engineNetwork(network, driver, engineName),
            ...(ipam && { IPAM: { Driver: 'default' as const, Config: [ipam] } }),
          }
      await this.#api.createNetwork(body, signal)
    } catch (error) {
      if (signal.aborted || hasCode(error, 'Unavailable')) throw error
      throw new TaskError(`cannot create network ${name} on this node: ${errorText(error)}`, {
        cause: error,
      })
    }
    return engineName
  }

  /**
   * Rejects a subnet that overlaps with another network or a host interface. The engine's own check is not enough: its
   * error does not name the other network, and it misses overlaps that would cut the host off from its neighbours.
   * @throws {TaskError} on an overlap. The error is marked as temporary if the other network backs a swarm network,
   * because skepd removes such networks once they are unused.
   */
  #checkSubnets({ id, spec, ipam }: Network, driver: OverlayDriver, listed: readonly NetworkSummary[]): void {
    const others = listed.filter(
      (other) => other.Labels?.[swarmNetworkIdLabel] !== id && other.IPAM?.Driver !== 'null',
    )
    const ofEngine = others.flatMap((other) =>
      (other.IPAM?.Config ?? []).map(({ Subnet: subnet = '' }) => ({
        subnet,
        // Do not name a swarm network, because it may belong to another stack than the one whose users see this error.
        what: isBackingNetwork(other) ? 'another network of the swarm' : `network ${other.Name}`,
        temporary: isBackingNetwork(other),
      })),
    )
    const ofHost = (driver.sharesRoutes ? this.#hostSubnets() : []).map((owner) => ({
      ...owner,
      temporary: false,
    }))
    for (const { subnet } of ipam?.configs ?? []) {
      const owner = [...ofEngine, ...ofHost].find((other) => doOverlap(subnet, other.subnet))
      if (owner === undefined) continue
      throw new TaskError(
        `cannot create network ${spec.Name} on this node: its subnet ${subnet} overlaps with ` +
          `${owner.subnet} of ${owner.what}`,
        { temporary: owner.temporary },
      )
    }
  }

  async #removeUnused(): Promise<void> {
    await Promise.all(this.#creations.keys())
    const networks = await this.#api.listNetworks(swarmNetworkIdLabel)
    const candidates = this.#findCandidates(networks)
    const filters = { network: candidates.map(({ Name }) => Name) }
    const containers = candidates.length === 0 ? [] : await this.#api.listContainers(filters)
    const standalone = new Set<string>()
    this.#seen.clear()
    for (const { State = '', Labels, NetworkSettings } of containers) {
      const names = Object.keys(NetworkSettings?.Networks ?? {})
      const taskId = Labels?.[taskIdLabel]
      if (taskId !== undefined && !finishedStates.has(State)) this.#seen.set(taskId, names)
      if (taskId === undefined && activeStates.has(State)) {
        for (const name of names) standalone.add(name)
      }
    }
    this.#hasStrays = false
    const onDataPath = new Map(
      networks
        .filter(({ Driver }) => Driver === dataPathDriver.name)
        .map((network) => [getSwarmNetworkId(network), network.Name]),
    )
    // The engine cannot tell its plugin about a network that a prune removes while skepd is down.
    for (const { id } of this.#dataPath?.networks() ?? [])
      if (!onDataPath.has(id)) await this.#dataPath?.closeNetwork(id)
    for (const network of candidates) {
      // A fallback bridge has a successor once the node has gained overlay support. New containers use the successor.
      const successor =
        network.Driver === dataPathDriver.name ? undefined : onDataPath.get(getSwarmNetworkId(network))
      // But Docker starts a standalone container only while some network has the name that the user gave it. So an
      // attachable bridge stays as long as its successor.
      const isReplaced = successor !== undefined && network.Attachable !== true
      const names = isReplaced || successor === undefined ? [network.Name] : [network.Name, successor]
      if (this.#isPlanned(network) && !isReplaced) continue
      if (names.some((name) => isUsed(this.#seen, name))) continue
      if (names.some((name) => standalone.has(name))) {
        this.#hasStrays = true
        continue
      }
      this.#removal = this.#remove(network)
      await this.#removal
    }
  }

  /**
   * Returns the networks that may be unused, so that only their containers must be listed. A fallback bridge is always
   * among them, together with its successor.
   */
  #findCandidates(networks: readonly NetworkSummary[]): readonly NetworkSummary[] {
    const bridges = networks.filter(({ Driver }) => Driver !== dataPathDriver.name)
    const bridged = new Set(bridges.map(getSwarmNetworkId))
    return networks.filter((network) => bridged.has(getSwarmNetworkId(network)) || !this.#isPlanned(network))
  }

  #isPlanned(network: NetworkSummary): boolean {
    return isUsed(this.#planned, isPrivate(network) ? network.Name : getSwarmNetworkId(network))
  }

  async #remove({ Id, Name }: NetworkSummary): Promise<void> {
    try {
      await this.#api.removeNetwork(Id)
    } catch (error) {
      this.#hasStrays = true
      // The removal fails if a user has connected a standalone container to the network.
      this.#env.log.debug({ network: Name, err: error }, 'could not remove a network; retrying later')
    }
  }
}

/**
 * Finds the engine network that backs a swarm network, and any local bridges that stood in for it before this node had
 * overlay networking.
 * @param driver the driver that this node uses for overlay networks.
 */
function findBackingNetwork(
  attachment: NeededNetwork,
  driver: OverlayDriver,
  listed: readonly NetworkSummary[],
): { readonly current: BackingNetwork | undefined; readonly earlier: readonly string[] } {
  const made = listed
    .filter(({ Labels }) => Labels?.[swarmNetworkIdLabel] === attachment.network.id)
    .filter((network) => !isPrivate(network) || network.Name === attachment.privateName)
  const isCurrent = ({ Driver }: NetworkSummary) =>
    isNodeLocal(attachment) || driver === bridgeDriver || Driver === driver.name
  const current = made.find(isCurrent)
  return {
    current: current && { name: current.Name, driver: getDriver(current) },
    earlier: made.filter((network) => !isCurrent(network)).map(({ Name }) => Name),
  }
}

/**
 * Returns the task's networks that skepd must create on the engine. Docker resolves the name, short ID and host name of
 * a container for all others in its network, and no setting turns that off. All stacks share the network of the HTTP
 * proxies, and must not see each other's names. So each task joins that network through an engine network of its own.
 */
function listNeededNetworks(task: AssignedTask): readonly NeededNetwork[] {
  const overlays = listOverlayNetworks(task).map((attachment) => {
    if (attachment.network.id !== proxyNetwork.id) return attachment
    const privateName = `${proxyNetwork.name}.${task.id}`
    return { ...attachment, privateName, isUnlisted: attachment === unlistedNetwork(task) }
  })
  return [...overlays, ...task.networks.filter(isNodeLocal)]
}

/** True for an engine network that belongs to one task. */
const isPrivate = ({ Driver, Labels }: NetworkSummary): boolean =>
  Driver === dataPathDriver.name && Labels?.[swarmNetworkIdLabel] === proxyNetwork.id

function getDriver({ Driver, IPAM }: NetworkSummary): OverlayDriver {
  if (Driver !== dataPathDriver.name) return bridgeDriver
  return IPAM?.Driver === 'null' ? subnetHidingDriver : dataPathDriver
}

const isBackingNetwork = ({ Labels }: NetworkSummary): boolean => Labels?.[swarmNetworkIdLabel] !== undefined

const getSwarmNetworkId = ({ Labels }: NetworkSummary): string => Labels?.[swarmNetworkIdLabel] ?? ''

/** Whether two networks have the same name or overlapping subnets. */
function collide(a: Network, b: Network): boolean {
  if (a.spec.Name === b.spec.Name) return true
  const listSubnets = ({ ipam }: Network) => (ipam?.configs ?? []).map(({ subnet }) => subnet)
  return listSubnets(a).some((subnet) => listSubnets(b).some((other) => doOverlap(subnet, other)))
}

const isUsed = (users: NetworkUsers, network: string) =>
  [...users.values()].some((used) => used.includes(network))

/** Forgets a task. Returns true if one of its networks is now unused. */
function forget(users: NetworkUsers, taskId: string): boolean {
  const networks = users.get(taskId) ?? []
  users.delete(taskId)
  return networks.some((network) => !isUsed(users, network))
}
