// The extension point through which other parts of Skep can fail a deployment although its tasks are healthy.
// `init-check.ts` is an example.
import type { DeploymentCause } from '../../model/stacks/deployment.js'
import type { Service } from '../../model/objects.js'
import type { View } from '../../store/schema.js'
import type { Attempted } from '../policy/deployments.js'

/** The input of a check: a deployment, and one of its services, whose tasks are healthy. */
export interface CheckedService {
  readonly view: View
  readonly deployment: Attempted
  readonly service: Service
  /** How long ago a check first objected to the service. */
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
 * stack is repaired.
 *
 * A check reads only the store. If it needs a new observation, it returns `pending`. The deployment's entry for the
 * service then gets `checkedSinceMs`, which the feature's control loop takes as a request.
 */
export type DeploymentCheck = (checked: CheckedService) => CheckFailure | 'pending' | undefined
