// A rollback must not open a site, bring a revoked password back, or return to a removed network. Pure.
import { ownValue } from '../../../env/own.js'
import { foreignService } from '../../../model/audience.js'
import { wrongState } from '../../../model/errors.js'
import { joinedNetworks } from '../../../model/joined-networks.js'
import { guardsOf, hasRoute, matchesHost, publishedRoute, routesOf } from '../../../model/sites.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { stackOf } from '../../../model/stack.js'
import type { View } from '../../../store/schema.js'

/** Returns an earlier spec with the current password and allow list. It is the same object if it has them already. */
export function withGuardsOf<S extends ServiceSpec>({ Labels = {} }: ServiceSpec, earlier: S): S {
  const names = new Set(guardsOf(Labels).map((guard) => `skep.http.${guard}`))
  const changed = Object.entries(Labels).filter(
    ([name, value]) => names.has(name) && value !== ownValue(earlier.Labels, name),
  )
  if (changed.length === 0 || routesOf(earlier.Labels).length === 0) return earlier
  return { ...earlier, Labels: { ...earlier.Labels, ...Object.fromEntries(changed) } }
}

/** Returns the ID of a network that an earlier spec joins, but that is gone. Its tasks would start without it. */
export function removedNetwork(view: View, earlier: ServiceSpec): string | undefined {
  return joinedNetworks(earlier).find(({ Target }) => view.networks.get(Target) === undefined)?.Target
}

export const siteSpecsIn = (view: View): readonly ServiceSpec[] =>
  view.services.by('http', 'site').map(({ spec }) => spec)

/**
 * Says why a rollback cannot keep a site's protection.
 * @param earlier empty if the rollback removes the service.
 * @param sites the specs that the other sites have afterwards. This service's own is ignored.
 */
export function protectionObstacle(
  current: ServiceSpec,
  earlier: ServiceSpec,
  sites: readonly ServiceSpec[],
): string | undefined {
  if (!isGuarded(current)) return undefined
  const routes = routesOf(current.Labels)
  const published = publishedRoute(earlier)
  if (published !== undefined) return `the earlier version publishes port ${published.port}`
  const further = !isGuarded(earlier) && routesOf(earlier.Labels).find((route) => !hasRoute(routes, route))
  if (further) return `the earlier version also serves ${further.host}${further.path}, which is public`
  // A public route may lead to the same program, as it does beside a protected `/wp-admin`.
  const longestFirst = [withGuardsOf(current, earlier), ...sites.filter(({ Name }) => Name !== current.Name)]
    .flatMap((site) => routesOf(site.Labels).map((route) => ({ ...route, site })))
    .sort((a, b) => b.path.length - a.path.length)
  for (const { host, path } of routes.filter((route) => !hasRoute(routesOf(earlier.Labels), route))) {
    const heir = longestFirst.find(
      (one) =>
        `${path}/`.startsWith(`${one.path}/`) && (matchesHost(one.host, host) || matchesHost(host, one.host)),
    )?.site
    if (heir === undefined || isGuarded(heir)) continue
    const isOwn = stackOf({ spec: heir }) === stackOf({ spec: current })
    return `${host}${path} would lead to ${isOwn ? heir.Name : foreignService}`
  }
  return undefined
}

/** @throws {SwarmError} FailedPrecondition for a `protectionObstacle`. */
export function checkKeepsProtection(
  current: ServiceSpec,
  earlier: ServiceSpec,
  sites: readonly ServiceSpec[],
): void {
  const obstacle = protectionObstacle(current, earlier, sites)
  if (obstacle === undefined) return
  const labels = guardsOf(current.Labels).map((guard) => `skep.http.${guard}`)
  throw wrongState(
    `a rollback cannot keep the protection of ${current.Name}, because ${obstacle}: deploy the earlier version with the labels that you want, or first remove ${labels.join(' and ')}`,
  )
}

const isGuarded = ({ Labels }: ServiceSpec) => guardsOf(Labels).length > 0
