import { certificateInSecret } from '../../../manager/policy/certificate-secret.js'
import { usersInSecret } from '../../../manager/policy/password-secret.js'
import { clusterOf } from '../../../model/cluster-of.js'
import { subnets } from '../../../model/labels/http.js'
import { readValidLabel } from '../../../model/labels/index.js'
import type { Node, Service, Task } from '../../../model/objects.js'
import {
  authSecretOf,
  guardsOf,
  sitePlaces,
  tlsOf,
  type ChainAndKey,
  type Guard,
  type ServedSite,
  type Sites,
} from '../../../model/sites.js'
import { isDesired, servesAsDesired } from '../../../model/task-predicates.js'
import { awaitsVerdict } from '../../../model/update-state.js'
import type { View } from '../../../store/store.js'
import { thumbprintOf } from './acme.js'

export function proxyTasks(view: View): readonly Task[] {
  return view.services.by('http', 'proxy').flatMap(({ id }) => view.tasks.by('service', id))
}

export const hasServingProxy = (view: View): boolean => proxyTasks(view).some(servesAsDesired)

/** Lists the proxies that may serve an old file: their node has no session, or they have not loaded the newest one. */
export function laggingProxies(view: View): readonly Task[] {
  return proxyTasks(view)
    .filter(servesAsDesired)
    .filter(({ nodeId, status }) => status.portless || view.nodes.get(nodeId)?.status.state !== 'ready')
}

/** Lists the nodes that are ready, and on which a proxy serves. */
export function proxyNodes(view: View): readonly Node[] {
  const nodes = proxyTasks(view)
    .filter(servesAsDesired)
    .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? [])
  return [...new Set(nodes)].filter(({ status }) => status.state === 'ready')
}

/** Lists the names of a site whose certificates the leader orders. */
export const orderedHosts = ({ spec: { Labels } }: Service): readonly string[] =>
  tlsOf(Labels).mode === 'auto' ? sitePlaces(Labels).map(({ host }) => host) : []

/** Returns the labels that set a guard of a site. A guard begins with the spec that adds it, and ends with the last task that has it. */
function labelsWith(guard: Guard, view: View, { id, spec }: Service) {
  const ofTasks = view.tasks
    .by('service', id)
    .filter(isDesired)
    .map(({ serviceAnnotations }) => serviceAnnotations.labels)
  return [spec.Labels, ...ofTasks].find((labels) => guardsOf(labels).includes(guard))
}

/** Returns a site's users, or the reason why it has none. Undefined if it needs no password. */
export function siteUsers(view: View, service: Service): readonly string[] | string | undefined {
  const secret = authSecretOf(labelsWith('auth', view, service))
  return secret === undefined ? undefined : usersInSecret(view, secret)
}

function servedSite(view: View, service: Service): ServedSite {
  const { Name: name = '', Labels } = service.spec
  const allow = readValidLabel(labelsWith('allow', view, service), 'skep.http.allow')
  const users = siteUsers(view, service)
  return {
    serviceId: service.id,
    name,
    places: sitePlaces(Labels),
    tls: tlsOf(Labels).mode,
    balancing: awaitsVerdict(service) ? 'uneven' : readValidLabel(Labels, 'skep.lb'),
    ...(allow && { allow }),
    ...(users !== undefined && { auth: typeof users === 'string' ? [] : users }),
  }
}

const trustFlag = /^--entrypoints\.web(?:secure)?\.forwardedheaders\.trustedips=(.*)/i

function trustedSubnets(view: View): readonly string[] {
  const args = view.services
    .by('http', 'proxy')
    .flatMap(({ spec }) => spec.TaskTemplate?.ContainerSpec?.Args ?? [])
  const items = args.flatMap((arg) => trustFlag.exec(arg)?.[1]?.split(',') ?? [])
  return [...new Set(items.flatMap((item) => subnets.parse(item) ?? []))]
}

/** Returns the routes and certificates for the nodes with a proxy. */
export function sitesOf(view: View): Sites {
  const pairs = view.services.by('http', 'site').flatMap(({ spec: { Labels } }): readonly ChainAndKey[] => {
    const tls = tlsOf(Labels)
    if (tls.mode === 'auto')
      return sitePlaces(Labels).flatMap(({ host }) => view.certificates.get(host)?.issued ?? [])
    const own = tls.mode === 'secret' && certificateInSecret(view, tls.secret)
    return typeof own === 'object' ? [own] : []
  })
  const accountKeyPem = clusterOf(view)?.acmeKeyPem
  return {
    services: view.services.by('http', 'site').map((service) => servedSite(view, service)),
    trusted: trustedSubnets(view),
    hidden: [...new Set(view.nodes.unsorted().flatMap(({ dataPath }) => dataPath?.gateway ?? []))].sort(),
    certificates: [...new Set(pairs)].map(({ chainPem, keyPem }) => ({ chainPem, keyPem })),
    thumbprint: accountKeyPem === undefined ? '' : thumbprintOf(accountKeyPem),
  }
}
