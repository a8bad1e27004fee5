import type { DeploymentCause } from '../../model/stacks/deployment.js'
import type { Deployment, Service } from '../../model/objects.js'

/** A deployment with some of its healthy services. */
export interface StableDeployment {
  readonly deployment: Deployment
  readonly services: readonly Service[]
  /** How long this leader has been asking the checks about them without success. */
  readonly checkedForMs: number
}

export interface CheckFailure {
  readonly cause: DeploymentCause
  /** True fails the deployment. Otherwise it keeps running, and the leader asks again. */
  readonly isFinal: boolean
}

/**
 * A feature's part in the verdict. A deployment is done when no check objects. After a failure, the leader keeps asking
 * to learn when the stack is repaired. A check must limit its own time.
 */
export type DeploymentCheck = (
  trial: StableDeployment,
  signal: AbortSignal,
) => Promise<CheckFailure | undefined>
