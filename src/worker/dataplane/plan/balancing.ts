import { groupBy } from '../../../env/group-by.js'
import { isIpv6 } from '../addresses.js'
import type {
  DataPathEndpoint,
  DataPathNode,
  ServiceNetworkOptions,
} from '../../../model/networks/data-path.js'

/**
 * Load balancing for virtual IPs and published ports: chooses the containers that get new connections, and builds the
 * nftables DNAT rules that spread connections across them.
 */

export interface Peers {
  readonly nodes: ReadonlyMap<string, DataPathNode>
  /** IDs of the nodes that do not respond on the data path. */
  readonly silent: ReadonlySet<string>
}

/**
 * Returns the endpoints of a service that should get new connections, sorted by ID so that all nodes agree. Endpoints
 * on simulated nodes are left out. Those on unresponsive nodes are returned only if there are no others, because the
 * network fault may then be on our side.
 */
export function selectTargets(
  endpoints: readonly DataPathEndpoint[],
  { nodes, silent }: Peers,
): readonly DataPathEndpoint[] {
  const real = endpoints.filter(({ nodeId }) => {
    const node = nodes.get(nodeId)
    return node !== undefined && node.simulated !== true
  })
  const serving = real.filter((endpoint) => endpoint.serving)
  // If no container is ready yet, fall back to those that have started: they may already be listening on some ports.
  const ready = serving.length > 0 ? serving : real.filter(({ phase }) => phase === 'started')
  const responsive = ready.filter(({ nodeId }) => !silent.has(nodeId))
  return (responsive.length > 0 ? responsive : ready).toSorted(byId)
}

/**
 * Whether a container's connections must be reset: the managers have given up on it because its node is down, and that
 * node also fails our probes. Neither is enough alone. Failed probes may be a short network fault, and a node that has
 * only lost its managers still serves its clients.
 * @param silent undefined if this node cannot probe its peers.
 */
export const isGone = (
  { isGivenUp, nodeId }: DataPathEndpoint,
  silent: Peers['silent'] | undefined,
): boolean => isGivenUp === true && silent?.has(nodeId) !== false

export const byId = (a: { readonly id: string }, b: { readonly id: string }): number => (a.id < b.id ? -1 : 1)

/** A fixed seed for hashing source addresses. Without it, the kernel picks a new seed whenever the rule is loaded. */
const hashSeed = '0x5b'

/**
 * Returns the rules that balance new connections across `targets`, or no rule if there are none. All targets must have
 * the same IP family. Without `portOf`, the destination port is unchanged.
 */
export function balance(
  balancing: ServiceNetworkOptions['balancing'],
  targets: readonly string[],
  portOf?: (target: string) => number,
): readonly string[] {
  const [first] = targets
  if (first === undefined) return []
  const family = isIpv6(first) ? 'ip6' : 'ip'
  const bracketed = family === 'ip6' ? `[${first}]` : first
  const toFirst = `dnat ${family} to ${portOf ? `${bracketed}:${portOf(first)}` : first}`
  if (targets.length === 1) return [toFirst]
  // Each target port gets its own rule. A packet whose number is not in one rule's map falls through to the next rule,
  // whose counter sees only those packets.
  const rules: string[] = []
  let taken = 0
  for (const [suffix, group] of groupBy(targets, (target) => (portOf ? ` : ${portOf(target)}` : ''))) {
    const [pick, offset] =
      balancing === 'sourcehash'
        ? [`jhash ${family} saddr mod ${targets.length} seed ${hashSeed}`, taken]
        : [`numgen inc mod ${targets.length - taken}`, 0]
    const elements = group.map((address, index) => `${offset + index} : ${address}`)
    rules.push(`dnat ${family} to ${pick} map { ${elements.join(', ')} }${suffix}`)
    taken += group.length
  }
  // Add a fallback rule. While a transaction replaces the chain, a packet that is passing through finds the old map
  // empty.
  return [...rules, toFirst]
}
