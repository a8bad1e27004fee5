import { SerialQueue } from '../../../env/serial-queue.js'
import { changeAll, type Kernel } from '../apply/kernel.js'
import { getNamespaceName } from '../interface.js'
import { gatewayNetworkId } from '../local-endpoint.js'
import type { Parts } from '../parts.js'
import { getUplinkPeer, overlayUplinkMacs, uplinkDevice } from '../plan/uplink.js'
import { createVeth } from './veth.js'

/**
 * Creates the veth pairs between the namespaces of overlay networks and the gateway namespace. A plan cannot create one,
 * because it knows only its own namespace. A pair disappears with either namespace.
 */
export class OverlayUplinks {
  readonly #kernel: Kernel
  readonly #parts: Parts
  readonly #changes = new SerialQueue()
  /** The IDs of the networks whose pair has been seen in the kernel. */
  readonly #known = new Set<string>()

  constructor(kernel: Kernel, parts: Parts) {
    this.#kernel = kernel
    this.#parts = parts
  }

  has(networkId: string): boolean {
    if (this.#parts.lacks(networkId, uplinkDevice)) return false
    return this.#known.has(networkId) && !this.#parts.lacks(gatewayNetworkId, getUplinkPeer(networkId))
  }

  /** Call it when a namespace is removed. Without an ID, it means the gateway namespace. */
  forget(networkId?: string): void {
    if (networkId === undefined) this.#known.clear()
    else this.#known.delete(networkId)
  }

  /** Creates a network's pair if it is missing. Both namespaces must exist. Their plans then have to be applied. */
  async ensure(networkId: string, mtu: number): Promise<void> {
    if (this.has(networkId)) return
    await this.#changes.run(async () => {
      const name = getUplinkPeer(networkId)
      const [hasOuter, hasInner] = await Promise.all([
        this.#exists(gatewayNetworkId, name),
        this.#exists(networkId, uplinkDevice),
      ])
      if (!hasOuter || !hasInner) await this.#create(networkId, name, mtu)
      this.#parts.expect(gatewayNetworkId, name)
      this.#parts.expect(networkId, uplinkDevice)
      this.#known.add(networkId)
    })
  }

  async #create(networkId: string, name: string, mtu: number): Promise<void> {
    const namespace = getNamespaceName(networkId)
    // The kernel frees a removed namespace late, so one end of an old pair may still be there.
    await this.#parts.deleteDevice(networkId, uplinkDevice, () =>
      this.#kernel.deleteLink(namespace, uplinkDevice),
    )
    const peer = { name: uplinkDevice, mac: overlayUplinkMacs.inner, namespace }
    const veth = { kind: 'veth', name, mac: overlayUplinkMacs.outer, mtu, peer } as const
    await createVeth(this.#kernel, getNamespaceName(gatewayNetworkId), veth)
    await changeAll(this.#kernel, namespace, [{ verb: 'bring up', device: uplinkDevice }])
  }

  async #exists(part: string, device: string): Promise<boolean> {
    const links = await this.#kernel.listLinks(getNamespaceName(part))
    return links.some(({ name }) => name === device)
  }
}
