import { createHash } from 'node:crypto'
import { certificateInSecret } from '../../../manager/policy/certificate-secret.js'
import { specsInUse } from '../../../manager/policy/good-release.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { readValidLabel } from '../../../model/labels/index.js'
import type { Node, Service, Task } from '../../../model/objects.js'
import { liveReleases } from '../../../model/services/releases.js'
import {
  closedSite,
  isSamePrefix,
  maxProtections,
  parseRoutes,
  sitePrefixes,
  parseTls,
  type ChainAndKey,
  type ServedSite,
  type UrlPrefix,
  type Sites,
  accessRuleKinds,
  type AccessRule,
} from '../../../model/services/sites.js'
import { isPortless, servesAsDesired } from '../../../model/tasks/task-predicates.js'
import { awaitsVerdict } from '../../../model/services/update-state.js'
import type { View } from '../../../store/store.js'
import { thumbprintOf } from './acme.js'
import { nodeAddresses, trustedSubnets, withoutNodes, type NodeAddress } from './site-clients.js'
import { listSatisfiedRules, siteUsers, getAllowList } from './access-rules.js'
import { noBoundary } from '../../../env/error-boundary.js'

export function proxyTasks(view: View): readonly Task[] {
  return view.services.by('http', 'proxy').flatMap(({ id }) => view.tasks.by('service', id))
}

export const hasServingProxy = (view: View): boolean => proxyTasks(view).some(servesAsDesired)

/** Lists the proxies that may serve an old file: their node has no session, or they have not loaded the newest one. */
export function laggingProxies(view: View): readonly Task[] {
  return proxyTasks(view)
    .filter(servesAsDesired)
    .filter((task) => isPortless(task) || view.nodes.get(task.nodeId)?.status.state !== 'ready')
}

/** Lists the nodes that are ready, and on which a proxy serves. */
export function proxyNodes(view: View): readonly Node[] {
  const nodes = proxyTasks(view)
    .filter(servesAsDesired)
    .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? [])
  return [...new Set(nodes)].filter(({ status }) => status.state === 'ready')
}

/**
 * Lists a site's URL prefixes. Includes those of its earlier releases that are in use, unless another site claims
 * them.
 */
function listPrefixes(view: View, service: Service): readonly UrlPrefix[] {
  const [prefixes = [], ...earlier] = specsInUse(view, service).map(({ Labels }) => sitePrefixes(Labels))
  const isFree = (prefix: UrlPrefix, at: number, all: readonly UrlPrefix[]) =>
    all.findIndex((other) => isSamePrefix(other, prefix)) === at &&
    ![service, ...view.services.by('http', 'site')].some(({ spec }) =>
      sitePrefixes(spec.Labels).some((other) => isSamePrefix(other, prefix)),
    )
  return [...prefixes, ...earlier.flat().filter(isFree)]
}

/** Lists the names of a site whose certificates the leader orders. */
export const orderedHosts = (view: View, service: Service): readonly string[] =>
  specsInUse(view, service).flatMap(({ Labels }) =>
    parseTls(Labels).mode === 'auto' ? sitePrefixes(Labels).map(({ host }) => host) : [],
  )

function summarizeService({ id, spec: { Name, Labels } }: Service) {
  return { serviceId: id, name: Name, prefixes: sitePrefixes(Labels), tls: parseTls(Labels).mode }
}

function servedSite(view: View, service: Service, nodes: readonly NodeAddress[]): ServedSite {
  const { Labels } = service.spec
  const allow = getAllowList(view, service)
  const users = siteUsers(view, service)
  const satisfied = listSatisfiedRules(view, service)
  return {
    ...summarizeService(service),
    prefixes: listPrefixes(view, service),
    balancing: awaitsVerdict(service) ? 'uneven' : readValidLabel(Labels, 'skep.lb'),
    ...(allow && { allow: withoutNodes(allow, nodes) }),
    ...(users !== undefined && { auth: typeof users === 'string' ? [] : users }),
    ...(satisfied.length > 0 && { accessRules: satisfied }),
  }
}

/** Returns a hash for each access rule of a site. It changes with the rule's value and with the site's routes. */
export function protectionsOf(view: View, service: Service): ReadonlyMap<AccessRule, string> {
  const values = { allow: getAllowList(view, service), auth: siteUsers(view, service) }
  const prefixes = parseRoutes(service.spec.Labels).map(({ host, path }) => host + path)
  const hashOf = (rule: AccessRule) =>
    createHash('sha256')
      .update(JSON.stringify([prefixes.sort(), values[rule]]))
      .digest('base64')
      .slice(0, 12)
  return new Map(
    accessRuleKinds.filter((rule) => values[rule] !== undefined).map((rule) => [rule, hashOf(rule)]),
  )
}

/** Returns the routes and certificates for the nodes with a proxy. */
export function collectSites(view: View, tryKey = noBoundary): Sites {
  const [sites, nodes] = [view.services.by('http', 'site'), nodeAddresses(view)]
  const pairs = sites.flatMap(
    (service) => tryKey(service.id, () => listSiteCertificates(view, service)) ?? [],
  )
  const accountKeyPem = getCluster(view)?.acmeKeyPem
  return {
    services: sites.map(
      (service) =>
        tryKey(service.id, () => servedSite(view, service, nodes)) ?? closedSite(summarizeService(service)),
    ),
    trusted: withoutNodes(trustedSubnets(view), nodes),
    protections: sites
      .flatMap((service) => tryKey(service.id, () => [...protectionsOf(view, service).values()]) ?? [])
      .slice(0, maxProtections),
    certificates: [...new Set(pairs)].map(({ chainPem, keyPem }) => ({ chainPem, keyPem })),
    thumbprint: accountKeyPem === undefined ? '' : thumbprintOf(accountKeyPem),
  }
}

/**
 * Returns a site's certificates and keys. Omits those of earlier releases unless they have another host name, because
 * a proxy could prefer them to the new ones.
 */
function listSiteCertificates(view: View, service: Service): readonly ChainAndKey[] {
  const hosts = new Set(sitePrefixes(service.spec.Labels).map(({ host }) => host))
  const hasOwnName = listPrefixes(view, service).some(({ host }) => !hosts.has(host))
  return (hasOwnName ? liveReleases(service) : [service]).flatMap(({ spec }) =>
    listSpecCertificates(view, spec),
  )
}

function listSpecCertificates(view: View, { Labels }: Service['spec']): readonly ChainAndKey[] {
  const tls = parseTls(Labels)
  if (tls.mode === 'auto')
    return sitePrefixes(Labels).flatMap(({ host }) => view.certificates.get(host)?.issued ?? [])
  const own = tls.mode === 'secret' && certificateInSecret(view, tls.secret)
  return typeof own === 'object' ? [own] : []
}
