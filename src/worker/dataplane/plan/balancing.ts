import { isIpv6 } from '../addresses.js'
import type { DataPathEndpoint, DataPathNode, ServiceNetworkOptions } from '../../../model/data-path.js'

export interface Peers {
  readonly nodes: ReadonlyMap<string, DataPathNode>
  /** IDs of nodes that do not answer on the data path. */
  readonly silent: ReadonlySet<string>
}

/**
 * The endpoints of one service that get new connections. Simulated containers never do. Those behind silent peers do
 * only when there is no other: the silence may be this node's own fault. Sorted by ID, so that all nodes agree.
 */
export function targetsOf(
  endpoints: readonly DataPathEndpoint[],
  { nodes, silent }: Peers,
): readonly DataPathEndpoint[] {
  const real = endpoints.filter(({ nodeId }) => {
    const node = nodes.get(nodeId)
    return node !== undefined && node.simulated !== true
  })
  const serving = real.filter((endpoint) => endpoint.serving)
  // A container may already listen on some of its ports. Without another container, waiting for the rest helps nobody.
  const ready = serving.length > 0 ? serving : real.filter(({ phase }) => phase === 'started')
  const answering = ready.filter(({ nodeId }) => !silent.has(nodeId))
  return (answering.length > 0 ? answering : ready).toSorted(byId)
}

export const byId = (a: { readonly id: string }, b: { readonly id: string }): number => (a.id < b.id ? -1 : 1)

/** Fixed, because a kernel that picks one picks another each time the rule is loaded. */
const hashSeed = '0x5b'

/**
 * A rule that sends each new connection to one of `targets`, which are of one family; none for no target. Without a
 * `port`, the port stays as it is.
 */
export function balance(
  balancing: ServiceNetworkOptions['balancing'],
  targets: readonly { readonly address: string; readonly port?: number }[],
): readonly string[] {
  const [first] = targets
  if (first === undefined) return []
  const family = isIpv6(first.address) ? 'ip6' : 'ip'
  const suffix = first.port === undefined ? '' : ` : ${first.port}`
  if (targets.length === 1) {
    const target = first.port !== undefined && family === 'ip6' ? `[${first.address}]` : first.address
    return [`dnat ${family} to ${target}${suffix.replaceAll(' ', '')}`]
  }
  const pick =
    balancing === 'sourcehash'
      ? `jhash ${family} saddr mod ${targets.length} seed ${hashSeed}`
      : `numgen inc mod ${targets.length}`
  const map = (values: readonly string[]) =>
    `${pick} map { ${values.map((value, index) => `${index} : ${value}`).join(', ')} }`
  return targets.every(({ port }) => port === first.port)
    ? [`dnat ${family} to ${map(targets.map(({ address }) => address))}${suffix}`]
    : [`dnat ${family} addr . port to ${map(targets.map(({ address, port }) => `${address} . ${port}`))}`]
}
