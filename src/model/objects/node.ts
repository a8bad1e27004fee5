import type { DataPathDescription } from '../networks/data-path.js'
import type { DiskPressure } from '../nodes/disk.js'
import type { NodeCondition } from '../nodes/node-condition.js'
import type { LoopError } from '../problems/loop-errors.js'
import type { NodeDescription, NodeSpec } from '../spec/index.js'
import type { Meta } from './meta.js'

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
    /** If the node is down, and was disconnected before: since when, in cluster time. */
    readonly disconnectedAtMs?: number
    /** Indicates whether a `disconnected` node's containers still run. A `down` node keeps only `engine-stopped`. */
    readonly evidence?: Evidence
    /** Set if the node itself reported that it is going down: it left the swarm, or its host or engine stopped. */
    readonly wasAnnounced?: true
  }
  readonly certificate?: NodeCertificate
  /** The address of a manager's cluster port, such as `10.0.0.1:2377`. Absent on workers. */
  readonly managerAddr?: string
  /** Set for a manager that only votes in Raft. It has no cluster state, serves no requests and runs no tasks. */
  readonly witness?: true
  /** The skepd version that the node last reported. Absent until its first session. */
  readonly build?: Build
  /** The node's own report of its overlay networking. */
  readonly dataPath?: DataPathDescription
  /** Set while the node reports that one of its disks is nearly full. */
  readonly diskPressure?: DiskPressure
  /** The faults that the node has found on its host, and that affect services. Never empty. */
  readonly conditions?: readonly NodeCondition[]
  /** The errors of the agent's control loops. */
  readonly loopErrors?: readonly LoopError[]
  /**
   * The Raft index at which the node first reported its overlay address, and its WireGuard key, keyed by those values.
   * It breaks the tie if two nodes claim the same address or key.
   */
  readonly claimedSince?: Readonly<Record<string, number>>
  /** The public WireGuard key that the node had when the last `skep keys rotate` began. */
  readonly retiredPublicKey?: string
  /** The node's unique number in overlay networking, assigned by the allocator (see `DataPathNode`). */
  readonly index?: number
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

/** Identifies a node. With the hostname, messages can still name the node after its removal. */
export interface NodeRef {
  readonly nodeId: string
  readonly hostname: string
}

/** Returns the name under which users know a node. A node that has not described itself yet has only its ID. */
export function getHostname({ id, description }: Pick<Node, 'id' | 'description'>): string {
  return description?.Hostname || id
}
