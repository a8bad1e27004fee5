import type { Duplex } from 'node:stream'
import type { Control } from '../manager/control/interface.js'
import type { PortMapping } from '../worker/dataplane/local-endpoint.js'
import type { Finding } from '../worker/doctor/index.js'
import type { HostEngine } from '../worker/engine/interface.js'
import type { ChangeFeed } from '../manager/events/change-feed.js'
import type { EventLog } from '../manager/events/event-log.js'
import type { SocketMounts } from '../worker/executor/socket-mounts/index.js'
import type { LogBatch, LogOptions, LogSelector } from '../model/logs.js'
import type { Node } from '../model/objects.js'
import type { SwarmInitRequest, SwarmJoinRequest } from '../model/spec/index.js'
import type { ContainerAttachments } from '../node/attachments/container-attachments.js'
import type { Backup } from '../node/backup/backup.js'
import type { BackupManifest } from '../node/backup/format.js'
import type { NodeStatus } from '../node/status.js'
import type { BackupRequest, Recovered, RecoverRequest, RestoreRequest } from '../node/recovery.js'
import type { ClusterClock } from '../store/cluster-clock.js'
import type { View } from '../store/store.js'

/** What the HTTP routes need of the rest. `src/node` provides it; route tests fake it. */
export interface Backend {
  readonly swarm: SwarmBackend
  readonly engine: HostEngine
  readonly network: NetworkBackend
  /** Absent on the simulated engine. */
  readonly socketMounts?: SocketMounts | undefined
  readonly daemon: DaemonFacts
  /** Looks for faults of this node. Never rejects. */
  readonly examine: () => Promise<readonly Finding[]>
}

/** This node's part in the networks between the nodes. */
export interface NetworkBackend {
  /**
   * Compares the kernel with what the swarm's networks need here; repairs nothing.
   * @param network name or ID; absent: all, and what they share.
   * @throws {SwarmError} NotFound when this node has no container in that network.
   */
  diff(network: string | undefined): Promise<NetworkDiff>
  /** Ports of this host that lead to one container, by each address that the container has in its networks. */
  hostPorts(): ReadonlyMap<string, readonly PortMapping[]>
}

export interface NetworkDiff {
  /** Why this node carries no networks of the swarm; else empty. */
  readonly problem: string
  /** What an operator should know, one sentence each. */
  readonly warnings: readonly string[]
  /** Differences that were repaired since the daemon started. */
  readonly repaired: number
  /** `network` is a name, or `host` for what all networks share. */
  readonly differences: readonly { readonly network: string; readonly what: string }[]
}

/** This node's part in a cluster. Behaviour: moby daemon/cluster. */
export interface SwarmBackend {
  /** What `/info` and the ping's header say of this node. Never throws. */
  status(): NodeStatus
  /** Waits a few seconds at most for a node that has just restarted to become active. */
  settled(): Promise<void>
  /** @returns the node ID. */
  init(request: SwarmInitRequest): Promise<string>
  join(request: SwarmJoinRequest): Promise<void>
  leave(force: boolean): Promise<void>
  unlock(key: string): Promise<void>
  /** Makes a new cluster out of what this manager has. @throws {SwarmError} FailedPrecondition with a leader. */
  recover(request: RecoverRequest): Promise<Recovered>
  /** @throws {SwarmError} Unknown without a leader, unless `stale`; InvalidArgument where a key is missing. */
  backup(request: BackupRequest): Promise<Backup>
  /** @throws {SwarmError} InvalidArgument when the archive is no whole backup, or of another address. */
  restore(archive: AsyncIterable<Uint8Array>, request: RestoreRequest): Promise<BackupManifest>
  /**
   * The manager on this node, ready to be read: all that was committed before the call is in its `view`.
   * @throws {SwarmError} Unavailable with Docker's text when this node is no manager or is locked;
   *   Unknown when there is no leader.
   */
  manager(): Promise<ManagerBackend>
  /**
   * The local replica without waiting for anything, if this node is a manager: for events and `/info`,
   * which answer without a leader too.
   */
  localManager(): ManagerBackend | undefined
  /**
   * A connection with the engine of another node, for one request about a container of one of its tasks.
   * @param purpose who does what, for the node's log.
   * @throws {SwarmError} Unavailable when the node cannot be reached, or this one is no manager.
   */
  connectToEngine(nodeId: string, purpose: string): Promise<Duplex>
  /** Containers of this node that no task made, in networks of the cluster. Undefined outside of a cluster. */
  readonly attachments:
    | Pick<
        ContainerAttachments,
        'build' | 'create' | 'start' | 'connect' | 'update' | 'releaseStopped' | 'networksOf'
      >
    | undefined
}

export interface ManagerBackend {
  readonly view: View
  /** By which the tasks in `view` were noted: see `ClusterClock`. */
  readonly clock: Pick<ClusterClock, 'nowMs'>
  readonly events: EventSource
  readonly changes: ChangeFeed
  /** Leadership and reachability of a manager's node; undefined for workers. */
  managerStatus(node: Node): ManagerStatus | undefined
  readonly rootRotationInProgress: boolean
  /** What `GET /swarm` shows: the root's PEM, and base64 of its subject's and public key's DER. */
  readonly tlsInfo: {
    readonly TrustRoot: string
    readonly CertIssuerSubject: string
    readonly CertIssuerPublicKey: string
  }
  readonly control: Control
  /**
   * Log messages of all matching tasks, wherever they run or ran, and whoever leads. Ends when the logs do or, when
   * following, with `signal`. May reject in the middle with what is missing: `warning: incomplete log stream. …`;
   * a follower is told of nodes that are away instead.
   */
  logs(selector: LogSelector, options: LogOptions, signal: AbortSignal): AsyncIterable<LogBatch>
}

/** What happens to the objects of the cluster, and what happened. */
export type EventSource = Pick<EventLog, 'listen' | 'range'>

export interface ManagerStatus {
  readonly leader: boolean
  readonly reachability: 'unknown' | 'unreachable' | 'reachable'
  readonly addr: string
  /** Entries of the log that it has yet to confirm. Only the leader knows. */
  readonly lag?: number
}

export interface DaemonFacts {
  /** Skep's own version: `0.1.0`. */
  readonly version: string
  readonly gitCommit: string
  /** Node name as in `docker info`. */
  readonly hostname: string
  readonly dataRoot: string
  readonly debug: boolean
  readonly labels: readonly string[]
}
