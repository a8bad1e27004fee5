import { createHash } from 'node:crypto'
import { KernelError, type Kernel } from '../apply/kernel.js'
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
