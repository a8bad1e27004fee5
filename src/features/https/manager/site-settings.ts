// Validates the routing and access labels of a site (a service with `skep.http`). It refuses settings that would have
// no effect or could be bypassed, such as a password on a site that also publishes its port. Does no I/O.
import { updateRules } from '../../../manager/orchestrator/spec.js'
import { badLabel, readLabel } from '../../../model/labels/index.js'
import { isJob } from '../../../model/services/service-mode.js'
import {
  listAccessRules,
  isSite,
  isWildcardHost,
  findPublishedRoute,
  parseRoutes,
  shadows,
  parseTls,
} from '../../../model/services/sites.js'
import type { ServiceSpec } from '../../../model/spec/index.js'

const otherProxyLabel = /^(traefik\.http\.|caddy(_\d+)?(\.|$))/i
/** Maps the labels of other proxies to Skep's equivalents. Access controls come first. */
const counterparts = [
  [/\.(basic|digest|forward)_?auth/i, 'skep.http.auth=secret:NAME'],
  [/\.(ip(allow|white)list|remote_ip)/i, 'skep.http.allow=CIDR'],
  [/\.redir(ectregex|$)/i, 'skep.http.redirect=NAME'],
  [/\.sticky/i, 'skep.lb=sourcehash'],
  [/\.server\.scheme$/i, 'skep.http=HOST:PORT/h2c or skep.http=HOST:PORT/https'],
] as const

const refusal = (label: string, text: string) => badLabel(label, `the label ${label} ${text}`)
const hashesClients = ({ Labels }: ServiceSpec) => readLabel(Labels, 'skep.lb') === 'sourcehash'

/** @throws {SwarmError} InvalidArgument for a setting that would have no effect, or that clients could bypass. */
export function checkSiteSettings(spec: ServiceSpec): void {
  if (isSite(spec.Labels)) {
    for (const check of [checkOtherProxies, checkPorts, checkNames, checkCanary]) check(spec)
    return
  }
  const stray = Object.keys(spec.Labels ?? {}).find((name) =>
    /^skep\.(http\.(?!proxy$)|update\.errors$)/.test(name),
  )
  if (stray !== undefined)
    throw refusal(stray, 'acts only in the proxy: add skep.http=HOST:PORT, or remove it')
}

/** @throws {SwarmError} InvalidArgument if a site needs the addresses of its clients, and the proxy does not see them. */
export function checkSeesClients(proxy: ServiceSpec, site: ServiceSpec): void {
  const needsAddress = hashesClients(site) || listAccessRules(site.Labels).includes('allow')
  if (needsAddress && readLabel(proxy.Labels, 'skep.ingress') === 'snat')
    throw refusal(
      hashesClients(site) ? 'skep.lb' : 'skep.http.allow',
      `of ${site.Name} needs the client's address, which skep.ingress=snat hides: give the proxy's service skep.ingress=preserve`,
    )
}

/**
 * An exact host name takes precedence over a wildcard, so `www.example.org` would also get the requests for
 * `*.example.org/admin`.
 * @throws {SwarmError} InvalidArgument if that sends a protected path to another service, and no route asks for it.
 */
export function checkProtectedWildcards(changed: ServiceSpec, sites: readonly ServiceSpec[]): void {
  const routes = sites.flatMap((site) => parseRoutes(site.Labels).map((route) => ({ ...route, site })))
  const prefixes = new Set(routes.map(({ host, path }) => host + path))
  // Only pairs with the changed site are compared, because a deployer may have thousands of routes.
  const own = routes.filter(({ site }) => site.Name === changed.Name)
  const others = routes.filter(({ site }) => site.Name !== changed.Name)
  for (const { host: pattern, path, site } of routes) {
    if (!isWildcardHost(pattern) || listAccessRules(site.Labels).length === 0) continue
    const rival = (site.Name === changed.Name ? others : own).find(
      (route) => shadows(route, { host: pattern, path }) && !prefixes.has(route.host + path),
    )
    if (rival !== undefined)
      throw badLabel(
        'skep.http',
        `${rival.host}${path} would lead to ${rival.site.Name} without the protection of ${site.Name}: add that route to skep.http of one of them`,
      )
  }
}

function checkOtherProxies({ Labels, TaskTemplate: task }: ServiceSpec): void {
  const names = Object.keys({ ...Labels, ...task?.ContainerSpec?.Labels }).filter((name) =>
    otherProxyLabel.test(name),
  )
  const known = counterparts.flatMap(([word, setting]) => {
    const name = names.find((name) => word.test(name))
    return name === undefined ? [] : { name, setting }
  })
  const name = known[0]?.name ?? names[0]
  if (name === undefined) return
  const settings =
    known.map(({ setting }) => setting).join(' and ') ||
    'skep.http.auth, skep.http.allow or skep.http.redirect if you need them'
  throw refusal(
    name,
    `has no effect on the routes in skep.http: remove the labels of the other proxy, and use ${settings}`,
  )
}

function checkPorts(spec: ServiceSpec): void {
  const { Labels = {}, EndpointSpec: endpoint } = spec
  const published = endpoint?.Ports ?? []
  const [rule] = listAccessRules(Labels)
  const open = findPublishedRoute(spec)
  if (rule !== undefined && open !== undefined)
    throw refusal(`skep.http.${rule}`, `does not protect a published port: stop publishing port ${open.port}`)
  const onProxy = "set it on the proxy's service"
  if ('skep.lb.idle' in Labels)
    throw refusal('skep.lb.idle', `has no effect on the routes in skep.http: ${onProxy}`)
  if (published.length > 0) return
  for (const [label, remedy] of Object.entries({
    'skep.publish-addr': 'use skep.http.allow=CIDR',
    'skep.ingress': onProxy,
  }))
    if (label in Labels)
      throw refusal(label, `acts only on published ports, and the site has none: ${remedy}`)
}

function checkNames({ Labels }: ServiceSpec): void {
  const hosts = parseRoutes(Labels).map(({ host }) => host)
  const wildcard = hosts.find(isWildcardHost)
  if (wildcard !== undefined && parseTls(Labels).mode === 'auto')
    throw refusal(
      'skep.http',
      `has the wildcard ${wildcard}, for which Skep cannot order a certificate: bring your own with skep.http.tls=secret:NAME`,
    )
  for (const name of readLabel(Labels, 'skep.http.redirect') ?? []) {
    if (hosts.includes(name))
      throw refusal(
        'skep.http.redirect',
        `has ${name}, which is also in skep.http: remove it from one of them`,
      )
    if (hosts.every(isWildcardHost))
      throw refusal('skep.http.redirect', 'cannot lead to a wildcard: add a plain host name to skep.http')
  }
}

function checkCanary(spec: ServiceSpec): void {
  const label = 'skep.update.errors'
  if (readLabel(spec.Labels, label) === undefined) return
  if (isJob(spec)) throw refusal(label, 'has no effect on a job, which has no rolling update: remove it')
  if (hashesClients(spec))
    throw refusal(
      label,
      "needs skep.lb=roundrobin: with sourcehash, one client's errors would all count against one version",
    )
  if (spec.Mode?.Replicated?.Replicas === 1 && updateRules({ spec }).order === 'stop-first')
    throw refusal(
      label,
      'needs an old task beside the new one: run two replicas, or set the update order (update_config.order) to start-first',
    )
}
