// Runs the additional checks (`DeploymentCheck`) on the healthy services of one deployment, and rolls back a site (a
// service behind the HTTP proxy) whose new version responds only with errors.
import { mapLimit } from '../../env/map-limit.js'
import type { Service } from '../../model/objects.js'
import { isSite } from '../../model/services/sites.js'
import { getReleases } from '../../model/services/releases.js'
import type { Tx, View } from '../../store/store.js'
import { listRelatedServices } from '../orchestrator/dependencies/related.js'
import { hasReached } from '../orchestrator/status/stage.js'
import { failUpdate, mayRollBack } from '../orchestrator/update/failure.js'
import { listDeployedServices, hasChanged, type Attempted } from '../policy/deployments.js'
import type { CheckFailure, DeploymentCheck } from './check.js'
import { judgeService } from './service-verdict.js'

/** How many services are checked at the same time. A node accepts only a few concurrent probes. */
const servicesAtOnce = 2

interface ServiceFailure extends CheckFailure {
  /** Whether the deployment has changed the service, and this is the first result for its release. */
  readonly isNew: boolean
}

/**
 * Runs the checks for one deployment, and remembers which of the changed services have been checked. That is kept only
 * in memory. So if the leader changes after the deployment has failed, the new leader rolls back no further services.
 */
export class ReleaseChecks {
  /** The deployment as it was when this leader first saw it. */
  readonly #begun: Attempted
  readonly #checks: readonly DeploymentCheck[]
  /** The names of the services that the deployment has changed, and whose checks have no final result yet. */
  readonly #untried = new Set<string>()
  /** When each service was first checked, by its name. All times are cluster time. */
  readonly #firstMs = new Map<string, number>()
  #lastMs = -Infinity

  constructor(deployment: Attempted, checks: readonly DeploymentCheck[]) {
    this.#begun = deployment
    this.#checks = checks
    if (deployment.attempt.state !== 'running') return
    for (const { name } of deployment.attempt.services)
      if (hasChanged(deployment, name)) this.#untried.add(name)
  }

  /**
   * Lists the healthy services that have no result yet. Skips a service while one of its dependencies does not serve,
   * because a site is not to blame for errors while its database is down.
   */
  listUntried(view: View, nowMs: number): readonly Service[] {
    const serves = (service: Service) => hasReached(view, service, 'serving', nowMs)
    return listDeployedServices(view, this.#begun).filter(
      (service) =>
        this.#untried.has(service.spec.Name) &&
        judgeService(view, service, nowMs).state === 'done' &&
        listRelatedServices(view, [service], 'dependencies').every(serves),
    )
  }

  wasAskedWithin(periodMs: number, nowMs: number): boolean {
    return nowMs - this.#lastMs < periodMs
  }

  /** Runs the checks on these services. Returns at most one failure for each. */
  async ask(
    deployment: Attempted,
    services: readonly Service[],
    nowMs: number,
    signal: AbortSignal,
  ): Promise<readonly ServiceFailure[]> {
    this.#lastMs = nowMs
    const results = await Promise.all(
      mapLimit(services, servicesAtOnce, (service) => this.#checkService(deployment, service, nowMs, signal)),
    )
    return results.filter((failure) => failure !== undefined)
  }

  /** Runs all checks on one service. Returns its worst failure, if any. */
  async #checkService(
    deployment: Attempted,
    service: Service,
    nowMs: number,
    signal: AbortSignal,
  ): Promise<ServiceFailure | undefined> {
    const { Name } = service.spec
    const isNew = this.#untried.has(Name)
    const firstMs = this.#firstMs.get(Name) ?? nowMs
    this.#firstMs.set(Name, firstMs)
    const trial = {
      deployment: isNew ? this.#begun : deployment,
      services: [service],
      checkedForMs: nowMs - firstMs,
    }
    const results = await Promise.all(this.#checks.map((check) => check(trial, signal)))
    signal.throwIfAborted()

    const failures = results.filter((result) => result !== undefined)
    const failure = failures.find(({ isFinal }) => isFinal) ?? failures[0]
    const hasResult = failure === undefined || failure.isFinal
    if (hasResult && deployment.attempt.state !== 'running') this.#untried.delete(Name)
    if (failure !== undefined) return { ...failure, isNew }
    this.#firstMs.delete(Name)
    return undefined
  }
}

/**
 * Fails the update of each site whose new release responds only with errors, which normally rolls it back.
 * @returns whether there was such a site.
 */
export function undoRegressions(tx: Tx, deployment: Attempted, failures: readonly ServiceFailure[]): boolean {
  let hasUndone = false
  for (const { cause, isFinal, isNew } of failures) {
    const [service] = tx.services.by('name', cause.serviceName.toLowerCase())
    if (!isNew || !isFinal || cause.kind !== 'site' || service === undefined) continue
    if (!hasBetterRelease(tx, deployment, service)) continue
    const reason = `because ${cause.text}`
    failUpdate(tx, service, cause, { reason, rollbackReason: reason })
    hasUndone = true
  }
  return hasUndone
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
