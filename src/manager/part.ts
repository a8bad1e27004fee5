// The interface between a manager and Skep's features, such as backups and the reverse proxy. The core never
// imports a feature. Instead, each feature provides a `ManagerPart` with hooks that the core calls.

import type { TSchema } from 'typebox'
import type { Env } from '../env/env.js'
import type { IoEnv } from '../env/io.js'
import type { Web } from '../env/web.js'
import type { Node, StackCopyTerms, Task } from '../model/objects.js'
import type { Traffic } from '../model/services/sites.js'
import type { ServiceSpec, Spec } from '../model/spec/index.js'
import type { Store, Tx, View } from '../store/store.js'
import type { ServeDashboard } from '../wire/calls/dashboard-call.js'
import type { Call, CalleeOf, Caller, Handler } from '../wire/rpc/index.js'
import type { ControlPart } from './control/context.js'
import type { Control, StackSpec } from './control/interface.js'
import type { DeploymentCheck } from './deployments/check.js'
import type { HostProbe } from './dispatcher/index.js'
import type { SiteSource } from './dispatcher/session.js'
import type { ChangeFeed } from './events/change-feed.js'
import type { LoopFactory } from './loop/loop.js'
import type { ManagerMembers } from './members/manager-members.js'
import type { OperationKind } from './operations/kind.js'
import type { ProblemPart } from './problems/problem.js'
import type { FetchFiles } from './transfer/volumes/move-step.js'
import type { TryKey } from '../env/error-boundary.js'

/**
 * The hooks that a feature adds to a manager. Only one feature may provide each of `readTraffic`, `siteSource`,
 * `fetchFiles` and `watchLeader`.
 */
export interface ManagerPart extends ProblemPart, ControlPart {
  /** The control loops, which run while the manager leads. */
  loops?(manager: ManagerContext): readonly LoopFactory[]
  /** The kinds of operations that the feature runs. */
  readonly operationKinds?: readonly OperationKind<ManagerContext>[]
  /** Runs after a restore of the swarm or a forced new cluster, before any loop acts on a state that may be old. */
  afterRecovery?(tx: Tx): void
  /** An extra check that helps decide whether a stack's deployment has worked. */
  readonly deploymentCheck?: DeploymentCheck
  /**
   * Starts work that runs on every manager, whether it leads or not.
   * @returns a function that ends the work, and never rejects.
   */
  observe?(manager: ManagerContext, disk: ManagerDisk): () => Promise<void>
  /** The handlers of calls from nodes. */
  calls?(server: ManagerCallServer): readonly Handler[]
  /** Wraps the writes on the manager that the client talks to, before they go to the leader. */
  wrapControl?(control: Control, manager: ManagerContext): Control
  /**
   * Rewrites a stack before anything checks or deploys it. `admitService` must refuse what this removes.
   * @param asCopy see `Control.deployStack`.
   * @returns undefined to leave the stack as it is. The plan shows the notes.
   */
  adaptStack?(
    view: View,
    name: string,
    stack: StackSpec,
    asCopy?: StackCopyTerms,
  ): { readonly stack: StackSpec; readonly notes: readonly string[] } | undefined
  /** Returns the `Warnings` of a service update. Docker's clients show them, but do not read the status. */
  updateWarnings?(view: View, spec: ServiceSpec): readonly string[]
  /** Says what a drain does to a task that the feature manages. Undefined leaves the forecast to the core. */
  forecastDeparture?(view: View, task: Task): DepartureForecast | undefined
  /** Asks the proxies for the traffic of these services in the last minute. */
  readTraffic?(view: View, getCallee: CalleeOf, serviceIds: readonly string[]): Promise<SiteTraffic>
  /** Supplies the HTTP routes and certificates that nodes need for the reverse proxy. */
  readonly siteSource?: (view: View, tryKey: TryKey) => SiteSource
  /** Downloads the files of a restore from the backups. */
  readonly fetchFiles?: FetchFiles
  /** Watches whether the swarm has a leader, so that users can be notified if it has none. */
  readonly watchLeader?: (env: IoEnv, node: WatchingNode) => LeaderWatch
}

/** A manager's own files, which its data key encrypts. A demotion deletes them, and backups leave them out. */
export interface ManagerDisk {
  /** @returns undefined if the file does not exist. @throws {SealError} if it is damaged. */
  read(name: string): string | undefined
  /** Replaces a file atomically. */
  write(name: string, content: string): Promise<void>
}

export interface DepartureForecast {
  /** With `be stranded`, `skep drain` refuses. */
  readonly outcome: 'wait' | 'be stranded'
  readonly reason: string
}

export interface SiteTraffic {
  /** By service ID. Contains only the services that the proxy serves, and only if a proxy has responded. */
  readonly sites: ReadonlyMap<string, Traffic>
  /** Why the counts of some proxies are missing. */
  readonly warnings: readonly string[]
}

/** The manager, as its features use it. */
export interface ManagerContext {
  readonly env: Env
  readonly web: Web
  readonly store: Store
  readonly view: View
  /** skepd's own writes, without checks of access or audit records. */
  readonly control: Control
  readonly changes: ChangeFeed
  readonly nodeId: string
  readonly getCallee: CalleeOf
  /** Undefined if the node's host cannot be probed. */
  readonly getProbe: (nodeId: string) => HostProbe | undefined
  readonly parts: readonly ManagerPart[]
  /** The features' counterparts in this node's worker role, so that a feature can reach its own state there. */
  readonly workerParts: readonly { readonly shared?: object }[]
  managerStatus(node: Node): ReturnType<ManagerMembers['getManagerStatus']>
  readBarrier(): Promise<void>
  /** Calls `listener` when this manager gains or loses a leader, or Raft's term changes. @returns ends the calls. */
  watchLeadership(listener: (hasLeader: boolean) => void): () => void
}

export interface ManagerCallServer<M = ManagerContext> {
  /** Returns a handler that runs only on the leader. A follower forwards the call. */
  readonly onLeader: <Request extends TSchema, Reply extends TSchema>(
    call: Call<Request, Reply>,
    run: (request: Spec<Request>, manager: M, caller: Caller) => Spec<Reply> | Promise<Spec<Reply>>,
  ) => Handler
  /** Returns this node's manager, whether it leads or not. @throws {SwarmError} Unavailable until it has started. */
  readonly started: () => M
  /** Absent if the node has no API. */
  readonly serveDashboard?: ServeDashboard | undefined
}

/** Is notified when the swarm loses or gains a leader. It keeps running while the manager is paused. */
export interface LeaderWatch {
  /** @param view may belong to a manager that has stopped. */
  onLeadership(view: View, hasLeader: boolean): void
  stop(): void
}

/** The node on which a `LeaderWatch` runs. */
export interface WatchingNode {
  readonly nodeId: string
  /** Whether this node's last notification to users said that there is no leader. */
  readonly isAnnounced: () => boolean
  /** Changes `isAnnounced` at once, and resolves when the new value is on disk. */
  readonly remember: (isAnnounced: boolean) => Promise<void>
  /** Says why the manager has paused. Empty if it runs. */
  readonly pauseReason: () => string
}
