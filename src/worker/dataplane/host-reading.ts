// Reads the addresses and routes of the host, on which the plans depend.
import type { NetworkTables } from '../../model/networks/data-path.js'
import { findUnderlay, hostRoutes, isIpv6Enabled, listHostAddresses } from './apply/host-addresses.js'
import type { Kernel } from './apply/kernel.js'
import type { HostFacts } from './apply/probe.js'
import type { HostRoute } from './plan/host-access.js'
import type { Underlay } from './plan/underlay.js'
import { listSourceAddresses } from './ports/local-addresses.js'

export interface HostReading {
  readonly underlay: Underlay
  readonly routes: readonly HostRoute[]
  /** The addresses from which the host's own connections can come. */
  readonly sources: readonly string[]
  readonly addresses: readonly string[]
  readonly hasIpv6: boolean
}

/** The inputs of `findUnderlay`: this node's address, and the address of one other node. */
export interface HostQuery {
  readonly own: string
  readonly peer: string | undefined
}

/** @param addr this node's address, until the managers have sent one. */
export function buildHostQuery(tables: NetworkTables | undefined, addr: string): HostQuery {
  if (tables === undefined) return { own: addr, peer: undefined }
  const { nodes, nodeId } = tables
  // Pick a peer for the route lookup that can determine this node's source address. Use the oldest node, so that the
  // address does not change when a new node joins.
  const [peer] = [...nodes.values()]
    .filter(({ id, simulated }) => id !== nodeId && simulated !== true)
    .sort((a, b) => a.index - b.index)
  return { own: nodes.get(nodeId)?.addr ?? addr, peer: peer?.addr }
}

export async function readHost(
  kernel: Kernel,
  facts: HostFacts,
  { own, peer }: HostQuery,
  encryption: NetworkTables['encryption'],
): Promise<HostReading> {
  const routes = await hostRoutes(kernel)
  const underlay = await findUnderlay(kernel, own, peer)
  return {
    underlay: encryption === undefined ? underlay : { ...underlay, encryption },
    routes,
    sources: listSourceAddresses(),
    addresses: await listHostAddresses(kernel),
    hasIpv6: facts.ipv6 && isIpv6Enabled(),
  }
}
