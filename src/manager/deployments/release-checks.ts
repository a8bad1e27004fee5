// Runs the features' checks on the services of one deployment.
import { mapLimit } from '../../env/map-limit.js'
import type { Service } from '../../model/objects.js'
import { isSite } from '../../model/services/sites.js'
import type { Tx, View } from '../../store/store.js'
import { relatedServices } from '../orchestrator/dependencies/related.js'
import { hasReached } from '../orchestrator/status/stage.js'
import { failUpdate, mayRollBack } from '../orchestrator/update/failure.js'
import { deployedServices, hasChanged, type Attempted } from '../policy/deployments.js'
import type { CheckFailure, DeploymentCheck } from './check.js'
import { judgeService } from './service-verdict.js'

/** A node takes only a few probes at once. */
const servicesAtOnce = 2

interface ServiceFailure extends CheckFailure {
  /** Whether the deployment has changed the service, and this is the first result for its release. */
  readonly isNew: boolean
}

/** Remembers which releases have their result. That stays in memory, so a new leader undoes none after a failure. */
export class ReleaseChecks {
  readonly #begun: Attempted
  readonly #checks: readonly DeploymentCheck[]
  /** The names of the changed services without a result. */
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

  /** Lists the services without a result that can be checked now. A site is not to blame while its database is down. */
  listUntried(view: View, nowMs: number): readonly Service[] {
    const serves = (service: Service) => hasReached(view, service, 'serving', nowMs)
    return deployedServices(view, this.#begun).filter(
      (service) =>
        this.#untried.has(service.spec.Name) &&
        judgeService(view, service, nowMs).state === 'done' &&
        relatedServices(view, [service], 'dependencies').every(serves),
    )
  }

  wasAskedWithin(periodMs: number, nowMs: number): boolean {
    return nowMs - this.#lastMs < periodMs
  }

  /** @returns at most one failure for each service. */
  async ask(
    deployment: Attempted,
    services: readonly Service[],
    nowMs: number,
    signal: AbortSignal,
  ): Promise<readonly ServiceFailure[]> {
    this.#lastMs = nowMs
    const askAbout = async (service: Service): Promise<readonly ServiceFailure[]> => {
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
      const failure =
        results.find((result) => result?.isFinal) ?? results.find((result) => result !== undefined)
      if (failure === undefined) this.#firstMs.delete(Name)
      if (deployment.attempt.state !== 'running' && failure?.isFinal !== false) this.#untried.delete(Name)
      return failure === undefined ? [] : [{ ...failure, isNew }]
    }
    return (await Promise.all(mapLimit(services, servicesAtOnce, askAbout))).flat()
  }
}

/** Fails the new release of each site that answers only with errors. @returns whether there was any. */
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

function hasBetterRelease(view: View, { attempt }: Attempted, service: Service): boolean {
  // A new site may always answer its root with an error. It must stay, so that a person can acknowledge that.
  if (!isSite(service.previousSpec?.Labels)) return false
  // A user who rolls back during an outage must not get the release that had it.
  if (attempt.isRollback && (service.outage?.sinceMs ?? Infinity) < attempt.startedAtMs) return false
  return mayRollBack(view, service)
}
