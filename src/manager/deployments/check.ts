// The extension point through which other parts of Skep can fail a deployment although its tasks are healthy.
// `init-check.ts` is an example.
import type { DeploymentCause } from '../../model/stacks/deployment.js'
import type { Deployment, Service } from '../../model/objects.js'

/** The input of a check: a deployment, and the services to check. The tasks of these services are healthy. */
export interface StableDeployment {
  readonly deployment: Deployment
  readonly services: readonly Service[]
  /** For how long the checks of these services have been failing under this leader. */
  readonly checkedForMs: number
}

export interface CheckFailure {
  readonly cause: DeploymentCause
  /** If true, the deployment fails. Otherwise it keeps running, and the leader repeats the check. */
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
