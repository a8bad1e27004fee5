import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import type { DataPathNetwork } from '../../../model/networks/data-path.js'
import { wrongState } from '../../../model/errors.js'
import { withoutPrefix } from '../../../model/networks/ip.js'
import { isIpv6, deriveMac } from '../addresses.js'
import { offsetAddress, withPrefixLength, type Gateway, type GatewaySettings } from '../gateway.js'
import { changeAll, type Kernel } from '../apply/kernel.js'
import { CommandError } from '../apply/command-runner.js'
import { listOurNamespaces } from '../apply/vxlan-owner.js'
import type { KernelOperation } from '../netlink/entries.js'
import { getNamespaceName, type DataPath } from '../interface.js'
import { gatewayNetworkId, type LocalEndpoint } from '../local-endpoint.js'
import { chooseHostPorts, type DesiredHostPort } from './host-ports.js'
import { gatewayRoutes, overlayRoutes, type ContainerRoute } from './routes.js'
import { createVeth, vethNames } from './veth.js'

/** Describes the network namespace in which a task's container starts. */
export interface NamespaceSpec {
  readonly taskId: string
  /** The task's networks, in interface order. Addresses include the prefix length: `10.0.2.11/24`. */
  readonly networks: readonly { readonly network: DataPathNetwork; readonly addresses: readonly string[] }[]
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
      const count = spec.networks.length + (hasGateway(spec) ? 1 : 0)
      const exists = names.includes(spec.taskId) && this.#listEndpoints(spec.taskId).length >= count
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
    const { taskId, networks, dnsServers } = spec
    await this.#kernel.run('ip', ['netns', 'add', getTaskNamespaceName(taskId)])
    const interfaces: Interface[] = []
    for (const [index, { network, addresses }] of networks.entries()) {
      await this.#dataPath.openNetwork(network)
      interfaces.push({
        name: `eth${index}`,
        endpoint: buildEndpoint(taskId, network.id, addresses),
        addresses,
        routes: overlayRoutes(network),
        mtu: this.#dataPath.mtu(network),
      })
    }
    if (hasGateway(spec)) interfaces.push(await this.#gatewayEndpoint(spec))
    for (const { name, endpoint, mtu } of interfaces) {
      const peer = { name, mac: endpoint.mac, namespace: getTaskNamespaceName(taskId) }
      const veth = { kind: 'veth', name: endpoint.device, mtu, peer } as const
      await createVeth(this.#kernel, getNamespaceName(endpoint.networkId), veth)
    }
    const loopback = { verb: 'bring up', device: 'lo' } as const
    await changeAll(this.#kernel, getTaskNamespaceName(taskId), [
      loopback,
      ...interfaces.flatMap(listSetupOperations),
    ])
    for (const { endpoint } of interfaces) {
      await this.#dataPath.attach({ ...endpoint, ...(dnsServers !== undefined && { dnsServers }) })
    }
  }

  async #publish({ taskId, hostPorts: desired, gateway }: NamespaceSpec): Promise<void> {
    const endpoint = this.#listEndpoints(taskId).find(({ networkId }) => networkId === gatewayNetworkId)
    if (desired.length === 0 || endpoint === undefined || endpoint.hostPorts !== undefined) return
    const { bindAddress } = await this.#dataPath.openGateway(gateway)
    const taken = this.#dataPath.endpoints().flatMap((other) => other.hostPorts ?? [])
    const hostPorts = await chooseHostPorts(this.#env, this.#kernel, desired, taken, bindAddress)
    await this.#dataPath.attach({ ...endpoint, hostPorts })
  }

  async #gatewayEndpoint({ taskId, networks, gateway: settings }: NamespaceSpec): Promise<Interface> {
    const gateway = await this.#dataPath.openGateway(settings)
    const endpoints = this.#dataPath.endpoints()
    const addresses = chooseGatewayAddresses(
      this.#env,
      gateway,
      endpoints.flatMap(({ addresses }) => addresses),
    )
    const { nextHops, routes } = gatewayRoutes(gateway)
    return {
      name: `eth${networks.length}`,
      endpoint: buildEndpoint(taskId, gatewayNetworkId, addresses),
      addresses,
      routes: [
        ...routes,
        ...nextHops.map((via) => ({ destination: isIpv6(via) ? '::/0' : '0.0.0.0/0', via })),
      ],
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
  isPublished || networks.length === 0 || networks.some(({ network }) => !network.internal)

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
    ...routes.map((route): KernelOperation => ({ verb: 'set', entry: { kind: 'route', device, ...route } })),
  ]
}

/**
 * Chooses the addresses of the interface that connects a container to the host, for engines that do not assign them.
 * @param taken the addresses of the other containers, without prefix length.
 * @returns addresses with prefix length, IPv4 first.
 * @throws {SwarmError} FailedPrecondition if the subnet is full.
 */
export function chooseGatewayAddresses(
  env: Env,
  { subnets }: Gateway,
  taken: readonly string[],
): readonly string[] {
  const used = new Set([...taken, ...subnets.flatMap(({ gateway, router }) => [gateway, router])])
  const [{ subnet: subnet4 }] = subnets
  // The first and the last address of the subnet are not for hosts.
  const count = 2 ** (32 - Number(subnet4.split('/')[1])) - 2
  // Start at a random address. That makes it unlikely to reuse a just-released one, which the host's processes may
  // still dial.
  const start = env.randomInt(count)
  for (let tried = 0; tried < count; tried++) {
    const offset = 1 + ((start + tried) % count)
    if (subnets.every(({ subnet }) => !used.has(offsetAddress(subnet, offset))))
      return subnets.map(({ subnet }) => withPrefixLength(subnet, offsetAddress(subnet, offset)))
  }
  throw wrongState(`this node has no address left in ${subnet4} for a container`)
}
