import type { DeploymentCheck, CheckFailure } from '../../../manager/deployments/check.js'
import type { ManagerContext } from '../../../manager/part.js'
import { hasChanged } from '../../../manager/policy/deployments.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import type { Deployment, Service } from '../../../model/objects.js'
import {
  isSite,
  isUnavailable,
  parseRoutes,
  formatSiteUrl,
  type SiteOutage,
} from '../../../model/services/sites.js'
import { explainsError, newOutage, outageId, warmUpMs } from './outage.js'
import { isError, mustWork, probe, recordResponses, works, type ProbeResponse } from './probe.js'
import { listSiteStates } from './problems.js'

/** How long a site may respond only with errors before its release has failed. Its visitors get those errors too. */
const errorsMs = 15_000

/**
 * Returns the check that a deployment runs on its sites (services with the label `skep.http`). It probes each route
 * through the proxies, and fails while a route does not reach its tasks, or responds with 5xx.
 * A failure with `isFinal` fails the deployment, and any other makes it wait. A site that only says that it is
 * unavailable is never final. Unchanged sites are probed too, because a change to their database can break them.
 */
export function createSiteCheck({
  env,
  store,
  getCallee,
}: Pick<ManagerContext, 'env' | 'store' | 'getCallee'>): DeploymentCheck {
  const { view } = store
  const isAccepted = (service: Service) =>
    getCluster(view)?.acknowledgements?.some(({ id }) => id === outageId(service)) === true

  /** Skips routes without tasks or without a proxy, because the status already reports those. */
  async function probeRoutes(service: Service, signal: AbortSignal): Promise<readonly ProbeResponse[]> {
    const { Labels } = service.spec
    const served = listSiteStates({ view, unixMs: env.nowMs() }, service)
      .filter(({ tasks, failure }) => tasks > 0 && failure?.cause !== 'no-proxy')
      .map(({ url }) => url)
    const responses = []
    for (const route of parseRoutes(Labels).filter((route) =>
      served.includes(formatSiteUrl(route, Labels)),
    )) {
      responses.push(await probe(view, getCallee, service, route))
      signal.throwIfAborted()
    }
    return responses
  }

  return async ({ deployment, services, checkedForMs }, signal) => {
    async function check(service: Service): Promise<CheckFailure | undefined> {
      const { outage, spec } = service
      const failure = (text: string, isFinal: boolean): CheckFailure => ({
        cause: { kind: 'site', serviceName: spec.Name, text },
        isFinal,
      })
      const isExcused = isAccepted(service) || isUnrelated(service, deployment)
      // Once the deployment's attempt has ended, the outage loop probes a site with an outage.
      if (outage !== undefined && deployment.attempt?.state !== 'running')
        return isExcused ? undefined : failure('its site still fails', true)
      const responses = await probeRoutes(service, signal)
      const seemsToWork = responses.some(works) || declaresHealthCheck(service)
      const bad = responses.filter(
        (response) =>
          response.fault !== undefined ||
          (isError(response) && (!seemsToWork || mustWork(service, response.url))),
      )
      const first = bad.find(
        (response) => !(isError(response) && explainsError(outage, response) && isExcused),
      )
      const hasWorked = first !== undefined && service.workingUrls?.includes(first.url) === true
      const hasErrors = first !== undefined && first.fault === undefined && !isUnavailable(first.status)
      const isFinal = hasErrors && checkedForMs >= errorsMs
      // A maintenance page (503) fails no deployment. But it becomes an outage, which a user can acknowledge.
      const isOutage = isFinal || (first?.status === 503 && checkedForMs >= warmUpMs)
      const blamed = (nowMs: number): SiteOutage => ({
        ...(outage && explainsError(outage, first) ? outage : newOutage(nowMs, first)),
        hasFailedDeployment: true,
      })
      const kept = bad.length > 0 ? outage : undefined
      await store.update((tx) =>
        recordResponses(tx, service, responses, isOutage ? blamed(tx.clusterMs) : kept),
      )
      if (first === undefined) return undefined
      const hint = isFinal && !hasWorked ? '. If that is normal, acknowledge the problem' : ''
      return failure(
        first.fault
          ? `${first.url} does not reach it: ${first.fault}`
          : `${first.url} answers with ${first.status}${hint}`,
        isFinal,
      )
    }
    for (const service of services.filter(({ spec }) => isSite(spec.Labels))) {
      const failure = await check(service)
      if (failure !== undefined) return failure
    }
    return undefined
  }
}

const declaresHealthCheck = ({ spec }: Service) =>
  (spec.TaskTemplate?.ContainerSpec?.Healthcheck?.Test?.[0] ?? 'NONE') !== 'NONE'

/** Whether a site's outage began before this deployment, and the deployment does not change the site. */
function isUnrelated(service: Service, deployment: Deployment): boolean {
  const [{ outage }, { attempt }] = [service, deployment]
  if (outage === undefined || attempt === undefined) return false
  return (
    !hasChanged(deployment, service.spec.Name) &&
    outage.sinceMs < attempt.startedAtMs &&
    !outage.hasFailedDeployment
  )
}
