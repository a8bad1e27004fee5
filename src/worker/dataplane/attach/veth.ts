import { createHash } from 'node:crypto'
import { changeAll, KernelError, type Kernel } from '../apply/kernel.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import { namespaceAt } from '../namespace-at.js'
import type { Link } from '../netlink/entries.js'

/** The two ends of a container's interface. */
export interface VethPair {
  /** The name of the end that moves into the container. */
  readonly inner: string
  /** The name of the end that stays outside the container, in the network's namespace. */
  readonly outer: string
}

/**
 * Derives the device names from the endpoint's ID, so that a repeated call finds the same devices. The kernel allows 15
 * characters. Firewall rules recognize gateway endpoints by the prefix `skg`.
 */
export function vethNames(endpointId: string, isGatewayEndpoint: boolean): VethPair {
  const hash = createHash('sha256').update(endpointId).digest('hex').slice(0, 12)
  return { inner: `skc${hash}`, outer: `${isGatewayEndpoint ? 'skg' : 'sko'}${hash}` }
}

/** Creates a veth pair with its outer end up in `namespace`. Replaces a pair that an interrupted call left behind. */
export async function createVeth(kernel: Kernel, namespace: string, veth: Link): Promise<void> {
  try {
    await kernel.addLink(namespace, veth)
  } catch (error) {
    if (!(error instanceof KernelError && error.code === 'EEXIST')) throw error
    await kernel.deleteLink(namespace, veth.name)
    await kernel.addLink(namespace, veth)
  }
}

/**
 * Gives an address to the container's end of a pair. Does nothing if the container has ended.
 * @param address with prefix length.
 */
export async function setAddress(
  kernel: Kernel,
  { sandbox, mac }: LocalEndpoint,
  address: string,
): Promise<void> {
  try {
    // The engine chooses the name of the interface.
    const device = (await kernel.listLinks(sandbox)).find((link) => link.mac === mac)?.name
    if (device !== undefined)
      await changeAll(kernel, sandbox, [{ verb: 'set', entry: { kind: 'address', device, address } }])
  } catch (error) {
    if (namespaceAt(sandbox) !== undefined) throw error
  }
}
