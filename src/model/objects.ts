import type { LoopError } from './loop-errors.js'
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
import type { UserRole } from './access.js'
import type { CronStatus } from './cron.js'
import type { DataPathDescription } from './data-path.js'
import type { Dependency } from './dependencies.js'
import type { Attempt } from './deployment.js'
import type { KeyRotation } from './key-rotation.js'
import type { ChainAndKey, orderFailures, SiteOutage } from './sites.js'
import type { TaskState } from './task-state.js'
import type { MoveState, recoverySteps } from './volume-move.js'
import type { DiskPressure } from './disk.js'
import type { Harm } from './harm.js'
import type { Hold } from './hold.js'
import type { TaskFailure } from './task-failure.js'
import type { UpdateState } from './update-state.js'
import type { RequestKey } from './request-key.js'

/**
 * The objects of a cluster, as the store holds them.
 *
 * They are immutable: a change creates a new object that shares the unchanged parts. User input (`spec`) keeps Docker's
 * spelling, and our own fields are camelCase. Only `routes/convert` turns an object into Docker's JSON. Times are Unix
 * milliseconds, except those marked "cluster time" (see `ClusterClock`). "Not in the API" marks fields that clients
 * never see.
 */
export interface Meta {
  readonly id: string
  /** Index of the log entry that wrote this version. Users see it as `Version.Index`. */
  readonly version: number
  /**
   * Recent values of `version` since the spec last changed. Set on nodes, services and the cluster. We still accept a
   * user's update that names one of them, so that the managers' own writes, such as status changes, do not cause a
   * version conflict.
   */
  readonly sameSpecVersions?: readonly number[]
  readonly createdAtMs: number
  readonly updatedAtMs: number
}

/** The source of a service's tasks. Only the parts of `spec` that replace tasks tell two releases apart. */
export interface Release {
  readonly spec: ServiceSpec
  /** The version of the spec. Each task records the version that it was created from. */
  readonly specVersion: number
  /** The `X-Registry-Auth` header that nodes use to pull the image. Not in the API. */
  readonly registryAuth?: string
}

export interface GoodRelease extends Release {
  /** When a newer release took its place in the spec, in cluster time. */
  readonly untilMs: number
  /** Set if a newer release had started on data by the last write of the spec. Added replicas may get that data. */
  readonly isBehindData?: true
  /** The slots that cannot return to it, because a newer task of another slot has run on their data. */
  readonly overtakenSlots?: readonly number[]
}

export interface Service extends Meta, Release {
  /**
   * The last release that has worked, from the write that replaces it until an update or a rollback completes. Absent
   * if the spec itself is that release, or none has worked yet. Not in the API.
   */
  readonly good?: GoodRelease
  readonly previousSpec?: ServiceSpec
  readonly previousSpecVersion?: number
  readonly endpoint?: Endpoint
  /** The endpoint that `good` had, if the spec has another one. Not in the API. */
  readonly goodEndpoint?: Endpoint
  readonly updateStatus?: UpdateStatus
  readonly jobStatus?: JobStatus
  /** Set for a job with the label `skep.cron`. Not in Docker's API. */
  readonly cron?: CronStatus
  readonly previousRegistryAuth?: string
  /** Set from a user's stop until a start or the next spec. Meanwhile, no task runs. Not in Docker's API. */
  readonly isStopped?: true
  /** When a user requested a rebalance, in cluster time. Cleared once it is done. Not in the API. */
  readonly rebalanceRequestedMs?: number
  /** The URLs of a site's routes that have ever answered the leader without 5xx. Not in the API. */
  readonly workingUrls?: readonly string[]
  /** Not in Docker's API. */
  readonly outage?: SiteOutage
  /** Set if `skep deploy` has deployed the service. Not in the API. */
  readonly compose?: ComposeService
  /** The `depends_on` entries from the service's Compose file. Not in the API. */
  readonly dependsOn?: readonly Dependency[]
  /**
   * Describes the `depends_on` condition that the service is waiting for, if any. Until it is met, only tasks of
   * the last good release are scheduled.
   */
  readonly waitsFor?: string
}

/** A service's settings from its Compose file that the spec cannot hold. */
export interface ComposeService {
  readonly serviceName: string
  /** True if the file itself asks for start-first. Otherwise that order holds only with an `Overlap` that allows it. */
  readonly overlapsUpdates: boolean
  readonly overlapsRollbacks: boolean
}

/** The leader's verdict on whether a new task may start beside the one that it replaces. */
export interface Overlap {
  /** The memory that the old task used, and that the new one is expected to need. 0 if it is unknown. */
  readonly memoryBytes: number
  /** Tells users why the old task stops first. Absent if both may run. */
  readonly obstacle?: string
}

export interface Endpoint {
  readonly spec: EndpointSpec
  /** The service's ports. If the spec leaves a published port unset, this has the one that the allocator chose. */
  readonly ports: readonly PortConfig[]
  readonly virtualIPs: readonly VirtualIP[]
}

export interface VirtualIP {
  readonly networkId: string
  /** The address in CIDR notation (`10.0.1.5/24`). Empty on networks without addresses, such as `host`. */
  readonly addr: string
}

export interface UpdateStatus {
  readonly state: UpdateState
  readonly startedAtMs?: number
  readonly completedAtMs?: number
  readonly message: string
  /**
   * Counters for the rolling update. Not in the API. `slots` is the number of slots to update, and `failures` is
   * how many have failed.
   */
  readonly rollout?: { readonly slots: number; readonly failures: number }
  /** Why the update was rolled back, if no task has ended: it timed out, or failed requests. Not in the API. */
  readonly stall?: string
  /** Set if the update timed out and was paused: the reason why its task waited then. Not in the API. */
  readonly stalledBy?: string
  /** What the traffic has said of the update, for people. Set once the canary may be followed. */
  readonly verdict?: string
}

export interface JobStatus {
  readonly iteration: number
  readonly lastExecutionMs: number
}

export interface Task extends Meta {
  readonly spec: TaskSpec
  readonly specVersion?: number
  /** Absent if the task represents a standalone container that is attached to a network. */
  readonly serviceId?: string
  /** Starts at 1 for replicated services, and at 0 for replicated jobs. Always 0 in the global modes. */
  readonly slot: number
  readonly nodeId?: string
  /** The service's name and labels at the time when the task was created. */
  readonly serviceAnnotations: { readonly name: string; readonly labels: Readonly<Record<string, string>> }
  readonly status: TaskStatus
  readonly desiredState: TaskState
  readonly networks: readonly TaskNetwork[]
  readonly endpoint?: Endpoint
  readonly logDriver?: Driver
  /** The swarm's `skep.logs.limit` when the task was created, if set. 0 means no limit. Not in the API. */
  readonly logLimitBytes?: number
  readonly jobIteration?: number
  /** Set if the task has the defaults of `compose-service.ts`. Not in the API. */
  readonly fromCompose?: true
  readonly overlap?: Overlap
  /** Set if the slot had left `Service.good` behind before this task was created. Not in the API. */
  readonly admitted?: true
  /** Set if the task replaces one that ended. Not in the API. */
  readonly restart?: TaskRestart
  /** The end of the task's log, if it was the first to fail in a crash loop. Only the status shows it. */
  readonly lastLines?: readonly string[]
  /**
   * Set if the task that this one replaces never listened on a port, and the service publishes none. The rolling update
   * then does not wait for this task to start listening. Not in the API.
   */
  readonly replacesPortless?: true
  /**
   * Set if the task that this one replaces accepted connections. It then serves only without a `portFault`. `port` is
   * the `mainPort` of that task. Not in the API.
   */
  readonly mustListen?: { readonly port?: number }
  /**
   * Set by a deployment on a task that does not run, and by `interruptTask`. The orchestrator then replaces it without
   * a delay, whatever its restart policy says. Not in the API.
   */
  readonly retry?: true
  /** Set on a running task by a user's restart. The rollout replaces it in its turn. Not in the API. */
  readonly mustRestart?: true
  /** The creation time in cluster time (see `ClusterClock`). Absent for standalone containers. Not in the API. */
  readonly madeAtMs?: number
  /**
   * For a task with desired state READY: when its restart delay ends, or when its predecessor was told to stop, in
   * cluster time. Not in the API.
   */
  readonly notBeforeMs?: number
  readonly assignedGenericResources?: readonly GenericResource[]
  /** The cluster volumes that the scheduler chose for the task's mounts. */
  readonly volumes?: readonly TaskVolume[]
  readonly registryAuth?: string
  /**
   * Set while the rebalancer is moving this task: the target node, and when the move began (cluster time). This task
   * stops once its replacement is running on that node. Not in the API.
   */
  readonly moveTo?: { readonly nodeId: string; readonly sinceMs: number }
  /**
   * Set while the task is assigned only to be prepared, because the task with this ID still has the port, resources or
   * data that it needs. The scheduler removes the field when that task has ended. Not in the API.
   */
  readonly insteadOf?: string
  /** Tells users why the managers stopped the task. Later status reports from the node do not overwrite it. */
  readonly stopReason?: string
  /** Set once the task's local data is recorded in `localVolumes`, so that this happens only once. Not in the API. */
  readonly volumesRecorded?: true
  /**
   * Set once the leader has asked the nodes for the task's unknown volumes and paths. Has the IDs of the nodes that did
   * not answer. Not in the API.
   */
  readonly unsearchedNodes?: readonly string[]
  /** The task's data mounts by index, with what the node must find in each. All others are scratch. Not in the API. */
  readonly expectedData?: readonly (ExpectedData & { readonly index: number })[]
  /** Set on tasks that `skep migrate` imported from a Docker swarm, if they were assigned to a node. Not in the API. */
  readonly migrated?: FormerContainer
}

/** The image and volumes that a task's container had in Docker Swarm. Its new container keeps them. */
export interface FormerContainer {
  /** The image ID of the container before `skep migrate`. Set only if the spec's image name now points elsewhere. */
  readonly imageId?: string
  /** The anonymous volumes that the task's container had before `skep migrate`, with their mount paths. */
  readonly volumes: readonly { readonly name: string; readonly target: string }[]
}

/** The restart history of a task: how earlier tasks with the same slot and spec ended. */
export interface TaskRestart {
  /** The number of restarts so far, including this one. */
  readonly attempts: number
  /** The times of the restarts within the restart window, in cluster time, oldest first. Absent without a window. */
  readonly timesMs?: readonly number[]
  /** How many tasks in a row ended shortly after starting. */
  readonly quickFailures: number
  /** The task whose end began this row of restarts. */
  readonly firstFailureId?: string
  /** True if an earlier task of this slot already counted as a failure of the current update. */
  readonly failedUpdate?: boolean
}

export interface TaskStatus {
  readonly state: TaskState
  readonly timestampMs: number
  readonly message: string
  readonly err?: string
  /** Set if `err` comes from the data rule. Only the scheduler writes it. Not in the API. */
  readonly dataWait?: DataWait
  readonly failure?: TaskFailure
  /** Set while the task keeps running on a drained node, until its slot has its turn to move. Not in the API. */
  readonly waitsToLeave?: true
  readonly container?: ContainerStatus
  /** Host-mode ports, with the numbers that the engine assigned. */
  readonly ports?: readonly PortConfig[]
  /** False if the container is running but not yet accepting connections, otherwise absent. Not in the API. */
  readonly serving?: false
  /**
   * Set until the container listens on a port: at once if its image and spec name none, and otherwise after a timeout.
   * A site needs all ports of its routes, and a proxy must have loaded its file. Not in the API.
   */
  readonly portless?: true
  /** Why connections do not reach a `portless` container. Absent if it may simply be no server. Not in the API. */
  readonly portFault?: PortFault
  /** Set while a proxy neither answers nor uses CPU time, as after `docker pause`. Not in the API. */
  readonly frozen?: true
  /** The `Sites.protections` of a running proxy. Absent until it has loaded its first routes. Not in the API. */
  readonly protections?: readonly string[]
  /** The first open TCP port among those that are routed or published. Not in the API. */
  readonly mainPort?: number
  /** The indexes of the `Mounts` that keep data on the node's disks. Set from STARTING on. Not in the API. */
  readonly localMounts?: readonly number[]
  /** The newest stamps of the task's data, by index. Not in the API. */
  readonly stamps?: readonly MountStamp[]
  /**
   * Set while the mount with this index has the wrong data, which keeps the task from starting, or while the container
   * `writer` also writes there. Not in the API.
   */
  readonly dataFault?: { readonly index: number; readonly writer?: string }
  /**
   * Set if the container started before overlay networking worked on its node, or has lost an interface. It then
   * cannot reach other nodes. Not in the API.
   */
  readonly isolated?: true
  /** When (in cluster time) and by which manager this status was recorded. */
  readonly appliedAtMs?: number
  readonly appliedBy?: string
}

export interface MountStamp {
  readonly index: number
  readonly stamp: Stamp
  /**
   * Only with `skep.start.protect`. `begun`: the task has found no file there. `failed`: it has then written some, and
   * failed before it served.
   */
  readonly init?: 'begun' | 'failed'
}

/** Names one node's copy of a volume or path. */
export type Copy = Pick<LocalVolume, 'type' | 'source' | 'nodeId' | 'hostname'>

/** A folder on a node, whose stamp shows that a task used it at `atMs` (Unix ms). */
export interface Sighting extends MoveEnd {
  readonly atMs: number
}

export interface HeldVolume {
  readonly volume: Pick<LocalVolume, 'type' | 'source'>
  readonly hold: Hold
}

/** Why the data rule gives a task no node. `manager/data/waits.ts` puts it into words, and knows the ways out. */
export type DataWait =
  /** A move, a restore or a backup has the data. */
  | ({ readonly kind: 'held' } & HeldVolume)
  /** The replica's former task may still write to this copy, which a user has given up. */
  | { readonly kind: 'leased'; readonly copy: Copy }
  /** Another task shares a volume, and has yet to confirm where that is. */
  | { readonly kind: 'unrecorded'; readonly taskName: string }
  /** These nodes may have the volume, but did not answer. */
  | {
      readonly kind: 'unsearched'
      readonly volume: Pick<Copy, 'type' | 'source'>
      readonly hostnames: readonly string[]
    }
  /** These nodes have files that no task has used yet. */
  | {
      readonly kind: 'ambiguous'
      readonly volume: Pick<Copy, 'type' | 'source'>
      readonly hostnames: readonly string[]
    }
  /** Another service runs the same program on the volume. */
  | { readonly kind: 'twin'; readonly volume: Pick<Copy, 'type' | 'source'>; readonly serviceName: string }
  /** A restored swarm has not found the copy's files, or has found newer ones on another node. */
  | {
      readonly kind: 'unconfirmed'
      readonly copy: Copy
      readonly newerOn?: MoveEnd
      readonly seenOn?: Sighting
    }
  /** The task needs two copies on different nodes. `oldSinceMs` is set if `stays` is beside an old copy of `moves`. */
  | { readonly kind: 'apart'; readonly stays: Copy; readonly moves: Copy; readonly oldSinceMs?: number }
  /** The copy's node is down or removed. A ready node with its hostname may be the same host, but only the user knows. */
  | { readonly kind: 'down' | 'removed'; readonly copy: Copy; readonly namesakeId?: string }
  | { readonly kind: 'disconnected' | 'drained' | 'paused'; readonly copy: Copy }
  /** The scheduler's filters reject the copy's node. Their `objections` are only for display. */
  | { readonly kind: 'unfit'; readonly copy: Copy; readonly objections: readonly string[] }
  /** Another task on the copy's node must stop first. */
  | { readonly kind: 'occupied'; readonly copy: Copy; readonly taskName: string }

export interface PortFault {
  /** Follows the task's name, such as `listens on 127.0.0.1:3000 only`. */
  readonly text: string
  /** Set if the container listens on another port or address. Otherwise, it may still be starting. */
  readonly listensElsewhere?: true
}

export interface ContainerStatus {
  readonly containerId: string
  readonly pid: number
  readonly exitCode: number
  /** The version that a proxy's Traefik prints, such as `3.7.1`. Not in the API. */
  readonly proxyVersion?: string
}

export interface TaskNetwork {
  readonly networkId: string
  /** Addresses in CIDR notation, such as `10.0.1.6/24`. */
  readonly addresses: readonly string[]
  readonly aliases: readonly string[]
}

export type Role = 'worker' | 'manager'
export type NodeState = 'unknown' | 'down' | 'ready' | 'disconnected'

/**
 * The latest sign of whether a disconnected node's containers are still running.
 * - `daemon-stopped`: skepd reported that it is stopping, and that its containers keep running.
 * - `engine-stopped`: skepd reported that its containers stop with it.
 * - `host-responds`: the host has responded to a probe since the session ended.
 */
export type Evidence = 'daemon-stopped' | 'engine-stopped' | 'host-responds'

export interface Node extends Meta {
  readonly spec: NodeSpec
  /** The observed role. The desired role is `spec.Role`. */
  readonly role: Role
  readonly description?: NodeDescription
  readonly status: {
    readonly state: NodeState
    readonly message: string
    readonly addr: string
    /** When the node entered this state, in cluster time. */
    readonly sinceMs?: number
    /** Set if this node went down along with many others. Its tasks are not rescheduled until then (cluster time). */
    readonly tasksHeldUntilMs?: number
    /** The same moment in Unix time, for users. */
    readonly tasksHeldUntilUnixMs?: number
    /** Indicates whether the node's containers are still running. Set only while it is `disconnected`. */
    readonly evidence?: Evidence
    /** Set if the node is down because it has said so: it has left, or its host or its engine has stopped. */
    readonly wasAnnounced?: true
  }
  readonly certificate?: NodeCertificate
  /** The address of a manager's cluster port, such as `10.0.0.1:2377`. Absent on workers. */
  readonly managerAddr?: string
  /** Set for a manager that only votes in Raft. It has no cluster state, serves no requests and runs no tasks. */
  readonly witness?: true
  /** The skepd version that the node last reported. Absent until its first session. */
  readonly build?: Build
  /** The node's own report of its overlay networking. Not in the API. */
  readonly dataPath?: DataPathDescription
  /** Set while the node reports that one of its disks is short of room. Not in the API. */
  readonly diskPressure?: DiskPressure
  /** Absent if the node knows nothing that harms a service. */
  readonly harms?: readonly Harm[]
  /** The errors of the agent's loops. Not in Docker's API. */
  readonly loopErrors?: readonly LoopError[]
  /**
   * Maps each of the node's overlay addresses and WireGuard keys to the Raft index at which the node first reported it.
   * Breaks the tie if two nodes claim the same one. Not in the API.
   */
  readonly claimedSince?: Readonly<Record<string, number>>
  /** The node's unique number in overlay networking, assigned by the allocator (see `DataPathNode`). Not in the API. */
  readonly index?: number
}

/** The version of skepd that a node runs. */
export interface Build {
  /** The release, such as `0.1.0`. For display only, because different development builds can have the same number. */
  readonly release: string
  /** The highest cluster version that this build supports. */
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
  /** Set by the allocator. As in Docker, `options` lists the network's VXLAN IDs (see `vxlanIdsOption`). */
  readonly driverState?: { readonly name: string; readonly options: Readonly<Record<string, string>> }
  readonly ipam?: NetworkIpam
  /**
   * The address that a task got last, such as `10.0.4.7/22`. A new leader continues after it. Only the proxy network
   * has it, because a proxy whose skepd is away still sends requests to the addresses of former tasks.
   */
  readonly lastAddress?: string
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

/** A cluster volume, created by a CSI plugin. */
export interface Volume extends Meta {
  readonly spec: ClusterVolumeSpec & {
    readonly Name: string
    readonly Labels: Readonly<Record<string, string>>
    readonly Driver: { readonly Name: string; readonly Options: Readonly<Record<string, string>> }
  }
  /** The volume's details from the CSI plugin. Absent until the volume is created; tasks cannot use it until then. */
  readonly info?: VolumeInfo
  /** The nodes that need the volume, and the publish state on each. */
  readonly publishStatus?: readonly VolumePublishStatus[]
  /**
   * The nodes that may have the volume, whatever `publishStatus` says, because a restore or recovery has lost the latest
   * writes. No task mounts the volume until each has confirmed. Absent instead of empty.
   */
  readonly unconfirmed?: readonly UnconfirmedNode[]
  readonly pendingDelete?: boolean
  /** Why the last attempt to create or delete the volume failed. */
  readonly error?: string
}

export interface VolumeInfo {
  readonly capacityBytes: number
  readonly volumeContext: Readonly<Record<string, string>>
  /** The plugin's ID for the volume. */
  readonly volumeId: string
  /** The topologies from which the volume is accessible. Empty means everywhere. */
  readonly accessibleTopology: readonly Topology[]
}

export interface VolumePublishStatus {
  readonly nodeId: string
  readonly state: 'pending-publish' | 'published' | 'pending-node-unpublish' | 'pending-controller-unpublish'
  readonly publishContext: Readonly<Record<string, string>>
  /** The plugin's ID for the node. Kept so that the volume can be detached after the node's removal. Not in the API. */
  readonly pluginNodeId?: string
  /** Why the last attempt to publish or unpublish the volume on this node failed. */
  readonly error?: string
}

export type UnconfirmedNode = Pick<VolumePublishStatus, 'nodeId' | 'pluginNodeId' | 'error'>

/** A cluster volume that is assigned to a task. */
export interface TaskVolume {
  readonly id: string
  /** The source of the mount: a name, or `group:NAME`. */
  readonly source: string
  readonly target: string
}

/**
 * Records that a node holds data in a named local volume or a writable bind mount. The record is kept even after the
 * node, or the services that use the data, have been removed.
 */
export interface LocalVolume extends Meta {
  readonly type: 'volume' | 'bind'
  /** The volume's name, or the path on the host. `localMountsOf` explains how templates in it are expanded. */
  readonly source: string
  readonly nodeId: string
  /** Kept so that messages can still name the node after its removal. */
  readonly hostname: string
  /**
   * The replicas that use the volume on this node, such as `db.1` (see `replicaName`). For a given volume, a replica is
   * listed on only one node.
   */
  readonly users: readonly string[]
  /** How each service has mounted the copy. The status compares this with the service's spec. */
  readonly mountedBy: readonly RecordedMount[]
  /** When this copy lost its last replica (Unix ms). Tasks then start on it only if a user names it. */
  readonly oldSinceMs?: number
  /** Set once the node has written `oldSinceMs` into the stamp of the folder. */
  readonly isMarkedOld?: true
  /** Set if only a search of the nodes has seen this copy. No task has used it, and no user has chosen it. */
  readonly isFound?: true
  /** For a found copy: the replicas whose data a user has removed here. They take no copy of another replica. */
  readonly formerUsers?: readonly string[]
  /** Set after a restore of the swarm, until the nodes show where the newest files are. Meanwhile, their tasks wait. */
  readonly isUnconfirmed?: true
  /** For a missing copy: the table `backups` now says what the backup target has of it. */
  readonly isCatalogued?: true
  /** For an unconfirmed copy: a node with other, newer files under this name. A user must choose. */
  readonly newerOn?: MoveEnd
  /** For an unconfirmed copy: another node has its folder. That is its host after a new join, or only has a clone. */
  readonly seenOn?: Sighting
  /** The newest stamp that the node has reported. Absent if the data may never have existed. */
  readonly stamp?: Stamp
  /** The task whose failed first start has left these files half written. Set until they are replaced or accepted. */
  readonly failedInit?: { readonly taskId: string; readonly replica: string }
  readonly hold?: Hold
  readonly lease?: DataLease
}

/** A node's promise to end the tasks on a copy within `delayMs` after it loses the leader (`skep.failover`). */
export interface DataLease {
  readonly delayMs: number
  /** The replicas that use the copy, or last did. They start on no other copy while the lease lasts. */
  readonly holders: readonly string[]
  /** When it expires (Unix ms), if its node is down or removed. Only for display. */
  readonly endsAtMs?: number
  /** Set from the moment at which the tasks must have ended, until the next renewal. */
  readonly hasExpired?: true
}

/** A mount through which a task has used a copy. A service has one for each subpath. */
export interface RecordedMount {
  readonly serviceName: string
  /** A service that was removed and created again has a new ID, so its first task counts as a first start. */
  readonly serviceId: string
  readonly slot: number
  readonly target: string
  readonly subpath: string
  readonly isReadOnly: boolean
  /** Set if the user has given up this data for a release that has yet to work. */
  readonly isLeft?: true
}

/**
 * Describes a volume at a moment when a task used it. The node writes all but `hasFiles` onto its folder, and
 * the managers record the newest stamp. So a folder that was replaced, or restored from a snapshot, no longer matches.
 */
export interface Stamp {
  /** Identifies the folder. Absent if skepd cannot write extended attributes there. */
  readonly id?: string
  /** Unix ms. It grows with each stamp, even if the node's clock steps back. */
  readonly atMs: number
  /** The node whose task wrote the stamp. It stays the same when somebody copies the folder. */
  readonly nodeId?: string
  /** When the copy became an old one (Unix ms). In a record, it means that a user has chosen that copy again. */
  readonly retiredAtMs?: number
  readonly hasFiles?: boolean
}

/** The data that a task may find in one of its mounts. */
export interface ExpectedData {
  /** The data must be at least as new as this stamp. */
  readonly stamp?: Stamp
  /** The service is new to this data, so no other container may write there. */
  readonly isFirstStart?: true
  /** The node's copy has been out of date since this time (Unix ms), so the task may start only if it has no files. */
  readonly oldSinceMs?: number
  /** The swarm knows no copy on this node, so one with a stamp is old: the node had it before it joined again. */
  readonly mustBeNew?: true
}

/** A move of named local volumes to another node. See `src/worker/transfer/DESIGN.md`. */
export interface VolumeMove extends Meta {
  readonly volumes: readonly string[]
  readonly from: MoveEnd
  readonly to: MoveEnd
  /** If true, the move may replace existing files in these volumes on the target. */
  readonly replace: boolean
  readonly state: MoveState
  readonly totalBytes: number
  readonly copiedBytes: number
  /** Why the move failed, or why its current step is being retried. */
  readonly error?: string
  /** Set if the move failed because the target has files in one of the volumes, and `replace` is false. */
  readonly needsReplace?: true
  /**
   * IDs of temporary `LocalVolume` records. They exist only so that their `hold` field can stop tasks from using the
   * volumes during the move.
   */
  readonly placeholders: readonly string[]
  /** The names of the backup volumes on the target node. They hold the files that this volume move overwrote. */
  readonly backups: readonly string[]
  /** Set if the move was aborted while it installed the copy. The target then restores its volumes when it cleans up. */
  readonly needsUndo?: true
  /** True once the move has ended and the target node has removed the temporary volumes that it used for the copy. */
  readonly isCleanedUp: boolean
  /** Set if the files come from a backup. `volumes` may then be host paths, and `from` may be `to`, or gone. */
  readonly restore?: VolumeRestore
  /** Set if `skep.failover` has begun the restore, until a person has acknowledged the lost writes. */
  readonly failover?: true
  /** Set if a restore has found `from` down or removed. */
  readonly outage?: Outage
  /** Set once a restore has handed its files to a replica. */
  readonly recovery?: RestoreRecovery
}

export interface Outage {
  /** The node's `status.sinceMs`, which changes when it returns. Absent for a removed node. */
  readonly downSinceMs?: number
  /** The same moment in Unix ms. Absent if a rebuilt swarm cannot know it. */
  readonly lostAtMs?: number
  /** Set if no lease ends the node's tasks, and it has not reported their end. */
  readonly mayStillWrite?: true
}

/** The work that follows a restore: it brings the application up, and makes a new backup. */
export interface RestoreRecovery {
  readonly step: (typeof recoverySteps)[number]
  /** The hand-over, in cluster time. */
  readonly sinceMs: number
  /** The names of the services that it has started again. */
  readonly restarted: readonly string[]
  /** The name of the service that it waits for, or that has failed. */
  readonly awaited?: string
  /** Set while the step probably needs a person. */
  readonly obstacle?: string
}

export interface VolumeRestore {
  /** `bytes` is the size of the requested files. */
  readonly snapshot: {
    readonly repository: string
    /** See `accessTo`. */
    readonly generation?: number
    readonly id: string
    readonly atMs: number
    /** `atMs` in cluster time, if the swarm knows that. */
    readonly clusterMs?: number
    readonly bytes: number
  }
  /** The volumes and paths to fill, each with its path in the snapshot, and its labels in case it is new. */
  readonly sources: readonly {
    readonly name: string
    readonly path: string
    readonly labels: Readonly<Record<string, string>>
  }[]
  /** The replica that gets the files, and its names for them. Absent for a copy beside the original. */
  readonly replica?: string
  readonly names?: readonly string[]
  /** The names of the awaited jobs whose work the snapshot lacks, as of the start. Absent if there are none. */
  readonly jobs?: readonly string[]
  readonly rerunsJobs?: true
}

/** The place of the swarm's backups, and the secrets that open it. */
export interface BackupTarget {
  /** As restic writes it. The repositories lie below it. */
  readonly url: string
  /** The text of the user's file. See `variablesOf`. */
  readonly credentials: string
  /** The main key, as `SWMKEY-1-…`. Each repository's password is derived from it. */
  readonly key: string
  /** The image that has restic. */
  readonly image: string
  readonly setAtMs?: number
  /**
   * The keys that `skep keys rotate` has replaced, oldest first, each with the folder of its repositories. If there are
   * any, `url` is a subfolder too. The folders are relative to its parent, and the first one is empty.
   */
  readonly former?: readonly { readonly key: string; readonly folder: string }[]
}

/** The state of one `BackupPlan`. The ID is a replica, such as `db.1`, or a name in parentheses. */
export interface BackupJob extends Meta {
  /** The repository of its last backup, below the target's URL. */
  readonly repository: string
  /** The names of the volumes and paths that it has saved. For missing data, the target corrects this list. */
  readonly volumes: readonly string[]
  /** The schedule's times until this moment are handled. */
  readonly scheduledAfterMs: number
  /** Set while a run must still start. */
  readonly isRequested?: true
  /** When the first request since the last success came, in cluster time. */
  readonly dueSinceMs?: number
  readonly run?: BackupRun
  /** Set from a failure until the next success. `retryAtMs` is in cluster time. */
  readonly failure?: { readonly error: string; readonly count: number; readonly retryAtMs?: number }
  /** The last success. `stoppedMs` is the time from the stop request until the replica ran again. */
  readonly last?: {
    readonly atMs: number
    readonly bytes: number
    readonly stoppedMs?: number
    readonly snapshot?: SavedSnapshot
    /** Set for a check if the target did not let it delete. */
    readonly isAppendOnly?: boolean
  }
  /** The number of its successes. */
  readonly successes?: number
  /** Why the replica does not fail over, although its node is down. Only for display. */
  readonly failoverObstacle?: string
  /** Why the replica could not fail over when its node was last up, and since when in cluster time. */
  readonly unready?: { readonly reason: string; readonly sinceMs: number }
  /** Why other nodes could not run the replica at their last trial, by node ID. */
  readonly unfitNodes?: Readonly<Record<string, string>>
}

/** A published snapshot of a replica. It has all writes before `atMs`, which is `clusterMs` in cluster time. */
export interface SavedSnapshot {
  readonly id: string
  /** See `accessTo`. */
  readonly generation: number
  /** See `subjectOf`. */
  readonly subject: string
  readonly atMs: number
  readonly clusterMs: number
}

/** The steps of a running job, in their order. Only `mode=stop` has the third, and `mode=live` lacks the fourth. */
export const backupSteps = ['preparing', 'copying', 'stopping', 'copying changes', 'finishing'] as const

export interface BackupRun extends CopyProgress {
  readonly step: (typeof backupSteps)[number]
}

export type MoveEnd = Pick<LocalVolume, 'nodeId' | 'hostname'>

/**
 * An image that Skep copies between nodes without a registry, for services labelled `skep.image=local`. Its ID is the
 * digest of the image's config. The record is deleted when no service revision uses the image and no node has it. See
 * `src/features/images/DESIGN.md`.
 */
export interface LocalImage extends Meta {
  readonly platform: Platform
  /** The digest of its manifest. Absent only in a dry run, which stores nothing. */
  readonly manifest?: string
  /** The IDs of the nodes that keep its blobs in Skep's own data. */
  readonly holders: readonly string[]
  /** The IDs of the nodes whose engines had it at the last look. A prune can remove it there at any time. */
  readonly cachedOn: readonly string[]
  /** The running copies, by the ID of the receiving node. Only these nodes may fetch its blobs. */
  readonly copies: Readonly<Record<string, CopyProgress>>
  /** The error of the last failed attempt to copy the image to each node, by node ID. */
  readonly failures: Readonly<Record<string, string>>
  /** Set if `skep prune` has deleted a copy. The image then gets new holders only while a recent spec has it. */
  readonly wasPruned?: true
  /** Set for a registry's image that the leader has taken from a node: the pins that it has verified (`PinnedImage`). */
  readonly pins?: readonly string[]
  /** The IDs of the nodes that have asked for a copy, until it ends. */
  readonly requestedBy?: readonly string[]
}

/** The bytes of a copy. The total grows while the engine requests further layers. */
export interface CopyProgress {
  readonly doneBytes: number
  readonly totalBytes: number
}

/** The singleton object with the swarm's settings. Its ID is the cluster ID. */
export interface Cluster extends Meta {
  readonly spec: SwarmSpec
  /** Determines which features the swarm may use (see cluster-version.ts). Absent means version 1. */
  readonly clusterVersion?: number
  readonly rootCa: RootCa
  /** Signs the certificates of users and of their port. It is not `rootCa`, so that no user can pose as a node. */
  readonly accessCa?: { readonly certPem: string; readonly keyPem: string }
  /** The key of the swarm's account with every ACME server. Absent until the first order. */
  readonly acmeKeyPem?: string
  /** The accounts of `acmeKeyPem`, and those of earlier keys until the leader has closed them. */
  readonly acmeAccounts?: readonly AcmeAccount[]
  /** The last run of `skep keys rotate`. */
  readonly keyRotation?: KeyRotation
  readonly joinTokens: { readonly worker: string; readonly manager: string }
  /** The 32-byte key that encrypts the managers' keys at rest, in base64. Absent without autolock. */
  readonly unlockKey?: string
  /** Null if `swarm init` sent an empty list, as the Docker CLI does by default. The built-in pool is then used. */
  readonly defaultAddressPools: readonly string[] | null
  readonly subnetSize: number
  readonly dataPathPort: number
  /** Removed nodes, whose certificates are no longer accepted. Maps node ID to certificate expiry time (Unix ms). */
  readonly blacklistedCertificates: Readonly<Record<string, number>>
  /** When a complete backup was last taken from a manager. */
  readonly lastBackupMs?: number
  /** Not in Docker's API. */
  readonly backupTarget?: BackupTarget
  /** The earlier keys of a target that was turned off or replaced, until it is set again. Not in Docker's API. */
  readonly leftBackupTarget?: Required<Pick<BackupTarget, 'url' | 'former'>>
  /** Set from the restore of a swarm with a target until `skep backup take-over`. Its original may still run. */
  readonly awaitsTakeOver?: true
  /** The problems that a user has accepted. Never empty. Not in Docker's API. */
  readonly acknowledgements?: readonly Acknowledgement[]
  /** The errors of the leader's loops. Never empty. Not in Docker's API. */
  readonly loopErrors?: readonly LoopError[]
  /** Present while the swarm has the label `skep.notify`. Not in Docker's API. */
  readonly notify?: NotifyState
  /** Present with the label `skep.notify.heartbeat`. `url` is a secret. `error` says why its calls fail. */
  readonly heartbeat?: { readonly url: string; readonly error?: string }
}

export interface AcmeAccount {
  readonly directory: string
  readonly keyPem: string
  /** Absent if the swarm has never logged in there. A thief with the key may have done so. */
  readonly url?: string
  readonly failure?: RetirementFailure
}

/** Why an authority has not closed an account, or not revoked a certificate. */
export interface RetirementFailure {
  readonly text: string
  /** The time of the first failure. */
  readonly sinceMs: number
  /** True if the authority has refused, so that the leader does not try again. */
  readonly isFinal: boolean
}

/** The receiver of notifications, and what it has heard. */
export interface NotifyState {
  /** A secret. */
  readonly url: string
  /** The number of messages that it has accepted. */
  readonly count: number
  /** The problems whose end it has not heard of. `atMs` is when it last heard of each, in Unix ms. */
  readonly announced: readonly { readonly topic: string; readonly text: string; readonly atMs: number }[]
  /** Why the last message failed. */
  readonly error?: string
}

/** A user's word that one occurrence of a problem needs no action. The leader deletes it when the problem ends. */
export interface Acknowledgement {
  /** The problem's ID. */
  readonly id: string
  /** The names of the affected services. They tell the leader where to look for the problem. */
  readonly services: readonly string[]
  readonly atMs: number
}

export interface RootCa {
  readonly certPem: string
  /** Absent if an external CA holds the key. */
  readonly keyPem?: string
  readonly lastForcedRotation: number
  /** Set while a root rotation is in progress. */
  readonly rotation?: RootRotation
}

/** The state of a root CA rotation in progress: the new CA's certificate and key. */
export interface RootRotation {
  readonly certPem: string
  /** Absent if an external CA holds the key. */
  readonly keyPem?: string
  /** The new root certificate, signed by the current root. Certificates issued by the new CA then chain to both. */
  readonly crossSignedPem: string
}

/** Why a service's spec was replaced: an update, a manual rollback, or an automatic rollback after a failed update. */
export type RevisionCause = 'update' | 'rollback' | 'failure'

/** A previous spec of a service. The current spec is stored only in the service itself. */
export interface Revision extends Meta {
  readonly serviceId: string
  /** Numbers the service's specs in order, starting at 1. */
  readonly number: number
  readonly spec: ServiceSpec
  readonly specVersion: number
  /** When this spec took effect. */
  readonly setAtMs: number
  /** Why this spec was replaced. */
  readonly replacedBy: RevisionCause
}

/** An entry in a stack's history: a snapshot of what the stack contained after a deployment. */
export interface Deployment extends Meta {
  readonly stack: string
  /** Numbers the stack's deployments, starting at 1. */
  readonly number: number
  /** When this version of the stack took effect. */
  readonly setAtMs: number
  /** The user who deployed the stack. Absent if this entry records changes made directly to individual services. */
  readonly author?: string
  /** The author's description of the release, such as its Git commit. */
  readonly message?: string
  /** Absent if this entry only records changes of single services. */
  readonly attempt?: Attempt
  readonly networks: readonly NetworkSpec[]
  /** The stack's service specs. They refer to networks, configs and secrets by name instead of ID. */
  readonly services: readonly ServiceSpec[]
  readonly dependencies: readonly Dependency[]
  readonly composeServices?: readonly ComposeService[]
}

/** What the store remembers of a stack's removed service, while its data remains. The ID is its name in lower case. */
export interface RemovedService extends Meta {
  /** See `ServiceData.spec`. */
  readonly spec: ServiceSpec
  /** The targets of the mounts that hold data, although `localVolumes` had no record of them. */
  readonly unrecordedTargets: readonly string[]
}

/** A person or program that may use the API through the port for users. The ID is its name. */
export interface User extends Meta {
  readonly role: UserRole
  /** Empty for an administrator, and for a viewer of all stacks. */
  readonly stacks: readonly string[]
  readonly expiresAtMs: number
  /** The SHA-256 of the user's public key, in hex. */
  readonly fingerprint: string
}

/** The grants that let a stack's deployers use more than its own objects. The ID is the stack's name. */
export interface StackAccess extends Meta {
  /** From `skep grant`, such as `port=443`. */
  readonly grants: readonly string[]
  /** Removed grants of writable paths and volumes. A deployer's links outlast its grant. */
  readonly revoked?: readonly string[]
  /** The digests of the images that were uploaded for the stack, oldest first. */
  readonly images: readonly string[]
}

/** An entry of the audit log. It never contains the body of a request. */
export interface AuditRecord extends Meta {
  /** The name of the log whose limit applies. */
  readonly log: string
  readonly user: string
  readonly from: string
  /** Such as `update service shop_web`. */
  readonly action: string
  readonly stack?: string
  /** `ok`, `failed: REASON` or `refused: REASON`. */
  readonly result: string
  /** The number of refusals that share this record. `updatedAtMs` and `from` are those of the last. */
  readonly count: number
  /** Lets a repeat of the request find that it is done, and which deployment it has begun. Not in the API. */
  readonly request?: RequestKey & { readonly deploymentId?: string }
}

/** The certificate that the leader gets for a host name in a label `skep.http`. The ID is that name. */
export interface HostCertificate extends Meta {
  readonly issued?: IssuedChain & {
    readonly notBeforeMs: number
    readonly renewAtMs: number
    /** When to ask the authority again whether it wants an earlier renewal. */
    readonly reviewAtMs: number
  }
  /** The order in progress, with the key of its certificate. */
  readonly order?: Pick<IssuedChain, 'directory' | 'account' | 'keyPem'> & { readonly url: string }
  readonly failure?: OrderFailure
  /** The certificates that `issued` has replaced. They stay valid, so a rotation of the keys must revoke them too. */
  readonly former?: readonly (IssuedChain & { readonly failure?: RetirementFailure })[]
}

export interface IssuedChain extends ChainAndKey {
  /** The URL of the ACME directory that has issued it. */
  readonly directory: string
  /** The thumbprint of `acmeKeyPem` at the time of the order. Once that key is replaced, this one must go too. */
  readonly account?: string
  readonly notAfterMs: number
}

/** The failed attempts to get a certificate since the last success. */
export interface OrderFailure {
  readonly cause: (typeof orderFailures)[number]
  /** Why the last attempt failed. */
  readonly text: string
  /** The swarm's ACME settings at that time, as JSON. The counts start again when they change. */
  readonly settings: string
  readonly count: number
  readonly refusals: number
  /** The times of the first, the last and the next attempt, by the leader's wall clock. */
  readonly sinceMs: number
  readonly atMs: number
  readonly retryAtMs: number
}

/** Maps each table of the store to the type of its objects. */
export interface Tables {
  readonly services: Service
  readonly revisions: Revision
  readonly deployments: Deployment
  readonly removedServices: RemovedService
  readonly tasks: Task
  readonly nodes: Node
  readonly networks: Network
  readonly secrets: Secret
  readonly configs: Config
  readonly volumes: Volume
  readonly localVolumes: LocalVolume
  readonly volumeMoves: VolumeMove
  readonly backups: BackupJob
  readonly localImages: LocalImage
  readonly certificates: HostCertificate
  readonly clusters: Cluster
  readonly users: User
  readonly stacks: StackAccess
  readonly audit: AuditRecord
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
  'backups',
  'localImages',
  'certificates',
  'services',
  'revisions',
  'deployments',
  'removedServices',
  'tasks',
  'users',
  'stacks',
  'audit',
] as const satisfies readonly TableName[]

/** Marks the swarm-scoped counterparts of the engine's `bridge` and `host` networks. Lists omit them. */
export const predefinedNetworkLabel = 'com.docker.swarm.predefined'

/** The driver option that holds a network's VXLAN IDs, separated by commas. Users can set and read it. */
export const vxlanIdsOption = 'com.docker.network.driver.overlay.vxlanid_list'

/** Returns when the task was created, according to the cluster's clock (see `ClusterClock`). */
export function madeAtMs(task: Pick<Task, 'madeAtMs' | 'createdAtMs'>): number {
  return task.madeAtMs ?? task.createdAtMs
}

/** Name of a task, as clients compose it: `<service>.<slot or node ID>.<task ID>`. */
export function taskName(task: Pick<Task, 'id' | 'slot' | 'nodeId' | 'serviceAnnotations'>): string {
  const slotOrNode = task.slot === 0 ? (task.nodeId ?? '') : String(task.slot)
  return `${task.serviceAnnotations.name}.${slotOrNode}.${task.id}`
}

/** Returns the name under which users know a node. A node that has not described itself yet has only its ID. */
export function hostnameOf({ id, description }: Pick<Node, 'id' | 'description'>): string {
  return description?.Hostname || id
}
