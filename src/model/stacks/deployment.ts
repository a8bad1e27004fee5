// The progress and the result of a deployment, which is one run of `skep deploy` for a stack. The leader follows each
// deployment until it reaches a verdict: the deployment has either converged or failed.

/**
 * A deployment is `superseded` if another one, or a change of one of its services, came before its verdict. It is
 * `untracked` if the services were changed one by one, so that it has no `Attempt`.
 */
export const deploymentStatuses = ['running', 'converged', 'failed', 'superseded', 'untracked'] as const

/** How an entry of a stack's history came about. An `update` is a change of single services, as by Docker's CLI. */
export const deploymentKinds = ['deployment', 'update', 'rollback', 'automatic-rollback'] as const
export type DeploymentKind = (typeof deploymentKinds)[number]

/** How services are doing now. Unlike a deployment's status, this reflects certificates and open problems. */
export const outcomes = ['running', 'converged', 'troubled', 'failed'] as const

/**
 * How far a release has come in all replicas: their containers have `started`, they are `serving`, or they have been
 * `watched` for the monitor period.
 */
export const stages = ['started', 'serving', 'watched'] as const
export type Stage = (typeof stages)[number]

/** How far one replica has come, from worst to best. */
export const replicaStages = ['failed', 'pending', ...stages] as const
export type ReplicaStage = (typeof replicaStages)[number]

/** Converts a deployment's stored state to an outcome, ignoring certificates and open problems. */
export function toOutcome(state: Attempt['state']): (typeof outcomes)[number] {
  return ({ running: 'running', done: 'converged', failed: 'failed', superseded: 'failed' } as const)[state]
}

/** Why a deployment is not done. `routes/schema/deployments.ts` describes each kind. */
export const causeKinds = [
  'crashed',
  'job-failed',
  'exiting',
  'start-failed',
  'image-missing',
  'image-denied',
  'unhealthy',
  'out-of-memory',
  'stalled',
  'canary',
  'half-initialized',
  'memory',
  'site',
  'changed',
  'removed',
  'stopped',
] as const

export interface DeploymentCause {
  readonly kind: (typeof causeKinds)[number]
  readonly serviceName: string
  /** The message for users, shown as `SERVICE: text`. */
  readonly text: string
  /** The task that shows the fault, and its node. */
  readonly taskId?: string
  readonly nodeId?: string
  readonly hostname?: string
  /** Absent if the task's process has not started, or has not ended. */
  readonly exitCode?: number
  /** The end of the task's log, or why it could not be read. `withLastLines` adds one of them. */
  readonly lastLines?: readonly string[]
  readonly logError?: string
}

/** An object that a deployment removes once it is done. */
export interface Pruned {
  readonly kind: 'service' | 'network'
  readonly id: string
  readonly name: string
  /** Why the object could not be removed. */
  readonly obstacle?: string
}

/**
 * One run of a deployment. An entry in a stack's history (`Deployment`) has several if the same specs were deployed
 * again. The API calls each attempt a deployment.
 */
export interface Attempt {
  /** The ID of the entry, a dot, and a random part, because the numbers start again after a stack is removed. */
  readonly id: string
  readonly author?: string
  readonly message?: string
  /** Every state except `running` is final. */
  readonly state: 'running' | 'done' | 'failed' | 'superseded'
  readonly startedAtUnixMs: number
  /** The time from `startedAtMs` to the verdict. */
  readonly durationMs?: number
  /** Why the deployment has failed. While it is running: why a check has not passed yet. */
  readonly cause?: DeploymentCause
  /** Cluster time. */
  readonly startedAtMs: number
  /** The services that the user has listed. */
  readonly services: readonly {
    readonly name: string
    /** True if this deployment gives the service a new spec. */
    readonly isChanged: boolean
    /** How well that spec has worked while the deployment was still open. See `deployments/stable.ts`. */
    readonly proof?: 'healthy' | 'stable'
    /** Since when the service has been healthy, if a check has objected to it or asked for a probe. Cluster time. */
    readonly checkedSinceMs?: number
  }[]
  readonly pruned: readonly Pruned[]
  /** The names of the services that were removed first, because new ones needed their ports, routes or data. */
  readonly displaced?: readonly string[]
  /**
   * The names of the services that were stopped or scaled to zero before this deployment. If a new release fails, they
   * stop again and leave this list.
   */
  readonly resumed?: readonly string[]
  /**
   * The number of the last deployment that had worked when this attempt began. It is this entry's number if the specs
   * are the same.
   */
  readonly lastGood?: number
  /** Set if it returns the stack to an earlier deployment. */
  readonly isRollback?: true
  /**
   * Set if a user with the role `deploy` has begun the deployment. The writes that follow from it must then pass
   * `findObstacleToDeployer`.
   */
  readonly byDeployer?: true
  /** Set if its failure keeps the waiting services from starting, even once their dependencies are met. */
  readonly isHalted?: true
  /** Set once the stack works again after a failure, by whatever means. */
  readonly isRepaired?: true
}
