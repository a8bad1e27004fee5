// Waits until a new task of a site responds to HTTP requests. A site is a service with the label `skep.http`, to which
// Skep's HTTP proxies route requests. This replaces a missing health check. An open port is not enough, because many
// applications listen at once, and respond with 503 while they migrate their database.
import { existsSync } from 'node:fs'
import { get } from 'node:http'
import { connect } from 'node:tls'
import { withAnySignal } from '../../../env/any-signal.js'
import { backoffMs } from '../../../env/backoff.js'
import { withDeadline } from '../../../env/deadline.js'
import { sleep, type Env } from '../../../env/env.js'
import type { Route } from '../../../model/labels/http.js'
import type { PortFault } from '../../../model/objects.js'
import { isUnavailable, parseRoutes, parseTls } from '../../../model/services/sites.js'
import { isIpv6, isWildcard } from '../../dataplane/addresses.js'
import { isOnLoopback, listListeningSockets } from '../../dataplane/ports/listening-sockets.js'
import { connectInside } from '../../dataplane/ports/namespace-sockets.js'
import type { AssignedTask } from '../interface.js'

const pollBackoff = { firstMs: 50, maxMs: 1000 }
const responseTimeoutMs = 10_000
/**
 * Give up after this many consecutive requests fail with an error. The server may speak another protocol, which the
 * leader's own check of the site reports.
 */
const maxBrokenExchanges = 15

interface Site {
  readonly task: AssignedTask
  /** The path of its network namespace. */
  readonly sandbox: string
}

/**
 * Waits until each route of a task has returned an HTTP status that does not mean "unavailable".
 * @returns false if a route could not be probed, because it speaks another protocol or the container is gone.
 * @throws the signal's reason.
 */
export async function untilSiteResponds(
  env: Env,
  site: Site,
  signal: AbortSignal,
  onFault: (fault: PortFault) => void,
): Promise<boolean> {
  let haveAllResponded = true
  for (const route of parseRoutes(site.task.serviceAnnotations.labels))
    if (!(await untilRouteResponds(env, site, route, signal, onFault))) haveAllResponded = false
  return haveAllResponded
}

async function untilRouteResponds(
  env: Env,
  site: Site,
  route: Route,
  signal: AbortSignal,
  onFault: (fault: PortFault) => void,
): Promise<boolean> {
  if (route.scheme === 'h2c') return false
  let brokenInARow = 0
  for (let polls = 1; existsSync(site.sandbox) && brokenInARow < maxBrokenExchanges; polls++) {
    try {
      const status = await withDeadline(env, responseTimeoutMs, (deadline) =>
        withAnySignal([signal, deadline], (anySignal) => requestStatus(site, route, anySignal)),
      )
      if (status !== undefined && !isUnavailable(status)) return true
      brokenInARow = 0
      onFault(
        status === undefined
          ? { text: 'does not answer' }
          : { text: `answers with ${status}`, isUnavailable: true },
      )
    } catch (err) {
      brokenInARow++
      env.log.debug({ task: site.task.id, err }, 'cannot probe a site')
    }
    await sleep(env, backoffMs(pollBackoff, polls), signal)
  }
  return false
}

/**
 * Requests a route's root as the proxy would.
 * @returns undefined if the server has closed its port, or has not responded when the signal aborts.
 * @throws if the exchange fails in any other way.
 */
async function requestStatus(
  { task, sandbox }: Site,
  route: Route,
  signal: AbortSignal,
): Promise<number | undefined> {
  const server = listListeningSockets(sandbox, false).find(
    (socket) => socket.port === `tcp/${route.port}` && !isOnLoopback(socket),
  )
  if (server === undefined) return undefined
  const address = isWildcard(server.address) || isIpv6(server.address) ? '127.0.0.1' : server.address
  const host = route.host.replace('*', 'skep-probe')
  const socket = connectInside(sandbox, address, route.port)
  const stream =
    route.scheme === 'https' ? connect({ socket, servername: host, rejectUnauthorized: false }) : socket
  const scheme = parseTls(task.serviceAnnotations.labels).mode === 'off' ? 'http' : 'https'
  const headers = { Host: host, 'User-Agent': 'skep', 'X-Forwarded-Proto': scheme }
  return new Promise((resolve, reject) => {
    get({ path: route.path || '/', headers, signal, createConnection: () => stream }, (response) =>
      resolve(response.destroy().statusCode),
    ).on('error', (error) => (signal.aborted ? resolve(undefined) : reject(error)))
  })
}
