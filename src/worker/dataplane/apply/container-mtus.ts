import { getNamespaceName } from '../interface.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import type { EntryOf, KernelOperation } from '../netlink/entries.js'
import { changeAll, KernelError, type Kernel } from './kernel.js'

export interface NetworkMtus {
  /** The MTU between the network's containers. */
  readonly within: number
  /** The MTU of an interface that also has its container's default route. */
  readonly wide: number
  /** The destinations of a container's routes within the network. */
  readonly destinations: readonly string[]
}

const isWide = ({ gatewayAddresses }: LocalEndpoint) => gatewayAddresses !== undefined

/**
 * Keeps the MTU of running containers equal to that of their network, which shrinks when the user turns on encryption
 * for the swarm. If a container kept a larger MTU, TCP would adapt, but the first large datagram to each destination
 * would be lost.
 */
export class ContainerMtus {
  readonly #kernel: Kernel
  /** The MTU within its network that each endpoint is known to have. */
  readonly #known = new WeakMap<LocalEndpoint, number>()

  constructor(kernel: Kernel) {
    this.#kernel = kernel
  }

  /**
   * Sets the MTU on both ends of each veth pair, and on the routes of a wide interface. Skips a container that has not
   * received its interface yet, or has exited.
   * @param endpoints local containers of the network.
   * @throws {KernelError}
   */
  async update(networkId: string, endpoints: readonly LocalEndpoint[], mtus: NetworkMtus): Promise<void> {
    const unchecked = endpoints.filter((endpoint) => this.#known.get(endpoint) !== mtus.within)
    const namespace = getNamespaceName(networkId)
    // One listing spares a look into each container. The routes of a wide interface need that look anyway.
    const links = unchecked.every(isWide) ? [] : await this.#kernel.listLinks(namespace)
    for (const endpoint of unchecked) {
      const fits =
        !isWide(endpoint) && links.some(({ name, mtu }) => name === endpoint.device && mtu === mtus.within)
      try {
        if (fits || (await this.#fit(namespace, endpoint, mtus))) this.#known.set(endpoint, mtus.within)
      } catch (error) {
        const isGone = error instanceof KernelError && (error.code === 'ENOENT' || error.code === 'ENODEV')
        if (!isGone) throw error
      }
    }
  }

  /** Returns false if the engine has yet to configure the interface. */
  async #fit(namespace: string, endpoint: LocalEndpoint, mtus: NetworkMtus): Promise<boolean> {
    const { links, entries } = await this.#kernel.listRoutes(endpoint.sandbox)
    const inner = links.find(({ mac }) => mac === endpoint.mac)
    if (inner === undefined) return false

    const [mtu, destinations] = isWide(endpoint) ? [mtus.wide, mtus.destinations] : [mtus.within, []]
    // Add no route, because the engine would then fail to add it.
    const routes = entries
      .map(({ entry }) => entry)
      .filter((entry): entry is EntryOf<'route'> => entry.kind === 'route' && entry.device === inner.name)
      .filter(({ destination, table }) => table === undefined && destinations.includes(destination))
    await changeAll(this.#kernel, endpoint.sandbox, [
      ...routes.map((route): KernelOperation => ({ verb: 'set', entry: { ...route, mtu: mtus.within } })),
      setMtu(inner.name, mtu),
    ])
    // Change the outer end last. If skepd dies in between, the old MTU there makes the next skepd try again.
    await changeAll(this.#kernel, namespace, [setMtu(endpoint.device, mtu)])
    return routes.length === destinations.length
  }
}

const setMtu = (device: string, mtu: number): KernelOperation => ({
  verb: 'set',
  entry: { kind: 'MTU', device, mtu },
})
