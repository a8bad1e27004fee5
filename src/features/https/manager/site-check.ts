// Decides what the probes of a site (a service with the label `skep.http`) mean for a deployment. `outage-loop.ts` sends
// them. Unchanged sites are probed too, because a change to their database can break them. Does no I/O.
import type { CheckFailure, DeploymentCheck } from '../../../manager/deployments/check.js'
import { isWatched } from '../../../manager/deployments/stable.js'
import { hasChanged, type Attempted } from '../../../manager/policy/deployments.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import type { Service } from '../../../model/objects.js'
import { isSite, isUnavailable, type SiteOutage, type ProbeRecord } from '../../../model/services/sites.js'
import type { View } from '../../../store/schema.js'
import { explainsError, newOutage, outageId, warmUpMs } from './outage.js'
import { isError, mustWork, works, type ProbeResponse } from './probe.js'

/** How long a site may respond only with errors before its release has failed. Its visitors get those errors too. */
const errorsMs = 15_000

/**
 * Objects while a route of a site does not reach its tasks, or responds with 5xx. A site that only says that it is
 * unavailable makes the deployment wait, and never fails it.
 */
export const checkSite: DeploymentCheck = ({ view, deployment, service }) => {
  const { spec, probe, specVersion } = service
  if (!isSite(spec.Labels)) return undefined
  const failure = (text: string, isFinal: boolean): CheckFailure => ({
    cause: { kind: 'site', serviceName: spec.Name, text },
    isFinal,
  })
  if (isLeftToOutage(view, deployment, service))
    return isExcused(view, deployment, service) ? undefined : failure('its site still fails', true)

  const requestMs = findProbeRequest(view, deployment, service)
  if (probe === undefined || probe.requestMs !== requestMs || probe.specVersion !== specVersion)
    return 'pending'
  const bad = findUnexcused(view, deployment, service, probe.responses)
  if (bad === undefined) return undefined
  if (bad.fault !== undefined) return failure(`${bad.url} does not reach it: ${bad.fault}`, false)
  const isFinal = probe.isLasting === true && !isUnavailable(bad.status)
  const hint =
    isFinal && !service.workingUrls?.includes(bad.url) ? '. If that is normal, acknowledge the problem' : ''
  return failure(`${bad.url} answers with ${bad.status}${hint}`, isFinal)
}

/** Returns since when the deployment wants probes of the site, in cluster time. Undefined if it wants none. */
export function findProbeRequest(view: View, deployment: Attempted, service: Service): number | undefined {
  if (isLeftToOutage(view, deployment, service)) return undefined
  return deployment.attempt.services.find(({ name }) => name === service.spec.Name)?.checkedSinceMs
}

/** Whether the deployment has ended, so that the site works again once its outage is over. */
function isLeftToOutage(view: View, deployment: Attempted, service: Service): boolean {
  return service.outage !== undefined && !awaitsResult(view, deployment, service)
}

/** Whether the site can still fail the deployment, or be rolled back by it. */
export function awaitsResult(view: View, deployment: Attempted, service: Service): boolean {
  return deployment.attempt.state === 'running' || isWatched(view, deployment, service)
}

interface Observation {
  readonly requestMs: number
  readonly responses: readonly ProbeResponse[]
  /** Cluster time. */
  readonly nowMs: number
}

/** Returns what to store after a probe for a deployment. */
export function judgeProbe(
  view: View,
  deployment: Attempted,
  service: Service,
  { requestMs, responses, nowMs }: Observation,
): { readonly probe: ProbeRecord; readonly outage: SiteOutage | undefined } {
  const { specVersion, outage, probe: last } = service
  const probe = { requestMs, specVersion, responses }
  const bad = findUnexcused(view, deployment, service, responses)
  if (bad === undefined) return { probe, outage: listBad(service, responses).length > 0 ? outage : undefined }

  const isSameRequest = last?.requestMs === requestMs && last.specVersion === specVersion
  const failingSinceMs = (isSameRequest ? last.failingSinceMs : undefined) ?? nowMs
  const isLasting = nowMs - failingSinceMs >= errorsMs
  const failing = { ...probe, failingSinceMs, ...(isLasting && { isLasting }) }
  const hasErrors = bad.fault === undefined && !isUnavailable(bad.status)
  // A maintenance page (503) fails no deployment. But it becomes an outage, which a user can acknowledge.
  const isOutage = (hasErrors && isLasting) || (bad.status === 503 && nowMs - failingSinceMs >= warmUpMs)
  if (!isOutage) return { probe: failing, outage }
  const known = outage !== undefined && explainsError(outage, bad) ? outage : newOutage(nowMs, bad)
  return { probe: failing, outage: { ...known, hasFailedDeployment: true } }
}

/** Lists the responses that show a fault. Some healthy applications always respond to one of their routes with 5xx. */
function listBad(service: Service, responses: readonly ProbeResponse[]): readonly ProbeResponse[] {
  const seemsToWork = responses.some(works) || declaresHealthCheck(service)
  return responses.filter(
    (response) =>
      response.fault !== undefined ||
      (isError(response) && (!seemsToWork || mustWork(service, response.url))),
  )
}

/** Returns the first bad response that the deployment must answer for. */
function findUnexcused(
  view: View,
  deployment: Attempted,
  service: Service,
  responses: readonly ProbeResponse[],
): ProbeResponse | undefined {
  const isKnown = (response: ProbeResponse) => isError(response) && explainsError(service.outage, response)
  const bad = listBad(service, responses)
  return isExcused(view, deployment, service) ? bad.find((response) => !isKnown(response)) : bad[0]
}

const declaresHealthCheck = ({ spec }: Service) =>
  (spec.TaskTemplate?.ContainerSpec?.Healthcheck?.Test?.[0] ?? 'NONE') !== 'NONE'

/** Whether a user has acknowledged the site's outage, or it began before a deployment that does not change the site. */
function isExcused(view: View, deployment: Attempted, service: Service): boolean {
  const { outage, spec } = service
  if (outage === undefined) return false
  if (getCluster(view)?.acknowledgements?.some(({ id }) => id === outageId(service))) return true
  const isOlder = outage.sinceMs < deployment.attempt.startedAtMs && !outage.hasFailedDeployment
  return isOlder && !hasChanged(deployment, spec.Name)
}
