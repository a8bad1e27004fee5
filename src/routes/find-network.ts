import { SwarmError } from '../model/errors.js'
import { predefinedNetworkLabel, type Network } from '../model/objects.js'
import type { View } from '../store/store.js'
import { toNetworkInspect, type NetworkInspect } from './convert/network.js'

/** The cluster's networks that users see. */
export function visibleNetworks(view: View | undefined): readonly Network[] {
  return (view?.networks.list() ?? []).filter(isVisibleNetwork)
}

/** False for the cluster's twins of networks that every engine has. */
export function isVisibleNetwork({ spec: { Labels: labels } }: Network): boolean {
  return labels === undefined || !Object.hasOwn(labels, predefinedNetworkLabel)
}

/** A network of the engine, as users see it. */
export interface LocalNetwork {
  readonly network: NetworkInspect
  /** Another one than `network.Id` where it carries a network of the cluster. */
  readonly engineId: string
}

/** A network that a path names, and who owns it. */
export interface Found {
  readonly network: NetworkInspect
  readonly owner: 'engine' | 'swarm'
  /** What the engine calls it, where it has it. */
  readonly engineId?: string
}

/**
 * Finds a network to look at among this host's and the cluster's. A whole ID wins; then what the cluster has by
 * ID, or by name where the scope says so; then a whole name, then the start of an ID, which must be unique over
 * both.
 * @throws {SwarmError} NotFound; InvalidArgument where it is ambiguous.
 * Behaviour: moby daemon/server/router/network, getNetwork.
 */
export function findNetworkToInspect(
  local: readonly LocalNetwork[],
  view: View | undefined,
  term: string,
  scope: string,
): Found {
  const all = union(local, view).filter(({ network }) => scope === '' || network.Scope === scope)
  const whole = withId(all, term)
  if (whole !== undefined) return whole
  const direct = swarmNetwork(view, term, scope === 'swarm')
  if (direct !== undefined) {
    return withId(all, direct.id) ?? { network: toNetworkInspect(direct), owner: 'swarm' }
  }
  return unique(all, term, {
    name: (count) => `${count} matches found based on name: network ${term} is ambiguous`,
    id: (count) => `${count} matches found based on ID prefix: network ${term} is ambiguous`,
  })
}

/**
 * Finds a network to remove. @throws {SwarmError} NotFound; InvalidArgument where it is ambiguous.
 * Behaviour: moby daemon/server/router/network, findUniqueNetwork.
 */
export function findNetworkToRemove(
  local: readonly LocalNetwork[],
  view: View | undefined,
  term: string,
): Found {
  const all = union(local, view)
  const whole = withId(all, term)
  if (whole !== undefined) return whole
  const own = view?.networks.get(term)
  if (own !== undefined) return { network: toNetworkInspect(own), owner: 'swarm' }
  return unique(all, term, {
    name: (count) => `network ${term} is ambiguous (${count} matches found based on name)`,
    id: (count) => `network ${term} is ambiguous (${count} matches found based on ID prefix)`,
  })
}

/** By ID, by its start where that is unique, and by name if wished. */
function swarmNetwork(view: View | undefined, term: string, byName: boolean): Network | undefined {
  if (view === undefined || term === '') return undefined
  const whole = view.networks.get(term)
  if (whole !== undefined) return whole
  const named = view.networks.by('name', term.toLowerCase()).filter(({ spec }) => spec.Name === term)
  if (named.length > 0) return byName ? named[0] : undefined
  const matches = view.networks.byIdPrefix(term)
  return matches.length === 1 ? matches[0] : undefined
}

/**
 * The cluster's networks as the store has them, and the engine's own. Leaves out other networks of the cluster in the
 * engine, which are about to be removed, unless this node has no manager to ask.
 */
export function union(local: readonly LocalNetwork[], view: View | undefined): readonly Found[] {
  const carriers = new Map(local.map(({ network, engineId }) => [network.Id, engineId]))
  const shared = visibleNetworks(view).map((network): Found => {
    const engineId = carriers.get(network.id)
    return { network: toNetworkInspect(network), owner: 'swarm', ...(engineId !== undefined && { engineId }) }
  })
  const others = local.map(
    (found) => ({ ...found, owner: found.network.Scope === 'swarm' ? 'swarm' : 'engine' }) as const,
  )
  return [...shared, ...others.filter(({ owner }) => owner === 'engine' || view === undefined)]
}

function withId(all: readonly Found[], id: string): Found | undefined {
  return all.find(({ network, engineId }) => network.Id === id || engineId === id)
}

function unique(
  candidates: readonly Found[],
  term: string,
  ambiguous: Readonly<Record<'name' | 'id', (count: number) => string>>,
): Found {
  const named = candidates.filter(({ network }) => network.Name === term)
  const prefixed = candidates.filter(({ network }) => network.Id.startsWith(term))
  for (const [matches, text] of [
    [named, ambiguous.name],
    [prefixed, ambiguous.id],
  ] as const) {
    const [only] = matches
    if (matches.length > 1) throw new SwarmError('InvalidArgument', text(matches.length))
    if (only !== undefined) return only
  }
  throw new SwarmError('NotFound', `network ${term} not found`)
}
