import { getNamespaceName } from '../interface.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import { changeAll, KernelError, type Kernel } from './kernel.js'

/**
 * Keeps the MTU of running containers equal to that of their network, which shrinks when the user turns on encryption
 * for the swarm. If a container kept a larger MTU, TCP would adapt, but the first large datagram to each destination
 * would be lost.
 */
export class ContainerMtus {
  readonly #kernel: Kernel
  /** The MTU that each endpoint is known to have. */
  readonly #known = new WeakMap<LocalEndpoint, number>()

  constructor(kernel: Kernel) {
    this.#kernel = kernel
  }

  /**
   * Sets the MTU on both ends of each veth pair. Skips a container that has not received its interface yet, or has
   * exited.
   * @param endpoints the local containers of the network.
   * @throws {KernelError}
   */
  async update(networkId: string, endpoints: readonly LocalEndpoint[], mtu: number): Promise<void> {
    const unchecked = endpoints.filter((endpoint) => this.#known.get(endpoint) !== mtu)
    if (unchecked.length === 0) return
    const namespace = getNamespaceName(networkId)
    const { links } = await this.#kernel.list(namespace)
    for (const endpoint of unchecked) {
      const outer = links.find(({ name }) => name === endpoint.device)
      if (outer === undefined) continue
      try {
        if (outer.mtu !== mtu) {
          const inner = (await this.#kernel.list(endpoint.sandbox)).links.find(
            ({ mac }) => mac === endpoint.mac,
          )
          if (inner === undefined) continue
          // Change the outer end last. If skepd dies in between, the old MTU there makes the next skepd try again.
          await this.#set(endpoint.sandbox, inner.name, mtu)
          await this.#set(namespace, outer.name, mtu)
        }
        this.#known.set(endpoint, mtu)
      } catch (error) {
        const isGone = error instanceof KernelError && (error.code === 'ENOENT' || error.code === 'ENODEV')
        if (!isGone) throw error
      }
    }
  }

  #set(namespace: string, device: string, mtu: number): Promise<void> {
    return changeAll(this.#kernel, namespace, [{ verb: 'set', entry: { kind: 'MTU', device, mtu } }])
  }
}
