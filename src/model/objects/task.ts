import type { PublishOptions } from '../networks/data-path.js'
import type { Driver, GenericResource, TaskSpec } from '../spec/index.js'
import type { TaskState } from '../tasks/task-state.js'
import type { ExpectedData } from './local-volume.js'
import type { Meta } from './meta.js'
import type { Endpoint } from './service.js'
import type { AnonymousVolume, TaskStatus } from './task-status.js'
import type { Originals } from '../stacks/original-files.js'

/**
 * One container that a service needs. Most of the fields that Skep adds to swarmkit's task are grouped by the component
 * that writes them, such as `rollout` for the orchestrator and `assignment` for the scheduler.
 */
export interface Task extends Meta {
  readonly spec: TaskSpec
  readonly specVersion?: number
  /** Absent if the task represents a standalone container that is attached to a network. */
  readonly serviceId?: string
  /** Starts at 1 for replicated services, and at 0 for replicated jobs. Always 0 in the global modes. */
  readonly slot: number
  readonly nodeId?: string
  /** The service's name and labels at the time when the task was created. Only `skep.container-name` follows updates. */
  readonly serviceAnnotations: { readonly name: string; readonly labels: Readonly<Record<string, string>> }
  readonly status: TaskStatus
  readonly desiredState: TaskState
  /** With the desired state READY: when the restart delay ends, or the predecessor was told to stop (cluster time). */
  readonly notBeforeMs?: number
  readonly networks: readonly TaskNetwork[]
  readonly endpoint?: Endpoint
  /**
   * Overrides the labels `skep.ingress` and `skep.publish-addr` in `serviceAnnotations`, if an update has changed them
   * without replacing the task.
   */
  readonly publishOptions?: PublishOptions
  readonly logDriver?: Driver
  readonly jobIteration?: number
  readonly registryAuth?: string
  /** `createdAtMs` in cluster time. Absent for standalone containers, and for tasks that Docker created. */
  readonly clusterMs?: number
  readonly origin?: TaskOrigin
  /** Set on tasks that `skep migrate` imported from a Docker swarm, if they were assigned to a node. */
  readonly migrated?: FormerContainer
  /** Set if the task replaces one that ended. */
  readonly restart?: TaskRestart
  /**
   * Whether the task has proved healthy or has failed. Absent until that is decided, and final afterwards.
   * `orchestrator/update/verdict.ts` has the rule.
   */
  readonly verdict?: TaskVerdict
  readonly rollout?: TaskRollout
  readonly assignment?: TaskAssignment
  readonly data?: TaskData
  readonly requested?: RequestedActions
  /** In an active-passive service, a task without the role `active` gets no connections. A feature writes it. */
  readonly replicaRole?: ReplicaRole
  /** Set if an update may stop this active task although no other task is in sync. A feature writes it. */
  readonly skipsHandover?: true
  /** The anonymous volumes of the task that its replica no longer mounts, and that may have data. */
  readonly keptVolumes?: readonly KeptVolume[]
  /** The end of the task's log, if it was the first to fail in a crash loop. `skep status` shows it. */
  readonly lastLines?: readonly string[]
}

/**
 * - `active`: gets the service's connections.
 * - `in-sync`: is passive, and could take over now.
 * - `deposed`: was active, and may not know yet that it no longer is. Nodes reset the connections to it.
 */
export type ReplicaRole = 'active' | 'in-sync' | 'deposed'

export type TaskVerdict = 'healthy' | 'failed'

/**
 * The members of `Task` whose fields are written one by one. `Tx.update` merges a change into such a group, and removes
 * a group that becomes empty.
 */
export const taskGroups = ['rollout', 'assignment', 'data', 'requested'] as const

/** The orchestrator writes these fields when it creates the task. They never change. */
export interface TaskOrigin {
  /** Set if the task's service comes from `skep deploy`, so that the task gets the defaults of `compose-service.ts`. */
  readonly fromCompose?: true
  /**
   * How long its node must see the task ready before it reports `isHealthy`. That report costs a write, so only the
   * tasks of deployed services and of updates have this.
   */
  readonly monitorMs?: number
  /** The swarm's `skep.logs.limit`, if set. 0 means no limit. */
  readonly logLimitBytes?: number
  /** The files that the task mounts instead of their copies, if it runs on their node. */
  readonly originals?: Originals
}

/** How the task takes over its slot in an update or a move. The orchestrator writes it. */
export interface TaskRollout {
  /**
   * Absent if this is the slot's current task, or was until it ended. A `candidate` may replace the current task. Once
   * it has, the tasks that it replaced are `displaced`.
   */
  readonly role?: 'candidate' | 'displaced'
  /** The `specVersion` of the release that gets the slot back if this task's process never starts. */
  readonly returnsTo?: number
  /** Set with `returnsTo` once the desired state has been RUNNING. */
  readonly wasToldToRun?: true
  /** Set if a rollback created the candidate. It keeps the rollback's `Order`, even if the rollback completes first. */
  readonly isRollback?: true
  readonly predecessor?: Predecessor
  readonly overlap?: Overlap
}

/** Whether the task that a new one replaces accepted connections. See `isServing`. */
export type Predecessor =
  /** The old task accepted connections, so the new task must too. `port` was the old task's `mainPort`. */
  | { readonly kind: 'listening'; readonly port?: number }
  /**
   * The old task never accepted connections, and the service publishes no port. The update does not wait for the new
   * task to listen.
   */
  | { readonly kind: 'portless' }

/** The resources that the scheduler has given the task on its node. */
export interface TaskAssignment {
  readonly genericResources?: readonly GenericResource[]
  /** The cluster volumes for the task's mounts. */
  readonly volumes?: readonly TaskVolume[]
  /** The anonymous volumes that the task takes over from an earlier task of its slot. */
  readonly inherited?: readonly AnonymousVolume[]
  /** Like `inherited`, after an update. The node mounts only those at whose paths the image ships no files. */
  readonly offered?: readonly AnonymousVolume[]
  /**
   * The ID of a task that still has a port, resources or data that this one needs. The node may prepare this task, but
   * not start it. The scheduler removes the field when the other task has ended.
   */
  readonly insteadOf?: string
  /** For a sidecar: the ID of the task in whose network namespace it runs. It ends with that task. */
  readonly networkOwnerId?: string
}

/** An anonymous volume that its node must not delete with the task's container. */
export interface KeptVolume extends AnonymousVolume {
  /**
   * - `unchecked`: the node has not checked the volume's contents yet.
   * - `written`: a container has written files there.
   * - `released`: the volume is empty, gone or declared as disposable (`skep.scratch`), so the node may delete it after
   *   all.
   */
  readonly state: 'unchecked' | 'written' | 'released'
  /** Set if the replica has left the volume in a crash loop: the `TaskRestart.firstFailureId` of that loop. */
  readonly firstFailureId?: string
  /** Set if an update has left the volume, and nothing says that it has data. Only a few of these are kept. */
  readonly isFromUpdate?: true
}

/** The state that `manager/data` keeps for a task with volumes or bind mounts. */
export interface TaskData {
  /**
   * Set once the leader has searched the nodes for data whose location is not recorded. Lists the IDs of the nodes that
   * did not respond.
   */
  readonly unsearchedNodes?: readonly string[]
  /**
   * The task's data mounts by index, with what the node must find in each. All other mounts are scratch: the task can
   * do without their files.
   */
  readonly expected?: readonly (ExpectedData & { readonly index: number })[]
  /** Set if a deployment is trying the task's image. The node then reports whether the task changes its files. */
  readonly hasNewImage?: true
  /** Set once the data is recorded in `localVolumes`, so that this happens only once. */
  readonly isRecorded?: true
  /** The anonymous volumes at a database's directory that no later task waits for: they are empty, or forgotten. */
  readonly unneededVolumes?: readonly string[]
}

/** Requests from users and control loops to end or replace the task. Several can be set at once. */
export interface RequestedActions {
  /** The orchestrator must replace the task without a delay, whatever its restart policy says. */
  readonly retry?: true
  /** Goes with `retry`. The next task gets the last good release, because a user has scaled the paused service. */
  readonly fallBack?: true
  /** A user has restarted the service. The task keeps running until the rollout reaches its slot. */
  readonly restart?: true
  /**
   * The rebalancer began to move the task at `sinceMs` (cluster time). The task stops once its replacement runs on
   * `nodeId`.
   */
  readonly moveTo?: { readonly nodeId: string; readonly sinceMs: number }
  /** Tells users why the managers stopped the task. Later status reports from the node do not overwrite it. */
  readonly stopReason?: string
  /** The timeout that a user gave for a stop or a restart. It overrides the spec's `StopGracePeriod`. */
  readonly stopSeconds?: number
}

export interface TaskNetwork {
  readonly networkId: string
  /** Addresses in CIDR notation, such as `10.0.1.6/24`. */
  readonly addresses: readonly string[]
  readonly aliases: readonly string[]
}

/** A cluster volume that is assigned to a task. */
export interface TaskVolume {
  readonly id: string
  /** The mount's source: a name, or `group:NAME`. */
  readonly source: string
  readonly target: string
}

/** The restart history of a task: how earlier tasks with the same slot and spec ended. */
export interface TaskRestart {
  /** The number of restarts so far, including this one. */
  readonly attempts: number
  /** The times of the restarts within the restart window, in cluster time, oldest first. Absent without a window. */
  readonly timesMs?: readonly number[]
  /** How many tasks in a row ended shortly after starting. */
  readonly quickFailures: number
  /** How many tasks in a row count against the release (see `isFailure`). */
  readonly failures?: number
  /** The delay before this task, if the engine's back-off has chosen it. */
  readonly backoffMs?: number
  /** The first task that ended in this series of restarts. */
  readonly firstFailureId?: string
  /** True if an earlier task of this slot already counted as a failure of the current update. */
  readonly failedUpdate?: boolean
}

/** The leader's decision on whether a new task may start while the one that it replaces still runs. */
export interface Overlap {
  /** The memory that the old task used, and that the new one is expected to need. 0 if it is unknown. */
  readonly memoryBytes: number
  /** Tells users why the old task stops first. Absent if both may run. */
  readonly obstacle?: string
}

/** The image and volumes that a task's container had in Docker Swarm. Its new container keeps them. */
export interface FormerContainer {
  /** The image ID of the container before `skep migrate`. Set only if the spec's image name now points elsewhere. */
  readonly imageId?: string
  /** The anonymous volumes that the task's container had before `skep migrate`, with their mount paths. */
  readonly volumes: readonly AnonymousVolume[]
}

/** Returns when the task was created, according to the cluster's clock (see `ClusterClock`). */
export function createdClusterMs(task: Pick<Task, 'clusterMs' | 'createdAtMs'>): number {
  return task.clusterMs ?? task.createdAtMs
}

/** Name of a task, as clients compose it: `<service>.<slot or node ID>.<task ID>`. */
export function taskName(task: Pick<Task, 'id' | 'slot' | 'nodeId' | 'serviceAnnotations'>): string {
  const slotOrNode = task.slot === 0 ? (task.nodeId ?? '') : String(task.slot)
  return `${task.serviceAnnotations.name}.${slotOrNode}.${task.id}`
}
