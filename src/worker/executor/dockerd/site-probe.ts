// A site without a health check is ready once it answers. Many listen at once, and answer with 503 while they migrate.
import { existsSync } from 'node:fs'
import { get } from 'node:http'
import { connect } from 'node:tls'
import { withAnySignal } from '../../../env/any-signal.js'
import { backoffMs } from '../../../env/backoff.js'
import { withDeadline } from '../../../env/deadline.js'
import { sleep, type Env } from '../../../env/env.js'
import type { Route } from '../../../model/labels/http.js'
import type { PortFault } from '../../../model/objects.js'
import { isUnavailable, routesOf, tlsOf } from '../../../model/sites.js'
import { isIpv6, isWildcard } from '../../dataplane/addresses.js'
import { isOnLoopback, listeningSockets } from '../../dataplane/ports/listening-sockets.js'
import { connectInside } from '../../dataplane/ports/namespace-sockets.js'
import type { AssignedTask } from '../interface.js'

const pollBackoff = { firstMs: 50, maxMs: 1000 }
const answerTimeoutMs = 10_000

interface Site {
  readonly task: AssignedTask
  /** The path of its network namespace. */
  readonly sandbox: string
}

/**
 * Waits until each route of a task has given an answer that does not mean "unavailable".
 * @returns false if a route could not be asked, for example because it speaks another protocol, or the container is gone.
 * @throws the signal's reason.
 */
export async function untilSiteAnswers(
  env: Env,
  site: Site,
  signal: AbortSignal,
  onFault: (fault: PortFault) => void,
): Promise<boolean> {
  let hasAnswered = true
  for (const route of routesOf(site.task.serviceAnnotations.labels)) {
    for (let polls = 1; ; polls++) {
      const answer = await withDeadline(env, answerTimeoutMs, (late) =>
        withAnySignal([signal, late], (ended) => requestStatus(site, route, ended)),
      ).catch((err: unknown) => {
        env.log.debug({ task: site.task.id, err }, 'cannot probe a site')
        return undefined
      })
      signal.throwIfAborted()
      if (answer === undefined) hasAnswered = false
      if (answer !== 'silent' && !isUnavailable(answer)) break
      onFault(
        answer === 'silent'
          ? { text: 'does not answer' }
          : { text: `answers with ${answer}`, isUnavailable: true },
      )
      await sleep(env, backoffMs(pollBackoff, polls), signal)
    }
  }
  return hasAnswered
}

/**
 * Requests a route's root as the proxy would. A server is `silent` if it has closed its port, or the signal aborts.
 * @throws if the exchange fails in any other way.
 */
async function requestStatus(
  { task, sandbox }: Site,
  route: Route,
  signal: AbortSignal,
): Promise<number | 'silent' | undefined> {
  if (route.scheme === 'h2c' || !existsSync(sandbox)) return undefined
  const server = listeningSockets(sandbox, false).find(
    (one) => one.port === `tcp/${route.port}` && !isOnLoopback(one),
  )
  if (server === undefined) return 'silent'
  const address = isWildcard(server.address) || isIpv6(server.address) ? '127.0.0.1' : server.address
  const host = route.host.replace('*', 'skep-probe')
  const socket = connectInside(sandbox, address, route.port)
  const stream =
    route.scheme === 'https' ? connect({ socket, servername: host, rejectUnauthorized: false }) : socket
  const scheme = tlsOf(task.serviceAnnotations.labels).mode === 'off' ? 'http' : 'https'
  const headers = { Host: host, 'User-Agent': 'skep', 'X-Forwarded-Proto': scheme }
  return new Promise((resolve, reject) => {
    get({ path: route.path || '/', headers, signal, createConnection: () => stream }, (response) =>
      resolve(response.destroy().statusCode),
    ).on('error', (error) => (signal.aborted ? resolve('silent') : reject(error)))
  })
}
