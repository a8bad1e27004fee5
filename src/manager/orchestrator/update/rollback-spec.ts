// Checks and adjusts the spec that a rollback returns to. A site is a service behind Skep's HTTP proxy, and its access
// rules are a password or a list of allowed addresses. A rollback must not make a protected site public, bring a
// revoked password back, or use a network, secret or config that was removed. Writes nothing.
import { confinedLabel } from '../../../model/access/access.js'
import { foreignService } from '../../../model/access/visibility.js'
import { wrongState } from '../../../model/errors.js'
import { listCommonSubnets } from '../../../model/networks/ip.js'
import { joinedNetworks } from '../../../model/networks/joined-networks.js'
import { secretName, subnets, type Route } from '../../../model/labels/http.js'
import type { Service } from '../../../model/objects.js'
import {
  hasRoute,
  matchesHost,
  findPublishedRoute,
  parseRoutes,
  listAccessRules,
  type AccessRule,
} from '../../../model/services/sites.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { referencesOf } from '../../../store/index-keys.js'
import type { View } from '../../../store/schema.js'
import { findObstacleToDeployer } from '../../deployer-rules/stored-intent.js'
import { findIngressNetwork, needsIngress } from '../../policy/ingress.js'
import { userName, readSecretUsers } from '../../policy/password-secret.js'
import { findSidecarObstacle } from './rollback-reach.js'

const getLabelName = (rule: AccessRule) => `skep.http.${rule}`
const getLabelValue = (rule: AccessRule, { Labels }: ServiceSpec) => Labels?.[getLabelName(rule)]

/**
 * Returns a value for the rule's label that admits only clients whom both specs admit. Prefers that of `earlier`.
 * @returns undefined if there is no such value.
 */
function findCommonValue(view: View, rule: AccessRule, current: ServiceSpec, earlier: ServiceSpec) {
  const now = getLabelValue(rule, current)
  const then = getLabelValue(rule, earlier)
  if (now === undefined) return then
  if (then === undefined || now === then) return now
  return rule === 'allow' ? findCommonAddresses(now, then) : findCommonUsers(view, now, then)
}

function findCommonAddresses(now: string, then: string): string | undefined {
  const earlier = subnets.parse(then) ?? []
  const current = subnets.parse(now) ?? []
  const common = listCommonSubnets(earlier, current)
  if (common === earlier) return then
  if (common === current) return now
  return subnets.parse(common.join())?.join()
}

/** Chooses between the current and the earlier password secret. Returns undefined if neither is safe. */
function findCommonUsers(view: View, now: string, then: string): string | undefined {
  const current = readSecretUsers(view, secretName.parse(now) ?? '')
  const earlier = readSecretUsers(view, secretName.parse(then) ?? '')
  // One of the secrets is gone or invalid.
  if (typeof current !== 'object' || typeof earlier !== 'object') return now
  // All earlier logins are still valid.
  if (earlier.every((line) => current.includes(line))) return then
  // No user is new, so the users keep their current passwords.
  const earlierNames = new Set(earlier.map(userName))
  if (current.every((line) => earlierNames.has(userName(line)))) return now
  return undefined
}

/**
 * Tightens the access rules of an earlier spec, so that it admits no client that the current spec refuses. A rule that
 * cannot be tightened stays, and `findProtectionObstacle` reports it.
 * @returns the same object if its rules are strict enough.
 */
export function withCommonAccessRules<S extends ServiceSpec>(
  view: View,
  current: ServiceSpec,
  earlier: S,
): S {
  const changed: Record<string, string> = {}
  for (const rule of listAccessRules(current.Labels)) {
    const value = findCommonValue(view, rule, current, earlier)
    if (value !== undefined && value !== getLabelValue(rule, earlier)) changed[getLabelName(rule)] = value
  }
  if (Object.keys(changed).length === 0 || parseRoutes(earlier.Labels).length === 0) return earlier
  return { ...earlier, Labels: { ...earlier.Labels, ...changed } }
}

/** Lists a spec's access rules for people, such as `skep.http.allow=192.0.2.7`. */
export const describeAccessRules = (spec: ServiceSpec): string =>
  listAccessRules(spec.Labels)
    .map((rule) => `${getLabelName(rule)}=${getLabelValue(rule, spec)}`)
    .join(' and ')

/**
 * Returns the ID of a removed network that an earlier spec needs. Returns `ingress` if the spec needs the ingress
 * network, and the swarm has none.
 */
export function findRemovedNetwork(view: View, earlier: ServiceSpec): string | undefined {
  if (needsIngress(earlier) && findIngressNetwork(view) === undefined) return 'ingress'
  return joinedNetworks(earlier).find(({ Target }) => view.networks.get(Target) === undefined)?.Target
}

export const listSiteSpecs = (view: View): readonly ServiceSpec[] =>
  view.services.by('http', 'site').map(({ spec }) => spec)

/**
 * Says why a rollback cannot keep a site's protection. Returns undefined if it can.
 * @param earlier the spec to return to. Empty if the rollback removes the service.
 * @param sites the specs of all sites after the rollback. This service's own spec among them is ignored.
 */
export function findProtectionObstacle(
  view: View,
  current: ServiceSpec,
  earlier: ServiceSpec,
  sites = listSiteSpecs(view),
): string | undefined {
  if (!isProtected(current)) return undefined
  for (const rule of listAccessRules(current.Labels)) {
    if (findCommonValue(view, rule, current, earlier) === undefined) {
      return `${getLabelName(rule)} of each version admits clients that the other refuses`
    }
  }

  // A published port bypasses the proxy, which enforces the rules.
  const published = findPublishedRoute(earlier)
  if (published !== undefined) return `the earlier version publishes port ${published.port}`
  if (!isProtected(earlier)) {
    const routes = parseRoutes(current.Labels)
    const extra = parseRoutes(earlier.Labels).find((route) => !hasRoute(routes, route))
    if (extra !== undefined)
      return `the earlier version also serves ${extra.host}${extra.path}, which is public`
  }
  return findExposedRoute(view, current, earlier, sites)
}

/**
 * Describes a protected route that the rollback removes, if its requests would then reach a less protected site. That
 * may be the same application: without a protected `/wp-admin`, the public `/` serves the admin pages.
 */
function findExposedRoute(
  view: View,
  current: ServiceSpec,
  earlier: ServiceSpec,
  sites: readonly ServiceSpec[],
): string | undefined {
  const otherSites = sites.filter(({ Name }) => Name !== current.Name)
  const sitesAfterwards = [withCommonAccessRules(view, current, earlier), ...otherSites]
  // The proxy prefers the longest path.
  const routesAfterwards = sitesAfterwards
    .flatMap((site) => parseRoutes(site.Labels).map((route) => ({ ...route, site })))
    .sort((a, b) => b.path.length - a.path.length)

  for (const route of parseRoutes(current.Labels)) {
    if (hasRoute(parseRoutes(earlier.Labels), route)) continue
    const fallback = routesAfterwards.find((other) => coversRoute(other, route))?.site
    if (fallback === undefined) continue
    const isAsStrict = listAccessRules(current.Labels).every(
      (rule) => findCommonValue(view, rule, current, fallback) === getLabelValue(rule, fallback),
    )
    if (isAsStrict) continue
    const isSameStack = getStackName({ spec: fallback }) === getStackName({ spec: current })
    return `${route.host}${route.path} would lead to ${isSameStack ? fallback.Name : foreignService}`
  }
  return undefined
}

/** Whether `prefix` matches some requests for `route`. Either host may be a wildcard. */
function coversRoute(prefix: Route, { host, path }: Route): boolean {
  if (!`${path}/`.startsWith(`${prefix.path}/`)) return false
  return matchesHost(prefix.host, host) || matchesHost(host, prefix.host)
}

/** @throws {SwarmError} FailedPrecondition if the rollback would expose a site, or take a service out of its VPN. */
export function checkKeepsProtection(
  view: View,
  current: ServiceSpec,
  earlier: ServiceSpec,
  sites?: readonly ServiceSpec[],
): void {
  const outside = findSidecarObstacle(current, earlier)
  if (outside !== undefined)
    throw wrongState(
      `a rollback cannot keep the protection of ${current.Name}, because ${outside}: deploy the earlier version, with network_mode if it needs that`,
    )
  const obstacle = findProtectionObstacle(view, current, earlier, sites)
  if (obstacle === undefined) return
  const labels = listAccessRules(current.Labels).map(getLabelName)
  throw wrongState(
    `a rollback cannot keep the protection of ${current.Name}, because ${obstacle}: deploy the earlier version with the labels that you want, or first remove ${labels.join(' and ')}`,
  )
}

const isProtected = ({ Labels }: ServiceSpec) => listAccessRules(Labels).length > 0

/** Explains why a service can no longer get a spec that it has had before. */
export function findObstacleToSpec(view: View, service: Service, spec: Service['spec']): string | undefined {
  if (findRemovedNetwork(view, spec)) return 'a network of the previous spec was removed'
  if (referencesOf.secret(spec).some((id) => view.secrets.get(id) === undefined)) {
    return 'a secret of the previous spec was removed'
  }
  if (referencesOf.config(spec).some((id) => view.configs.get(id) === undefined)) {
    return 'a config of the previous spec was removed'
  }
  const belongsToDeployer = service.spec.Labels?.[confinedLabel] !== undefined
  return belongsToDeployer ? findObstacleToDeployer(view, service.spec, spec) : undefined
}
