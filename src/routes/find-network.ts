import { badRequest, SwarmError } from '../model/errors.js'
import { predefinedNetworkLabel, type Network } from '../model/objects.js'
import type { View } from '../store/store.js'
import { toNetworkInspect, type NetworkInspect } from './convert/network.js'

/** Returns the cluster networks that the API shows to users. */
export function listVisibleNetworks(view: View | undefined): readonly Network[] {
  return (view?.networks.list() ?? []).filter(isVisibleNetwork)
}

/**
 * Whether the API shows a network. It hides the swarm's placeholders for predefined ones such as `host` and `bridge`.
 */
export function isVisibleNetwork({ spec: { Labels: labels } }: Network): boolean {
  return labels === undefined || !Object.hasOwn(labels, predefinedNetworkLabel)
}

/** A network of the engine, as users see it. */
export interface LocalNetwork {
  readonly network: NetworkInspect
  /** The engine's ID for the network. For a swarm network, it differs from `network.Id`, which is the swarm's ID. */
  readonly engineId: string
}

/** The result of a network lookup: the network, and whether the engine or the swarm owns it. */
export interface FoundNetwork {
  readonly network: NetworkInspect
  readonly owner: 'engine' | 'swarm'
  /** The engine's ID for the network, if it exists on this engine. */
  readonly engineId?: string
}

/**
 * Finds a network to inspect, among this host's and the cluster's. Tries, in order: a full ID; a cluster network by ID
 * prefix (or by name if `scope` is `swarm`); a unique name; a unique ID prefix.
 * Behaviour: moby daemon/server/router/network, getNetwork.
 * @throws {SwarmError} NotFound; InvalidArgument if `term` is ambiguous.
 */
export function findNetworkToInspect(
  local: readonly LocalNetwork[],
  view: View | undefined,
  term: string,
  scope: string,
): FoundNetwork {
  const networks = mergeNetworks(local, view).filter(({ network }) => scope === '' || network.Scope === scope)
  const byFullId = findById(networks, term)
  if (byFullId !== undefined) return byFullId
  const stored = findSwarmNetwork(view, term, scope === 'swarm')
  if (stored !== undefined) {
    return findById(networks, stored.id) ?? { network: toNetworkInspect(stored), owner: 'swarm' }
  }
  return findByNameOrPrefix(networks, term, (matches) => `${matches}: network ${term} is ambiguous`)
}

/**
 * Finds a network to remove. Behaviour: moby daemon/server/router/network, findUniqueNetwork.
 * @throws {SwarmError} NotFound; InvalidArgument if `term` is ambiguous.
 */
export function findNetworkToRemove(
  local: readonly LocalNetwork[],
  view: View | undefined,
  term: string,
): FoundNetwork {
  const networks = mergeNetworks(local, view)
  const byFullId = findById(networks, term)
  if (byFullId !== undefined) return byFullId
  const stored = view?.networks.get(term)
  if (stored !== undefined) return { network: toNetworkInspect(stored), owner: 'swarm' }
  return findByNameOrPrefix(networks, term, (matches) => `network ${term} is ambiguous (${matches})`)
}

/** Finds a cluster network by ID, by unique ID prefix or, if `byName` is set, by name. */
function findSwarmNetwork(view: View | undefined, term: string, byName: boolean): Network | undefined {
  if (view === undefined || term === '') return undefined
  const byFullId = view.networks.get(term)
  if (byFullId !== undefined) return byFullId
  const named = view.networks.by('name', term.toLowerCase()).filter(({ spec }) => spec.Name === term)
  if (named.length > 0) return byName ? named[0] : undefined
  const matches = view.networks.byIdPrefix(term)
  return matches.length === 1 ? matches[0] : undefined
}

/**
 * Merges the swarm's networks (from the store) with the engine's. A swarm network that the engine has but the store
 * does not is about to be removed, so it is left out. If this node cannot read the store, nothing is left out.
 */
export function mergeNetworks(
  local: readonly LocalNetwork[],
  view: View | undefined,
): readonly FoundNetwork[] {
  // While overlay networking does not work, a plain bridge stands in for a swarm network. If the engine has both that
  // bridge and the network that replaces it, the replacement wins, because it comes later in `local`.
  const backingNetworks = new Map(local.map(({ network, engineId }) => [network.Id, engineId]))
  const networks = listVisibleNetworks(view).map((network): FoundNetwork => {
    const engineId = backingNetworks.get(network.id)
    return { network: toNetworkInspect(network), owner: 'swarm', ...(engineId !== undefined && { engineId }) }
  })
  for (const entry of local) {
    const isSuperseded = backingNetworks.get(entry.network.Id) !== entry.engineId
    if (isSuperseded) continue
    if (entry.network.Scope !== 'swarm') networks.push({ ...entry, owner: 'engine' })
    else if (view === undefined) networks.push({ ...entry, owner: 'swarm' })
  }
  return networks
}

function findById(networks: readonly FoundNetwork[], id: string): FoundNetwork | undefined {
  return networks.find(({ network, engineId }) => network.Id === id || engineId === id)
}

function findByNameOrPrefix(
  candidates: readonly FoundNetwork[],
  term: string,
  ambiguous: (matches: string) => string,
): FoundNetwork {
  const named = candidates.filter(({ network }) => network.Name === term)
  const prefixed = candidates.filter(({ network }) => network.Id.startsWith(term))
  for (const [key, matches] of Object.entries({ name: named, 'ID prefix': prefixed })) {
    const [only] = matches
    if (matches.length > 1) throw badRequest(ambiguous(`${matches.length} matches found based on ${key}`))
    if (only !== undefined) return only
  }
  throw new SwarmError('NotFound', `network ${term} not found`)
}
