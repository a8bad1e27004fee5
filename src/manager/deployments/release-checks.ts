// Runs the additional checks (`DeploymentCheck`) on the healthy services of one deployment, and rolls back a site (a
// service behind the HTTP proxy) whose new version responds only with errors.
import type { Service } from '../../model/objects.js'
import { isSite } from '../../model/services/sites.js'
import { getReleases } from '../../model/services/releases.js'
import type { Attempt, DeploymentCause } from '../../model/stacks/deployment.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { Tx, View } from '../../store/store.js'
import { listRelatedServices } from '../orchestrator/dependencies/related.js'
import { hasReached } from '../orchestrator/status/stage.js'
import { failUpdate, mayRollBack } from '../orchestrator/update/failure.js'
import { hasChanged, type Attempted } from '../policy/deployments.js'
import type { CheckFailure, DeploymentCheck } from './check.js'
import { judgeService, type ReleaseVerdict } from './service-verdict.js'
import { isWatched } from './stable.js'

/** The result of a deployment's checks. */
export interface Review {
  readonly failures: readonly CheckFailure[]
  /** Whether a check has yet to get the observation that it needs. */
  readonly isPending: boolean
  /** The new value of `Attempt.services`, in which only `checkedSinceMs` may differ. */
  readonly entries: Attempt['services']
}

/**
 * Runs the checks on the services that are ready for them. It reads only the store, so a new leader goes on.
 * @param verdict what the deployment's tasks say.
 * @param nowMs cluster time.
 */
export function reviewDeployment(
  view: View,
  deployment: Attempted,
  { state }: ReleaseVerdict,
  checks: readonly DeploymentCheck[],
  nowMs: number,
): Review {
  const failures: CheckFailure[] = []
  let isPending = false
  const entries = deployment.attempt.services.map(({ checkedSinceMs, ...entry }) => {
    // While the deployment runs, its checks begin when all services are healthy. A site may need any of them.
    const hasBegun = checkedSinceMs !== undefined || deployment.attempt.state !== 'running'
    if (state !== 'done' && !hasBegun) return entry
    const [service] = view.services.by('name', entry.name.toLowerCase())
    if (service === undefined || getStackName(service) !== deployment.stack) return entry
    if (state !== 'done' && !isReadyAlone(view, deployment, service, nowMs)) return entry

    const sinceMs = checkedSinceMs ?? nowMs
    const results = checks.flatMap(
      (check) => check({ view, deployment, service, checkedForMs: nowMs - sinceMs }) ?? [],
    )
    for (const result of results) {
      if (result === 'pending') isPending = true
      else failures.push(result)
    }
    return results.length === 0 && checkedSinceMs === undefined
      ? entry
      : { ...entry, checkedSinceMs: sinceMs }
  })
  return { failures, isPending, entries }
}

/**
 * Whether a new release can be checked although another service has failed. The image that crashed a worker may also
 * have broken a site. But a site is not to blame for errors while its database is down.
 */
function isReadyAlone(view: View, deployment: Attempted, service: Service, nowMs: number): boolean {
  if (!isWatched(view, deployment, service) || judgeService(view, service, nowMs).state !== 'done')
    return false
  const dependencies = listRelatedServices(view, [service], 'dependencies')
  return dependencies.every((dependency) => hasReached(view, dependency, 'serving', nowMs))
}

/** Lists the failures of sites whose new release responds only with errors, and that have a better one. */
export function listRegressions(
  view: View,
  deployment: Attempted,
  { failures }: Review,
): readonly DeploymentCause[] {
  return failures.flatMap(({ cause, isFinal }) => {
    const [service] = view.services.by('name', cause.serviceName.toLowerCase())
    if (!isFinal || cause.kind !== 'site' || service === undefined) return []
    const isNew =
      deployment.attempt.state === 'running'
        ? hasChanged(deployment, cause.serviceName)
        : isWatched(view, deployment, service)
    return isNew && hasBetterRelease(view, deployment, service) ? [cause] : []
  })
}

/** Fails the update of each site that `listRegressions` names, which normally rolls it back. */
export function undoRegressions(tx: Tx, causes: readonly DeploymentCause[]): void {
  for (const cause of causes) {
    const reason = `because ${cause.text}`
    for (const service of tx.services.by('name', cause.serviceName.toLowerCase()))
      failUpdate(tx, service, cause, { reason, rollbackReason: reason })
  }
}

/** Whether a rollback can be expected to end the site's errors. */
function hasBetterRelease(view: View, { attempt }: Attempted, service: Service): boolean {
  // For a new site, an error at `/` may be normal. The site stays, so that the user can acknowledge the problem.
  if (!isSite(getReleases(service).previous?.spec.Labels)) return false
  // The user is rolling back because of an outage. Undoing that would restore the release that caused it.
  const wasDownBefore = service.outage !== undefined && service.outage.sinceMs < attempt.startedAtMs
  if (attempt.isRollback && wasDownBefore) return false
  return mayRollBack(view, service)
}
