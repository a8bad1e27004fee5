import { certificateInSecret } from '../../../manager/policy/certificate-secret.js'
import { clusterOf } from '../../../model/cluster-of.js'
import type { Task } from '../../../model/objects.js'
import { routesOf, tlsOf, type ChainAndKey, type Sites } from '../../../model/sites.js'
import { servesAsDesired } from '../../../model/task-predicates.js'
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

export function siteRoutes(view: View): Sites['routes'] {
  return view.services
    .by('http', 'site')
    .flatMap(({ id: serviceId, spec: { Labels } }) =>
      routesOf(Labels).map(({ host, path }) => ({ host, path, serviceId, tls: tlsOf(Labels).mode })),
    )
}

/** Returns the routes and certificates for the nodes with a proxy. */
export function sitesOf(view: View): Sites {
  const pairs = view.services.by('http', 'site').flatMap(({ spec: { Labels } }): readonly ChainAndKey[] => {
    const tls = tlsOf(Labels)
    if (tls.mode === 'auto')
      return routesOf(Labels).flatMap(({ host }) => view.certificates.get(host)?.issued ?? [])
    const own = tls.mode === 'secret' && certificateInSecret(view, tls.secret)
    return typeof own === 'object' ? [own] : []
  })
  const accountKeyPem = clusterOf(view)?.acmeKeyPem
  return {
    routes: siteRoutes(view),
    certificates: [...new Set(pairs)].map(({ chainPem, keyPem }) => ({ chainPem, keyPem })),
    thumbprint: accountKeyPem === undefined ? '' : thumbprintOf(accountKeyPem),
  }
}
