// A rollback must not open a site, bring a revoked password back, or return to a removed network. Pure.
import { confinedLabel } from '../../../model/access/access.js'
import { foreignService } from '../../../model/access/visibility.js'
import { wrongState } from '../../../model/errors.js'
import { commonSubnets } from '../../../model/networks/ip.js'
import { joinedNetworks } from '../../../model/networks/joined-networks.js'
import { secretName, subnets } from '../../../model/labels/http.js'
import type { Service } from '../../../model/objects.js'
import {
  hasRoute,
  matchesHost,
  publishedRoute,
  parseRoutes,
  listAccessRules,
  type AccessRule,
} from '../../../model/services/sites.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { referencesOf } from '../../../store/index-keys.js'
import type { View } from '../../../store/schema.js'
import { obstacleToDeployer } from '../../deployer-rules/stored-intent.js'
import { ingressNetwork, needsIngress } from '../../policy/ingress.js'
import { userName, usersInSecret } from '../../policy/password-secret.js'

const getLabelName = (rule: AccessRule) => `skep.http.${rule}`
const getLabelValue = (rule: AccessRule, { Labels }: ServiceSpec) => Labels?.[getLabelName(rule)]

/**
 * Returns a value for the rule's label that admits only clients whom both specs admit. Prefers that of `earlier`.
 * @returns undefined if there is no such value.
 */
function findCommonValue(view: View, rule: AccessRule, current: ServiceSpec, earlier: ServiceSpec) {
  const [now, then] = [getLabelValue(rule, current), getLabelValue(rule, earlier)]
  if (now === undefined || then === undefined || now === then) return now ?? then
  return rule === 'allow' ? commonAddresses(now, then) : commonUsers(view, now, then)
}

function commonAddresses(now: string, then: string): string | undefined {
  const [earlier, current] = [subnets.parse(then) ?? [], subnets.parse(now) ?? []]
  const common = commonSubnets(earlier, current)
  if (common === earlier) return then
  if (common === current) return now
  return subnets.parse(common.join())?.join()
}

/** Users keep their current passwords. A secret that somebody has removed no longer counts. */
function commonUsers(view: View, now: string, then: string): string | undefined {
  const [current, earlier] = [now, then].map((value) => usersInSecret(view, secretName.parse(value) ?? ''))
  if (typeof current !== 'object' || typeof earlier !== 'object') return now
  if (earlier.every((line) => current.includes(line))) return then
  const names = new Set(earlier.map(userName))
  return current.every((line) => names.has(userName(line))) ? now : undefined
}

/**
 * Returns an earlier spec whose access rules admit only clients whom the current ones admit too, unless there is a
 * `protectionObstacle`. It is the same object if its own access rules do so.
 */
export function withCommonAccessRules<S extends ServiceSpec>(
  view: View,
  current: ServiceSpec,
  earlier: S,
): S {
  const changed = listAccessRules(current.Labels).flatMap((rule) => {
    const value = findCommonValue(view, rule, current, earlier)
    return value === undefined || value === getLabelValue(rule, earlier)
      ? []
      : [[getLabelName(rule), value] as const]
  })
  if (changed.length === 0 || parseRoutes(earlier.Labels).length === 0) return earlier
  return { ...earlier, Labels: { ...earlier.Labels, ...Object.fromEntries(changed) } }
}

/** Lists a spec's access rules for people, such as `skep.http.allow=192.0.2.7`. */
export const describeAccessRules = (spec: ServiceSpec): string =>
  listAccessRules(spec.Labels)
    .map((rule) => `${getLabelName(rule)}=${getLabelValue(rule, spec)}`)
    .join(' and ')

/** Returns the ID of a network that an earlier spec needs but that is gone, or `ingress`. Its tasks would lack it. */
export function removedNetwork(view: View, earlier: ServiceSpec): string | undefined {
  if (needsIngress(earlier) && ingressNetwork(view) === undefined) return 'ingress'
  return joinedNetworks(earlier).find(({ Target }) => view.networks.get(Target) === undefined)?.Target
}

export const listSiteSpecs = (view: View): readonly ServiceSpec[] =>
  view.services.by('http', 'site').map(({ spec }) => spec)

/**
 * Says why a rollback cannot keep a site's protection.
 * @param earlier empty if the rollback removes the service.
 * @param sites the specs that the other sites have afterwards. This service's own is ignored.
 */
export function protectionObstacle(
  view: View,
  current: ServiceSpec,
  earlier: ServiceSpec,
  sites = listSiteSpecs(view),
): string | undefined {
  if (!isProtected(current)) return undefined
  const accessRules = listAccessRules(current.Labels)
  const apart = accessRules.find((rule) => findCommonValue(view, rule, current, earlier) === undefined)
  if (apart !== undefined)
    return `${getLabelName(apart)} of each version admits clients that the other refuses`
  const routes = parseRoutes(current.Labels)
  const published = publishedRoute(earlier)
  if (published !== undefined) return `the earlier version publishes port ${published.port}`
  const further =
    !isProtected(earlier) && parseRoutes(earlier.Labels).find((route) => !hasRoute(routes, route))
  if (further) return `the earlier version also serves ${further.host}${further.path}, which is public`
  // A public route may lead to the same program, as it does beside a protected `/wp-admin`.
  const longestFirst = [
    withCommonAccessRules(view, current, earlier),
    ...sites.filter(({ Name }) => Name !== current.Name),
  ]
    .flatMap((site) => parseRoutes(site.Labels).map((route) => ({ ...route, site })))
    .sort((a, b) => b.path.length - a.path.length)
  for (const { host, path } of routes.filter((route) => !hasRoute(parseRoutes(earlier.Labels), route))) {
    const heir = longestFirst.find(
      (prefix) =>
        `${path}/`.startsWith(`${prefix.path}/`) &&
        (matchesHost(prefix.host, host) || matchesHost(host, prefix.host)),
    )?.site
    if (heir === undefined) continue
    if (accessRules.every((rule) => findCommonValue(view, rule, current, heir) === getLabelValue(rule, heir)))
      continue
    const isOwn = getStackName({ spec: heir }) === getStackName({ spec: current })
    return `${host}${path} would lead to ${isOwn ? heir.Name : foreignService}`
  }
  return undefined
}

/** @throws {SwarmError} FailedPrecondition for a `protectionObstacle`. */
export function checkKeepsProtection(
  view: View,
  current: ServiceSpec,
  earlier: ServiceSpec,
  sites?: readonly ServiceSpec[],
): void {
  const obstacle = protectionObstacle(view, current, earlier, sites)
  if (obstacle === undefined) return
  const labels = listAccessRules(current.Labels).map(getLabelName)
  throw wrongState(
    `a rollback cannot keep the protection of ${current.Name}, because ${obstacle}: deploy the earlier version with the labels that you want, or first remove ${labels.join(' and ')}`,
  )
}

const isProtected = ({ Labels }: ServiceSpec) => listAccessRules(Labels).length > 0

/** Explains why a service can no longer get a spec that it has had before. */
export function obstacleToSpec(view: View, service: Service, spec: Service['spec']): string | undefined {
  if (removedNetwork(view, spec)) return 'a network of the previous spec was removed'
  const removed = (['secret', 'config'] as const).find((kind) =>
    referencesOf[kind](spec).some((id) => view[`${kind}s`].get(id) === undefined),
  )
  if (removed !== undefined) return `a ${removed} of the previous spec was removed`
  const isDeployers = service.spec.Labels?.[confinedLabel] !== undefined
  return isDeployers ? obstacleToDeployer(view, service.spec, spec) : undefined
}
