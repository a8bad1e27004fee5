import type {
  ClusterVolumeSpec,
  ConfigSpec,
  Driver,
  EndpointSpec,
  GenericResource,
  NetworkSpec,
  NodeDescription,
  NodeSpec,
  Platform,
  PortConfig,
  SecretSpec,
  ServiceSpec,
  SwarmSpec,
  TaskSpec,
  Topology,
} from './spec/index.js'
import type { DataPathDescription } from './data-path.js'
import type { Dependency } from './dependencies.js'
import type { TaskState } from './task-state.js'
import type { MoveState } from './volume-move.js'

/**
 * The objects of a cluster as the store holds them.
 *
 * They are immutable: a change makes a new object and shares every part that stays. What users wrote
 * (`spec`) keeps Docker's spelling, our own fields are camelCase, and `routes/convert` is the one place
 * that turns an object into Docker's JSON. Times are Unix milliseconds.
 */
export interface Meta {
  readonly id: string
  /** Index of the log entry that wrote this version. Users see it as `Version.Index`. */
  readonly version: number
  /**
   * Nodes, services and the cluster: the newest versions before this one that have the same spec. An update based on
   * any of these versions is still accepted, so that writes by the managers do not make a user's update stale.
   */
  readonly sameSpecVersions?: readonly number[]
  readonly createdAtMs: number
  readonly updatedAtMs: number
}

export interface Service extends Meta {
  readonly spec: ServiceSpec
  /** Which version of the spec this is; tasks carry the one they were made from. */
  readonly specVersion: number
  readonly previousSpec?: ServiceSpec
  readonly previousSpecVersion?: number
  readonly endpoint?: Endpoint
  readonly updateStatus?: UpdateStatus
  readonly jobStatus?: JobStatus
  /** `X-Registry-Auth` for the nodes' pulls. Never shown. */
  readonly registryAuth?: string
  readonly previousRegistryAuth?: string
  /** When somebody asked for its tasks to be spread again, cluster time; absent once that is done. Never shown. */
  readonly rebalanceRequestedMs?: number
  /** From `depends_on` of the Compose file that it was deployed with. Never shown. */
  readonly dependsOn?: readonly Dependency[]
  /**
   * The dependency that this deployment waits for, in words. Until it is met, new tasks get no node, and tasks of the
   * former spec stay. Absent otherwise.
   */
  readonly waitsFor?: string
}

export interface Endpoint {
  readonly spec: EndpointSpec
  /** With the published port that the allocator chose where the spec has none. */
  readonly ports: readonly PortConfig[]
  readonly virtualIPs: readonly VirtualIP[]
}

export interface VirtualIP {
  readonly networkId: string
  /** CIDR: `10.0.1.5/24`. Empty on networks without addresses, such as `host`. */
  readonly addr: string
}

export type UpdateState =
  'updating' | 'paused' | 'completed' | 'rollback_started' | 'rollback_paused' | 'rollback_completed'

export interface UpdateStatus {
  readonly state: UpdateState
  readonly startedAtMs?: number
  readonly completedAtMs?: number
  readonly message: string
  /** How many slots had to be updated, how many of them did not run before, and how many failed. Never shown. */
  readonly rollout?: { readonly slots: number; readonly idle?: number; readonly failures: number }
}

export interface JobStatus {
  readonly iteration: number
  readonly lastExecutionMs: number
}

export interface Task extends Meta {
  readonly spec: TaskSpec
  readonly specVersion?: number
  /** Absent for a container that attached itself to a network. */
  readonly serviceId?: string
  /** From 1 for replicated services, from 0 for replicated jobs, 0 for global ones. */
  readonly slot: number
  readonly nodeId?: string
  /** Name and labels of the service when the task was made. */
  readonly serviceAnnotations: { readonly name: string; readonly labels: Readonly<Record<string, string>> }
  readonly status: TaskStatus
  readonly desiredState: TaskState
  readonly networks: readonly TaskNetwork[]
  readonly endpoint?: Endpoint
  readonly logDriver?: Driver
  readonly jobIteration?: number
  /** Present where the task took the place of one that ended. Never shown. */
  readonly restart?: TaskRestart
  /** The task replaces one with `status.portless`, so an update does not wait until it listens. Never shown. */
  readonly replacesPortless?: true
  /** When it was made, cluster time (see `ClusterClock`). Attachments of standalone containers lack it. Never shown. */
  readonly madeAtMs?: number
  /** With desired state READY: the end of the restart delay, cluster time. Never shown. */
  readonly notBeforeMs?: number
  readonly assignedGenericResources?: readonly GenericResource[]
  /** The volumes of the cluster that the scheduler chose for its mounts. */
  readonly volumes?: readonly TaskVolume[]
  readonly registryAuth?: string
  /**
   * The node that the rebalancer wants the slot on, and since when, cluster time: a successor is to start there,
   * and then this task is to stop. Never shown.
   */
  readonly moveTo?: { readonly nodeId: string; readonly sinceMs: number }
  /** Why the cluster told the task to stop, for users: no later report of its node hides it. */
  readonly stopReason?: string
  /** Its local data is in the table `localVolumes`. A task is recorded only once. Never shown. */
  readonly volumesRecorded?: true
}

/** Outcome of earlier tasks with the same slot and spec. */
export interface TaskRestart {
  /** Restarts so far, this one included. */
  readonly attempts: number
  /** When they were, cluster time, oldest first: only with a restart window, and only as far back as it reaches. */
  readonly timesMs?: readonly number[]
  /** How many in a row ended soon after their start. */
  readonly quickFailures: number
  /** One of them has been counted as a failure of the update under way. */
  readonly failedUpdate?: boolean
}

export interface TaskStatus {
  readonly state: TaskState
  readonly timestampMs: number
  readonly message: string
  readonly err?: string
  readonly container?: ContainerStatus
  /** Host-mode ports with the numbers the engine gave. */
  readonly ports?: readonly PortConfig[]
  /** The container runs, but takes no connections yet. Never shown. */
  readonly serving?: false
  /** The running container has not listened on any port so far, and its node has stopped waiting. Never shown. */
  readonly portless?: true
  /** From STARTING on: the positions in `Mounts` of those that keep data on the node's own disks. Never shown. */
  readonly localMounts?: readonly number[]
  /** The container's networks end at its node: it started before the node had a data path. Never shown. */
  readonly isolated?: true
  /** When, cluster time, and by which manager the status was taken. */
  readonly appliedAtMs?: number
  readonly appliedBy?: string
}

export interface ContainerStatus {
  readonly containerId: string
  readonly pid: number
  readonly exitCode: number
}

export interface TaskNetwork {
  readonly networkId: string
  /** CIDRs: `10.0.1.6/24`. */
  readonly addresses: readonly string[]
  readonly aliases: readonly string[]
}

export type Role = 'worker' | 'manager'
export type NodeState = 'unknown' | 'down' | 'ready' | 'disconnected'

/**
 * The managers' knowledge of a node without a session.
 * - `daemon-stopped`: skepd said that it stops, and that its containers keep running.
 * - `engine-stopped`: skepd said that its containers stop with it.
 * - `host-responds`: the host has responded to a probe since the session ended.
 */
export type Evidence = 'daemon-stopped' | 'engine-stopped' | 'host-responds'

export interface Node extends Meta {
  readonly spec: NodeSpec
  /** The observed role; the wanted one is `spec.Role`. */
  readonly role: Role
  readonly description?: NodeDescription
  readonly status: {
    readonly state: NodeState
    readonly message: string
    readonly addr: string
    /** Since when the node is in that state, cluster time. */
    readonly sinceMs?: number
    /** It went down together with many others: until then, cluster time, its tasks are not moved. */
    readonly tasksHeldUntilMs?: number
    /** Only in the state `disconnected`. */
    readonly evidence?: Evidence
  }
  readonly certificate?: NodeCertificate
  /** Where the node's manager listens for the cluster: `10.0.0.1:2377`. Managers only. */
  readonly managerAddr?: string
  /** A manager that only votes: it has no state, serves nobody and runs nothing. */
  readonly witness?: true
  /** As of the node's last session. Absent for builds of the first cluster version. */
  readonly build?: Build
  /** The node's own description of its data path. Never shown to users. */
  readonly dataPath?: DataPathDescription
  /** Since which index of the log it says that an address or key on the data path is its own. Never shown. */
  readonly claimedSince?: Readonly<Record<string, number>>
  /** Its number on the data path, from the allocator: see `DataPathNode`. Never shown. */
  readonly index?: number
}

/** The skepd of a node. */
export interface Build {
  /** `0.1.0`. Only for users: builds between two releases share it. */
  readonly release: string
  /** The highest one that it supports. */
  readonly clusterVersion: number
}

export interface NodeCertificate {
  readonly role: Role
  readonly status: 'pending' | 'issued' | 'renew' | 'rotate' | 'failed'
  readonly csrPem?: string
  readonly certificatePem?: string
  readonly err?: string
}

export interface Network extends Meta {
  readonly spec: NetworkSpec
  /** Set by the allocator; `vxlanIds` stand in `options` under Docker's key, as users see them. */
  readonly driverState?: { readonly name: string; readonly options: Readonly<Record<string, string>> }
  readonly ipam?: NetworkIpam
}

export interface NetworkIpam {
  readonly driver: string
  readonly configs: readonly { readonly subnet: string; readonly range?: string; readonly gateway: string }[]
}

export interface Secret extends Meta {
  readonly spec: SecretSpec
}

export interface Config extends Meta {
  readonly spec: ConfigSpec
}

/** A volume of the cluster, made by a CSI plugin. */
export interface Volume extends Meta {
  readonly spec: ClusterVolumeSpec & {
    readonly Name: string
    readonly Labels: Readonly<Record<string, string>>
    readonly Driver: { readonly Name: string; readonly Options: Readonly<Record<string, string>> }
  }
  /** The plugin's answer. Absent until the plugin has created the volume: no task can use it before. */
  readonly info?: VolumeInfo
  /** The nodes that it is wanted on, and how far that is. */
  readonly publishStatus?: readonly VolumePublishStatus[]
  readonly pendingDelete?: boolean
}

export interface VolumeInfo {
  readonly capacityBytes: number
  readonly volumeContext: Readonly<Record<string, string>>
  /** The plugin's ID for the volume. */
  readonly volumeId: string
  /** Where it can be reached from; empty: from everywhere. */
  readonly accessibleTopology: readonly Topology[]
}

export interface VolumePublishStatus {
  readonly nodeId: string
  readonly state: 'pending-publish' | 'published' | 'pending-node-unpublish' | 'pending-controller-unpublish'
  readonly publishContext: Readonly<Record<string, string>>
}

/** A volume of the cluster that a task was given. */
export interface TaskVolume {
  readonly id: string
  /** The source of the mount: a name, or `group:NAME`. */
  readonly source: string
  readonly target: string
}

/**
 * One node's copy of a named local volume, or of the source of a writable bind mount. The record outlives the services
 * that use the data, and the node.
 */
export interface LocalVolume extends Meta {
  readonly type: 'volume' | 'bind'
  /** The volume's name, or the path on the host. See `dataMountsOf` for templates. */
  readonly source: string
  readonly nodeId: string
  /** Names the node after it was removed. */
  readonly hostname: string
  /** The slots whose data this is: `db.1`. A slot uses one copy of a volume. See `userOf`. */
  readonly users: readonly string[]
  /** Former users that started on another node, without this data. */
  readonly leftBy: readonly string[]
  /** While this is set, tasks that use the copy stop, and their replacements wait with this text as the reason. */
  readonly hold?: string
}

/** A move of named local volumes to another node. See `src/worker/transfer/DESIGN.md`. */
export interface VolumeMove extends Meta {
  readonly volumes: readonly string[]
  readonly from: MoveEnd
  readonly to: MoveEnd
  /** The target may already have files in these volumes. */
  readonly replace: boolean
  readonly state: MoveState
  readonly totalBytes: number
  readonly copiedBytes: number
  /** Why the move failed, or why its step is being retried. */
  readonly error?: string
  /** IDs of the records in `localVolumes` that exist only to carry this move's hold. */
  readonly placeholders: readonly string[]
  /** Volumes on the target that keep the replaced files. */
  readonly backups: readonly string[]
  /** The move has ended, and the target has removed its staging volumes. */
  readonly isCleanedUp: boolean
}

export type MoveEnd = Pick<LocalVolume, 'nodeId' | 'hostname'>

/**
 * An image of services with `skep.image=local`. Its ID is the digest of the image's config. The record goes when no
 * revision uses the image and no node has it. See `src/worker/transfer/DESIGN.md`.
 */
export interface LocalImage extends Meta {
  readonly platform: Platform
  /** IDs of the nodes that have it. */
  readonly holders: readonly string[]
  /** Why the last copy to a node failed, by node ID. */
  readonly failures: Readonly<Record<string, string>>
}

/** The one cluster object; its ID is the cluster's. */
export interface Cluster extends Meta {
  readonly spec: SwarmSpec
  /** See cluster-version.ts. Absent in the first version. */
  readonly clusterVersion?: number
  readonly rootCa: RootCa
  readonly joinTokens: { readonly worker: string; readonly manager: string }
  /** base64 of the 32-byte key that locks the managers' keys at rest. Absent without autolock. */
  readonly unlockKey?: string
  /** Null where the user asked for an empty list. */
  readonly defaultAddressPools: readonly string[] | null
  readonly subnetSize: number
  readonly dataPathPort: number
  /** Node ID to the Unix ms at which the certificate runs out: removed nodes. */
  readonly blacklistedCertificates: Readonly<Record<string, number>>
  /** When somebody last got a whole backup of a manager. */
  readonly lastBackupMs?: number
}

export interface RootCa {
  readonly certPem: string
  /** Absent with an external CA. */
  readonly keyPem?: string
  readonly lastForcedRotation: number
  /** Present while nodes are on their way to another root. */
  readonly rotation?: RootRotation
}

/** The root that is to replace the present one. */
export interface RootRotation {
  readonly certPem: string
  /** Absent with an external CA. */
  readonly keyPem?: string
  /** The same root as an intermediate below the present one: what it signs is valid under both. */
  readonly crossSignedPem: string
}

/** Why a service got another spec: a user's update, a rollback by a user, or one after a failed update. */
export type RevisionCause = 'update' | 'rollback' | 'failure'

/** A spec that a service had before. What it has now stands in the service itself. */
export interface Revision extends Meta {
  readonly serviceId: string
  /** From 1, in the order in which the service had them. */
  readonly number: number
  readonly spec: ServiceSpec
  readonly specVersion: number
  /** When the service got it. */
  readonly setAtMs: number
  /** Why the service got the next one. */
  readonly replacedBy: RevisionCause
}

/** Contents of a stack after one of its deployments. */
export interface Deployment extends Meta {
  readonly stack: string
  /** From 1. */
  readonly number: number
  /** When the stack became like this. */
  readonly setAtMs: number
  /** The user who deployed it. Absent if the services were changed one by one. */
  readonly author?: string
  readonly networks: readonly NetworkSpec[]
  /** They name networks, configs and secrets. */
  readonly services: readonly ServiceSpec[]
  readonly dependencies: readonly Dependency[]
}

/** Every table of the store with what it holds. */
export interface Tables {
  readonly services: Service
  readonly revisions: Revision
  readonly deployments: Deployment
  readonly tasks: Task
  readonly nodes: Node
  readonly networks: Network
  readonly secrets: Secret
  readonly configs: Config
  readonly volumes: Volume
  readonly localVolumes: LocalVolume
  readonly volumeMoves: VolumeMove
  readonly localImages: LocalImage
  readonly clusters: Cluster
}

export type TableName = keyof Tables

export const tableNames = [
  'clusters',
  'nodes',
  'networks',
  'secrets',
  'configs',
  'volumes',
  'localVolumes',
  'volumeMoves',
  'localImages',
  'services',
  'revisions',
  'deployments',
  'tasks',
] as const satisfies readonly TableName[]

/** Label of the swarm twins of the engine's `bridge` and `host` networks; hidden from lists. */
export const predefinedNetworkLabel = 'com.docker.swarm.predefined'

/** The option under which users give, and see, the VXLAN ids of a network, comma-separated. */
export const vxlanIdsOption = 'com.docker.network.driver.overlay.vxlanid_list'

/** When the task was made, cluster time. */
export function madeAtMs(task: Pick<Task, 'madeAtMs' | 'createdAtMs'>): number {
  return task.madeAtMs ?? task.createdAtMs
}

/** Name of a task, as clients compose it: `<service>.<slot or node ID>.<task ID>`. */
export function taskName(task: Pick<Task, 'id' | 'slot' | 'nodeId' | 'serviceAnnotations'>): string {
  const place = task.slot === 0 ? (task.nodeId ?? '') : String(task.slot)
  return `${task.serviceAnnotations.name}.${place}.${task.id}`
}
