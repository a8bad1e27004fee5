import { hasFixedAddress } from '../../../model/networks/fixed-addresses.js'
import { formatIpSubnet, withoutPrefix } from '../../../model/networks/ip.js'
import { proxyNetwork } from '../../../model/services/sites.js'
import { resolverAddress } from '../../dataplane/addresses.js'
import { hostRoutes } from '../../dataplane/apply/host-addresses.js'
import { hostKernel } from '../../dataplane/apply/host-kernel.js'
import { NamedNamespaces, namespacePath, type DesiredHostPort } from '../../dataplane/attach/index.js'
import type { GatewaySettings } from '../../dataplane/gateway.js'
import type { DataPath } from '../../dataplane/interface.js'
import type { LocalEndpoint } from '../../dataplane/local-endpoint.js'
import type { ContainerInspect, ContainerSummary } from '../../../client/responses.js'
import type { Env } from '../../../env/env.js'
import { dataPathNetwork } from '../../../model/networks/data-path-network.js'
import { errorText } from '../../../model/errors.js'
import { taskName } from '../../../model/objects.js'
import { abortable } from '../../../env/abortable.js'
import { listHostPorts, taskIdLabel } from '../container-config.js'
import { isIsolated, listUserDnsServers } from '../data-path-driver.js'
import { TaskError, type AssignedTask, type NetworkPlan } from '../interface.js'
import {
  getInterfaceName,
  getMacAddress,
  isNodeLocal,
  isHostReachable,
  meetsHostAsInCompose,
  routesViaHost,
  isPublished,
  listOverlayNetworks,
} from '../task-networks.js'
import type { EngineApi } from '../../engine/api.js'
import type { Attacher } from './attacher.js'
import { activeStates, finishedStates, hasHealthCheck } from './container-states.js'
import { isUnavailable } from './engine-errors.js'
import { choosePodmanGatewaySettings } from './gateway-network.js'
import { EngineNetworks } from './networks.js'

const rootlessProblem =
  'Podman runs without root, so its containers cannot join networks between nodes: use its socket /run/podman/podman.sock'

/**
 * Connects Podman containers to swarm networks. Podman does not support Docker's network plugins. So skepd prepares a
 * network namespace for each task with overlay networks or published ports, and the container runs in that namespace.
 */
export class TaskNamespaces implements Attacher {
  readonly #env: Env
  readonly #api: EngineApi
  readonly #dataPath: DataPath
  readonly #namespaces: NamedNamespaces
  /**
   * Fallback that uses the engine's own networks instead of a namespace. It is needed under rootless Podman, and for
   * containers that were created before this node had overlay networking.
   */
  readonly #onNode: EngineNetworks
  /** Tasks whose container may not have been created yet. The cleanup in `tidy` must not delete their namespaces. */
  readonly #planned = new Set<string>()
  #isRootless: Promise<boolean> | undefined

  constructor(env: Env, api: EngineApi, dataPath: DataPath) {
    this.#env = env
    this.#api = api
    this.#dataPath = dataPath
    this.#namespaces = new NamedNamespaces(env, dataPath, hostKernel)
    this.#onNode = new EngineNetworks(env, api)
  }

  async plan(task: AssignedTask, signal: AbortSignal): Promise<NetworkPlan> {
    const isFixed = hasFixedAddress(task.serviceAnnotations.labels)
    if (isFixed && task.networks.some(isNodeLocal))
      throw new TaskError(
        'on Podman, a task with a fixed address can join only overlay networks: run the service on a node with Docker',
      )
    if (!needsNamespace(task)) return {}
    if (await this.#isRootlessEngine(signal)) return this.#onNode.plan(task, signal)
    const [local] = task.networks.filter(isNodeLocal)
    if (local !== undefined)
      throw new TaskError(
        `on Podman, a task with an overlay network or a published port cannot join network ${local.network.spec.Name}: run the service on a node with Docker`,
      )
    // A service's task binds its host ports only in `join`, because the task that it replaces may hold them until then.
    // `join` is not called for a standalone container, so bind its ports now.
    const ports = task.serviceId === undefined ? listHostPorts(task).map(desiredPort) : []
    this.#planned.add(task.id)
    // The task that it replaces may still have its fixed address, so that waits for `join` too.
    if (isFixed) await abortable(signal, this.#namespaces.createEmpty(task.id))
    else await this.#build(task, ports, signal)
    // Choose the address for the container's own names in `/etc/hosts`. The task's address in the ingress network would
    // not work, because no interface has it.
    const [address] = (
      listOverlayNetworks(task)[0]?.addresses ??
      this.endpoints(task.id)[0]?.addresses ??
      []
    ).map(withoutPrefix)
    return {
      NetworkMode: `ns:${namespacePath(task.id)}`,
      Dns: [resolverAddress],
      // The data path publishes the ports, so the engine must not.
      PortBindings: {},
      ...(address !== undefined && { ownAddress: address }),
    }
  }

  /** Prepares the container's networking. Sets up the namespace again, in case the host rebooted since its creation. */
  async join(task: AssignedTask, container: ContainerInspect, signal: AbortSignal): Promise<void> {
    if (!needsNamespace(task)) return
    // The container uses the engine's own networks instead of our namespace if it was created by rootless Podman, or
    // while this node had no overlay networking.
    const isInNamespace = container.HostConfig?.NetworkMode?.endsWith(namespacePath(task.id)) === true
    if (isInNamespace) await this.#build(task, listHostPorts(task).map(desiredPort), signal)
    else await this.#onNode.join(task, container, signal)
    if (isInNamespace) await this.#linkShortId(task, container)
    if (!hasHealthCheck(container)) await this.#dataPath.announce(task.id)
  }

  /**
   * Makes the container's short ID (its default hostname) resolvable through this node's DNS. `/etc/hosts` won't do,
   * because its entries are set before the ID exists, and the managers' DNS data may arrive after the container starts.
   * The ID becomes an alias of the task's DNS name, or of its address if the task has no DNS name.
   */
  async #linkShortId(task: AssignedTask, { Id }: ContainerInspect): Promise<void> {
    const [endpoint] = this.endpoints(task.id)
    if (endpoint === undefined) return
    const hasName = listOverlayNetworks(task).some(({ network }) => network.id !== proxyNetwork.id)
    const target = hasName ? taskName(task) : endpoint.addresses[0]
    await this.#dataPath.attach({ ...endpoint, links: [`${target}:${Id.slice(0, 12)}`] })
  }

  /** Frees a fixed address at once, because the next task has the same one. */
  async afterEnd({ id, serviceAnnotations }: AssignedTask): Promise<void> {
    if (hasFixedAddress(serviceAnnotations.labels)) await this.#namespaces.remove(id)
  }

  async release(task: AssignedTask, signal: AbortSignal): Promise<void> {
    this.#planned.delete(task.id)
    this.#dataPath.withdraw(task.id)
    await abortable(signal, this.#namespaces.remove(task.id))
    await this.#onNode.release(task, signal)
  }

  async tidy(): Promise<void> {
    await this.#onNode.tidy()
    try {
      const containers = await this.#api.listContainers()
      const running = containers.filter(({ State = '' }) => !finishedStates.has(State))
      const liveTaskIds = new Set(running.map(({ Labels }) => Labels?.[taskIdLabel]))
      const unused = this.#namespaces.taskIds().filter((id) => !liveTaskIds.has(id))
      if (unused.length === 0) return
      const standaloneNamespaces = await this.#listNamespaces(
        containers.filter(({ Labels, State = '' }) => !Labels?.[taskIdLabel] && activeStates.has(State)),
      )
      for (const id of unused) {
        if (!standaloneNamespaces.has(namespacePath(id)) && !this.#planned.has(id))
          await this.#namespaces.remove(id)
      }
    } catch (error) {
      this.#env.log.warn({ err: error }, 'cannot remove unused network namespaces; retrying later')
    }
  }

  /** Returns the paths of the network namespaces that these containers were created in. */
  async #listNamespaces(containers: readonly ContainerSummary[]): Promise<ReadonlySet<string>> {
    const paths = new Set<string>()
    for (const { Id } of containers) {
      const { HostConfig } = await this.#api.inspectContainer(Id)
      paths.add((HostConfig?.NetworkMode ?? '').replace(/^ns:/, ''))
    }
    return paths
  }

  async clear(): Promise<void> {
    this.#planned.clear()
    for (const id of this.#namespaces.taskIds()) await this.#namespaces.remove(id)
    await this.#onNode.clear()
  }

  endpoints(taskId: string): readonly LocalEndpoint[] {
    return this.#dataPath.endpoints().filter((endpoint) => endpoint.taskId === taskId)
  }

  isIsolated(task: AssignedTask): boolean {
    return isIsolated(task, this.#dataPath)
  }

  hasLostInterface(taskId: string): boolean {
    return this.endpoints(taskId).some((endpoint) => this.#dataPath.isLost(endpoint))
  }

  async problem(signal: AbortSignal): Promise<string | undefined> {
    if (await this.#isRootlessEngine(signal)) return rootlessProblem
    // Published ports need the gateway network, even on a node without containers.
    try {
      await this.#dataPath.setGateway(await abortable(signal, this.#gatewaySettings()))
      return undefined
    } catch (error) {
      if (signal.aborted || isUnavailable(error)) throw error
      return errorText(error)
    }
  }

  async #gatewaySettings(): Promise<GatewaySettings> {
    if (this.#dataPath.gateway !== undefined) return this.#dataPath.gateway.settings
    const routed = (await hostRoutes(hostKernel)).map(({ subnet }) => formatIpSubnet(subnet))
    return choosePodmanGatewaySettings(await this.#api.listNetworks(), routed)
  }

  #isRootlessEngine(signal: AbortSignal): Promise<boolean> {
    this.#isRootless ??= this.#api.info().then(
      ({ SecurityOptions }) => SecurityOptions?.includes('name=rootless') === true,
      (error: unknown) => {
        this.#isRootless = undefined
        throw error
      },
    )
    return abortable(signal, this.#isRootless)
  }

  async #build(task: AssignedTask, ports: readonly DesiredHostPort[], signal: AbortSignal): Promise<void> {
    this.#planned.add(task.id)
    const dnsServers = listUserDnsServers(task)
    const built = this.#namespaces.build({
      taskId: task.id,
      networks: listOverlayNetworks(task).map((attachment) => ({
        network: dataPathNetwork(attachment.network),
        addresses: attachment.addresses,
        mac: getMacAddress(task, attachment),
        interfaceName: getInterfaceName(task, attachment),
        isHostReachable: isHostReachable(task, attachment),
        fromCompose: meetsHostAsInCompose(task, attachment),
      })),
      routesViaHost: routesViaHost(task),
      isPublished: isPublished(task),
      gateway: await abortable(signal, this.#gatewaySettings()),
      hostPorts: ports,
      ...(dnsServers.length > 0 && { dnsServers }),
    })
    try {
      await abortable(signal, built)
    } catch (error) {
      if (signal.aborted) throw error
      throw new TaskError(`cannot create the network of task ${task.id}: ${errorText(error)}`, {
        cause: error,
        failure: 'start',
      })
    }
  }
}

const needsNamespace = (task: AssignedTask): boolean =>
  listOverlayNetworks(task).length > 0 || isPublished(task)

function desiredPort({
  Protocol = 'tcp',
  TargetPort = 0,
  PublishedPort = 0,
}: ReturnType<typeof listHostPorts>[number]): DesiredHostPort {
  const protocol = Protocol === 'udp' || Protocol === 'sctp' ? Protocol : 'tcp'
  return { protocol, containerPort: TargetPort, from: PublishedPort, to: PublishedPort }
}
