import { createHash } from 'node:crypto'
import { groupBy } from '../../../env/group-by.js'
import type { DataPathEndpoint } from '../../../model/data-path.js'
import {
  challengePath,
  challengePort,
  isSamePlace,
  type ChainAndKey,
  type Sites,
} from '../../../model/sites.js'
import { targetsOf, type Peers } from '../../../worker/dataplane/plan/balancing.js'

/** The routes and certificates for a task with the label `skep.http.proxy`. */
export interface ProxyConfig {
  /** The content of Traefik's file. */
  readonly text: string
  /** A path that only this version of the file serves. */
  readonly markerPath: string
  /** See `Sites.thumbprint`. */
  readonly thumbprint: string
}

export interface ProxyInput {
  readonly sites: Sites
  /** The tasks in the proxy network. */
  readonly endpoints: readonly DataPathEndpoint[]
  readonly peers: Peers
  /** For unknown names. Without one, Traefik spends a second of each reload on a new RSA key. */
  readonly defaultCertificate: ChainAndKey
}

/** Traefik prefers the longer rule, which is the longer path. Skep's own routers come before all of those. */
const firstPriority = 1_000_000

const middlewares = {
  'skep-redirect': { redirectScheme: { scheme: 'https', permanent: true } },
  // Repeats only requests that were never sent, such as one to a task that has just crashed.
  'skep-retry': { retry: { attempts: 5 } },
  // Challenges reach skepd, so no client on the Internet may send many.
  'skep-limit': { rateLimit: { average: 20, burst: 100 } },
}

const serversTransports = {
  skep: {
    // Traefik's own transport has this many. Others get only 2 by default.
    maxIdleConnsPerHost: 200,
    // Many servers close an idle connection after a few seconds. A request that meets this closing would fail.
    forwardingTimeouts: { dialTimeout: '2s', idleConnTimeout: '1s' },
  },
}

/**
 * Returns the dynamic configuration for a Traefik with the entry points `web` and `websecure`. Pure.
 *
 * It lists tasks instead of a virtual IP, because a kept connection would stay with a task that stops. Each task has the
 * port of its own spec, so an update can change it.
 */
export function traefikConfig({ sites, endpoints, peers, defaultCertificate }: ProxyInput): ProxyConfig {
  const tasksOf = groupBy(endpoints, ({ serviceId }) => serviceId)
  const balance = (
    tasks: readonly DataPathEndpoint[],
    portOf: (task: DataPathEndpoint) => number | undefined,
  ) => {
    const targets = targetsOf(
      tasks.filter((task) => portOf(task) !== undefined),
      peers,
    )
    const servers = targets.map((task) => ({ url: `http://${task.addresses[0]}:${portOf(task)}` }))
    return { loadBalancer: { serversTransport: 'skep', servers } }
  }
  const routers: Record<string, object> = {}
  const services: Record<string, object> = {
    // The skepd of any proxy can answer, so challenges succeed while this node's is down.
    'skep-challenge': balance(endpoints, ({ isProxy }) => isProxy && challengePort),
  }
  for (const route of sites.routes) {
    const { host, path, serviceId, tls } = route
    // Without the hash, `a.b` and `a-b` would get the same name.
    const name = `${host.replaceAll('.', '-')}-${hashOf(host + path)}`
    // Before 3.7.9, Traefik passes the body of a CONNECT on as a request, whose response the next visitor gets.
    const ofHost = `Host(\`${host}\`) && !Method(\`CONNECT\`)`
    const rule = path === '' ? ofHost : `${ofHost} && (Path(\`${path}\`) || PathPrefix(\`${path}/\`))`
    services[name] = balance(
      tasksOf.get(serviceId) ?? [],
      ({ routes }) => routes?.find((own) => isSamePlace(own, route))?.port,
    )
    const router = { entryPoints: ['web'], rule, service: name, middlewares: ['skep-retry'] }
    routers[name] = tls === 'off' ? router : { ...router, entryPoints: ['websecure'], tls: {} }
    if (tls !== 'off') routers[`${name}-redirect`] = { ...router, middlewares: ['skep-redirect'] }
    if (tls === 'auto')
      routers[`challenge-${hashOf(host)}`] = {
        ...ownRouter(`${ofHost} && PathPrefix(\`${challengePath}\`)`, 'skep-challenge'),
        middlewares: ['skep-limit', 'skep-retry'],
      }
  }
  const tls = {
    stores: { default: { defaultCertificate: inline(defaultCertificate) } },
    ...(sites.certificates.length > 0 && { certificates: sites.certificates.map(inline) }),
  }
  const config = { http: { routers, services, middlewares, serversTransports }, tls }
  const markerPath = `/skep-${hashOf(JSON.stringify(config))}`
  routers['skep-marker'] = ownRouter(`ClientIP(\`127.0.0.1\`) && Path(\`${markerPath}\`)`, 'noop@internal')
  return { text: JSON.stringify(config, undefined, 1), markerPath, thumbprint: sites.thumbprint }
}

const ownRouter = (rule: string, service: string) => ({
  entryPoints: ['web'],
  rule,
  service,
  priority: firstPriority,
})
const inline = ({ chainPem, keyPem }: ChainAndKey) => ({ certFile: chainPem, keyFile: keyPem })
const hashOf = (text: string) => createHash('sha256').update(text).digest('hex').slice(0, 24)
