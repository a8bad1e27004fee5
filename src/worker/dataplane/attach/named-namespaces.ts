import type { Env } from '../../../env/env.js'
import { isEnclosed } from '../../../model/services/sites.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import type { DataPathNetwork } from '../../../model/networks/data-path.js'
import { withoutPrefix } from '../../../model/networks/ip.js'
import { isIpv6, deriveMac } from '../addresses.js'
import type { GatewaySettings } from '../gateway.js'
import { changeAll, type Kernel } from '../apply/kernel.js'
import { CommandError } from '../apply/command-runner.js'
import { listOurNamespaces } from '../apply/vxlan-owner.js'
import type { KernelOperation } from '../netlink/entries.js'
import { getNamespaceName, type DataPath } from '../interface.js'
import { gatewayNetworkId, leadsToHost, listGatewayAddresses, type LocalEndpoint } from '../local-endpoint.js'
import { chooseGatewayAddresses } from './gateway-addresses.js'
import { chooseHostPorts, type DesiredHostPort } from './host-ports.js'
import {
  gatewayRoutes,
  defaultRoutes,
  mayHaveDefaultRoute,
  overlayRoutes,
  type ContainerRoute,
} from './routes.js'
import { createVeth, vethNames } from './veth.js'

/** Describes the network namespace in which a task's container starts. */
export interface NamespaceSpec {
  readonly taskId: string
  /** The task's networks, in interface order. Addresses include the prefix length: `10.0.2.11/24`. */
  readonly networks: readonly {
    readonly network: DataPathNetwork
    readonly addresses: readonly string[]
    readonly mac?: string | undefined
    readonly interfaceName?: string | undefined
    readonly isHostReachable?: boolean
    readonly fromCompose?: boolean
  }[]
  /** See `LocalEndpoint`. */
  readonly routesViaHost?: boolean
  /** True if the routing mesh sends traffic to the task. */
  readonly isPublished: boolean
  readonly gateway: GatewaySettings
  readonly hostPorts: readonly DesiredHostPort[]
  readonly dnsServers?: readonly string[]
}

const prefix = 'sk-t-'
const getTaskNamespaceName = (taskId: string): string => `${prefix}${taskId}`
export const namespacePath = (taskId: string): string => `/run/netns/${getTaskNamespaceName(taskId)}`

/** An interface of a namespace that is being built. */
interface Interface {
  readonly name: string
  readonly endpoint: LocalEndpoint
  /** Addresses with prefix length. */
  readonly addresses: readonly string[]
  readonly routes: readonly ContainerRoute[]
  readonly mtu: number
}

/**
 * Creates a fully configured network namespace (as with `ip netns add`) for each task before its container starts. This
 * is for engines that can start a container in an existing namespace, such as Podman.
 */
export class NamedNamespaces {
  readonly #env: Env
  readonly #dataPath: DataPath
  readonly #kernel: Kernel
  /** Runs one change at a time, so that a network is not torn down while a new container joins it. */
  readonly #changes = new SerialQueue()

  constructor(env: Env, dataPath: DataPath, kernel: Kernel) {
    this.#env = env
    this.#dataPath = dataPath
    this.#kernel = kernel
  }

  /** Creates a task's namespace, unless it already exists. A later call may add its host ports. */
  build(spec: NamespaceSpec): Promise<void> {
    return this.#changes.run(async () => {
      const names = this.taskIds()
      const endpoints = this.#listEndpoints(spec.taskId)
      const isComplete =
        endpoints.length >= spec.networks.length && (endpoints.some(leadsToHost) || !hasGateway(spec))
      const exists = names.includes(spec.taskId) && isComplete
      if (!exists) await this.#remove(spec.taskId)
      try {
        if (!exists) await this.#build(spec)
        await this.#publish(spec)
      } catch (error) {
        await this.#remove(spec.taskId)
        throw error
      }
    })
  }

  /** Creates a task's namespace without interfaces, unless it already exists. `build` later replaces it. */
  createEmpty(taskId: string): Promise<void> {
    return this.#changes.run(async () => {
      if (this.taskIds().includes(taskId)) return
      await this.#kernel.run('ip', ['netns', 'add', getTaskNamespaceName(taskId)])
    })
  }

  /** Removes a task's namespace. Also tears down any of its networks that no other container on this node uses. */
  remove(taskId: string): Promise<void> {
    return this.#changes.run(() => this.#remove(taskId))
  }

  /** Returns the IDs of the tasks that have a namespace. */
  taskIds(): readonly string[] {
    return listOurNamespaces()
      .filter((name) => name.startsWith(prefix))
      .map((name) => name.slice(prefix.length))
  }

  async #build(spec: NamespaceSpec): Promise<void> {
    const { taskId, networks } = spec
    const namespace = getTaskNamespaceName(taskId)
    await this.#kernel.run('ip', ['netns', 'add', namespace])
    await changeAll(this.#kernel, namespace, [{ verb: 'bring up', device: 'lo' }])
    const routed = networks.find(({ network }) => mayHaveDefaultRoute(network))
    if (routed !== undefined) await this.#dataPath.openGateway(spec.gateway)
    // Programs expect their default route on `eth0`.
    const sorted = networks.toSorted((a, b) => Number(b === routed) - Number(a === routed))
    const numbered = numberInterfaces(spec)
    for (const member of sorted) {
      const { network, addresses, mac, isHostReachable, fromCompose } = member
      await this.#dataPath.openNetwork(network)
      const name = member.interfaceName ?? numbered.next().value
      const endpoint = {
        ...buildEndpoint(taskId, network.id, addresses),
        ...(mac !== undefined && { mac }),
        ...(isHostReachable === true && { isHostReachable }),
        ...(fromCompose === true && { fromCompose }),
        ...(spec.routesViaHost === true && { routesViaHost: spec.routesViaHost }),
      }
      const added = {
        name,
        endpoint,
        addresses,
        routes: overlayRoutes(network),
        mtu: this.#dataPath.mtu(network),
      }
      const attached = await this.#addInterface(spec, added, member === routed)
      const { nextHops, routes } = defaultRoutes(network, attached, this.#dataPath.gateway)
      await changeAll(
        this.#kernel,
        namespace,
        [...routes, ...nextHops.map(defaultRoute)].map((route) => setRoute(name, route)),
      )
    }
    if (hasGateway(spec) && !this.#listEndpoints(taskId).some(leadsToHost))
      await this.#addInterface(spec, await this.#gatewayEndpoint(spec, numbered.next().value))
    await this.#dataPath.updateMtus(this.#listEndpoints(taskId))
  }

  async #addInterface(
    { taskId, dnsServers }: NamespaceSpec,
    added: Interface,
    wantsDefaultRoute = false,
  ): Promise<LocalEndpoint> {
    const { name, endpoint, mtu } = added
    const namespace = getTaskNamespaceName(taskId)
    const peer = { name, mac: endpoint.mac, namespace }
    await createVeth(this.#kernel, getNamespaceName(endpoint.networkId), {
      kind: 'veth',
      name: endpoint.device,
      mtu,
      peer,
    })
    await changeAll(this.#kernel, namespace, listSetupOperations(added))
    return this.#dataPath.attach(
      { ...endpoint, ...(dnsServers !== undefined && { dnsServers }) },
      wantsDefaultRoute,
    )
  }

  async #publish({ taskId, hostPorts: desired, gateway }: NamespaceSpec): Promise<void> {
    const endpoint = this.#listEndpoints(taskId).find(leadsToHost)
    if (desired.length === 0 || endpoint === undefined || endpoint.hostPorts !== undefined) return
    const { bindAddress } = await this.#dataPath.openGateway(gateway)
    const taken = this.#dataPath.endpoints().flatMap((other) => other.hostPorts ?? [])
    const hostPorts = await chooseHostPorts(this.#env, this.#kernel, desired, taken, bindAddress)
    await this.#dataPath.attach({ ...endpoint, hostPorts })
  }

  async #gatewayEndpoint({ taskId, gateway: settings }: NamespaceSpec, name: string): Promise<Interface> {
    const gateway = await this.#dataPath.openGateway(settings)
    const endpoints = this.#dataPath.endpoints()
    const addresses = chooseGatewayAddresses(this.#env, gateway, endpoints.flatMap(listGatewayAddresses))
    const { nextHops, routes } = gatewayRoutes(gateway)
    return {
      name,
      endpoint: buildEndpoint(taskId, gatewayNetworkId, addresses),
      addresses,
      routes: [...routes, ...nextHops.map(defaultRoute)],
      mtu: gateway.mtu,
    }
  }

  async #remove(taskId: string): Promise<void> {
    const endpoints = this.#listEndpoints(taskId)
    for (const endpoint of endpoints) {
      await this.#dataPath.detach(endpoint.id, () =>
        this.#kernel.deleteLink(getNamespaceName(endpoint.networkId), endpoint.device),
      )
    }
    try {
      await this.#kernel.run('ip', ['netns', 'delete', getTaskNamespaceName(taskId)])
    } catch (error) {
      if (!(error instanceof CommandError && error.stderr.includes('No such file or directory'))) throw error
    }
    const used = new Set(this.#dataPath.endpoints().map(({ networkId }) => networkId))
    for (const { networkId } of endpoints) {
      if (networkId !== gatewayNetworkId && !used.has(networkId)) await this.#dataPath.closeNetwork(networkId)
    }
  }

  #listEndpoints(taskId: string): readonly LocalEndpoint[] {
    return this.#dataPath.endpoints().filter(({ sandbox }) => sandbox === namespacePath(taskId))
  }
}

/**
 * Whether the container gets an interface to the host. As in Docker, it gets none if all its networks are internal and
 * it publishes no port through the routing mesh.
 */
const hasGateway = ({ networks, isPublished }: NamespaceSpec): boolean =>
  isPublished || !isEnclosed(networks.map(({ network }) => network))

/** Yields `eth0`, `eth1` and so on, except the names that the user has chosen. */
function* numberInterfaces({ networks }: NamespaceSpec): Generator<string, never> {
  for (let index = 0; ; index++)
    if (!networks.some(({ interfaceName }) => interfaceName === `eth${index}`)) yield `eth${index}`
}

const defaultRoute = (via: string): ContainerRoute => ({
  destination: isIpv6(via) ? '::/0' : '0.0.0.0/0',
  via,
})

function buildEndpoint(taskId: string, networkId: string, cidrs: readonly string[]): LocalEndpoint {
  const id = `${taskId}.${networkId}`
  const addresses = cidrs.map(withoutPrefix)
  return {
    id,
    networkId,
    taskId,
    sandbox: namespacePath(taskId),
    device: vethNames(id, networkId === gatewayNetworkId).outer,
    mac: deriveMac(addresses.find((address) => !isIpv6(address)) ?? ''),
    addresses,
  }
}

/** Returns the operations that configure an interface inside the namespace. */
function listSetupOperations({ name: device, addresses, routes }: Interface): readonly KernelOperation[] {
  return [
    { verb: 'bring up', device },
    ...addresses.map((address): KernelOperation => ({
      verb: 'set',
      entry: { kind: 'address', device, address },
    })),
    ...routes.map((route) => setRoute(device, route)),
  ]
}

const setRoute = (device: string, route: ContainerRoute): KernelOperation => ({
  verb: 'set',
  entry: { kind: 'route', device, ...route },
})
