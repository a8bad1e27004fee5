import type { DeploymentCause } from '../../model/stacks/deployment.js'
import type { Deployment, Service } from '../../model/objects.js'

/** A deployment with some of its healthy services. */
export interface StableDeployment {
  readonly deployment: Deployment
  readonly services: readonly Service[]
  /** For how long the checks of these services have been failing under this leader. */
  readonly checkedForMs: number
}

export interface CheckFailure {
  readonly cause: DeploymentCause
  /** True fails the deployment. Otherwise it keeps running, and the leader asks again. */
  readonly isFinal: boolean
}

/**
 * Lets a feature object to a deployment whose tasks are healthy, for example because a site responds only with errors.
 * A deployment is done when no check objects. After a failure, the leader keeps calling the checks to learn when the
 * stack is repaired. A check must set its own timeout.
 */
export type DeploymentCheck = (
  trial: StableDeployment,
  signal: AbortSignal,
) => Promise<CheckFailure | undefined>
