import { inTurns } from '../../env/in-turns.js'
import { call, type Api } from '../api/call.js'
import type { Output } from '../output.js'
import type { ListedSite } from '../status/site-table.js'
import { readTimeoutMs, type DeployTimeout } from './timeout.js'

/** How long a deployment waits for a site or a proxy that runs, but does not serve. It may only be slow. */
export const slowStartMs = 60_000
/** A proxy needs a moment to learn of new tasks, which is not worth a line. */
const quietMs = 3000
const sitesAtOnce = 2

/**
 * Has the swarm send a request to each site through its proxies, and prints the URLs of those that answer. It skips
 * sites without tasks, and those whose fault the status already names.
 * @returns false if a site has not answered.
 * @throws {OutOfTime} if the swarm is still unreachable at the timeout.
 */
export async function trySites(
  api: Api,
  sites: readonly ListedSite[],
  timeout: DeployTimeout,
  output: Output,
): Promise<boolean> {
  const startMs = timeout.nowMs
  const trySite = async (site: ListedSite): Promise<boolean> => {
    const { serviceName: id, url } = site
    const probe = () =>
      call(api, 'GET /skep/v1/services/{id}/probe', {
        id,
        query: { url },
        signal: AbortSignal.timeout(2 * readTimeoutMs),
      })
    for (let isQuiet = true; ; await timeout.pause()) {
      const { reached, reason } = await timeout.ask(probe)
      if (reached) return true
      const text = `! ${url} does not reach ${id}: ${reason}`
      if (timeout.isOver || timeout.nowMs - startMs >= slowStartMs) {
        console.error(text)
        return false
      }
      if (isQuiet && timeout.nowMs - startMs >= quietMs) {
        console.error(`${text}; waiting`)
        isQuiet = false
      }
    }
  }
  const tried = sites.filter(({ tasks, cause }) => tasks > 0 && cause !== 'no-proxy' && cause !== 'port')
  const results = await Promise.all(inTurns(tried, sitesAtOnce, trySite))
  for (const [at, { serviceName, url, certificate }] of tried.entries())
    if (results[at] && ['valid', 'off'].includes(certificate)) output.write(`${serviceName} is at ${url}\n`)
  return !results.includes(false)
}
