import { overlapCall } from '../wire/calls/overlap-call.js'
import type { VolumeRemoval } from '../wire/calls/volume-calls.js'
import { createAllocatorLoop } from './allocator/allocator.js'
import { AccessControl, authorizingControl } from './access/index.js'
import type { Certificate, NodeCredentials, NodeIdentity, NodeRole } from '../ca/index.js'
import { createControl } from './control/index.js'
import { Attachments } from './control/attachments.js'
import type { ControlContext } from './control/context.js'
import type { Control } from './control/interface.js'
import { findLocalNetworks } from './control/services/resolve-networks.js'
import { createDataLocateLoop } from './data/locate-loop.js'
import { createIdleDataLoop } from './data/idle-loop.js'
import { createAnonymousDatabaseLoop } from './data/anonymous-database-loop.js'
import { createKeptVolumeLoop } from './data/kept-volume-loop.js'
import { createDataReleaseLoop } from './data/release-loop.js'
import { createLeftoverLoop } from './data/leftover-loop.js'
import { createStrayLockLoop } from './data/lock-loop.js'
import { createDataMarkLoop } from './data/mark-loop.js'
import { createDataSearchLoop } from './data/search-loop.js'
import { createDeploymentLoop } from './deployments/deployment-loop.js'
import { checkInit } from './deployments/init-check.js'
import { Dispatcher, type HostProbe } from './dispatcher/index.js'
import type { Env } from '../env/env.js'
import { SerialQueue } from '../env/serial-queue.js'
import type { Web } from '../env/web.js'
import { ChangeFeed } from './events/change-feed.js'
import type { EventLog } from './events/event-log.js'
import type { ApiCaller } from '../model/access/access.js'
import { getCluster } from '../model/cluster/cluster-of.js'
import { SwarmError } from '../model/errors.js'
import type { LogBatch, LogOptions, LogRequest, LogSelector } from '../model/logs/logs.js'
import { getHostname, type Cluster, type Node } from '../model/objects.js'
import { NoLeaderError, type RaftDriver } from '../raft/index.js'
import { requireDriver } from './policy/driver-secrets.js'
import { createFirstFailureLoop } from './orchestrator/first-failure-loop.js'
import { createOverlapLoop } from './orchestrator/overlap/overlap-loop.js'
import type { ManagerContext, ManagerPart } from './part.js'
import { listNodeObstacles, createRebalancerLoop, createSchedulerLoop } from './scheduler/index.js'
import { LoopRunner, type LoopFactory } from './loop/loop.js'
import { noteRemoval } from './data/choices.js'
import type { Store, View } from '../store/store.js'
import { createVolumeMoverLoop } from './transfer/volumes/mover.js'
import type { Connection } from '../wire/index.js'
import { CaServer } from './ca/ca-server.js'
import { bootstrap, completeRecovery, type LeaderNode, type NewCluster, type Recovery } from './bootstrap.js'
import { createEncryptionLoop } from './encryption-loop.js'
import { forwardingControl, gatedControl, extractServiceSpec, type Forward } from './forwarding-control.js'
import { hasNotReachedLeader, LeaderAccess, noLeaderError } from './leader-access.js'
import { readLogs, type LogReaderHost } from './log-reader.js'
import { ManagerMembers, type MemberLog } from './members/manager-members.js'
import { createAcknowledgementLoop } from './problems/acknowledgement-loop.js'
import { orchestratorLoops } from './orchestrator-loops.js'
import { findNodesWithNewRoles, getCurrentRole } from './members/present-role.js'
import { resign, createRoleLoop } from './members/role-manager.js'
import { createRootRotationLoop, clusterTlsInfo, listUnconvergedNodes } from './ca/root-rotation.js'
import type { TunnelRequest } from '../wire/calls/manager-calls.js'
import type { CalleeOf } from '../wire/rpc/index.js'
import { createDataInspector, createOldDataMarker } from '../wire/calls/inspect-data.js'
import type { WhyUnreachable } from './policy/reachable-manager.js'
import { createRetiredFilesLoop } from './retired-files-loop.js'
import { createVersionLoop } from './version-loop.js'
import { createWitnessLoop } from './witness-loop.js'
import { listOperationKinds } from './operation-kinds.js'
import { createKeyRotationLoop } from './key-rotation-loop.js'
import { createOperationLoop } from './operations/operation-loop.js'

/** The part of the Raft driver that a manager uses. */
export type RaftMember = MemberLog & Pick<RaftDriver, 'canReadNow'>

/** The calls that a follower makes to the leader on behalf of agents and log readers. */
export interface LeaderRelay {
  /**
   * Opens the connection over which this follower relays its agents' sessions to the leader.
   * @throws {SwarmError} Unavailable if there is no leader, or it is unreachable.
   */
  readonly dialSessions: () => Promise<Connection>
  /** Calls `Dispatcher.logs` on the leader. */
  readonly logs: (request: LogRequest, signal: AbortSignal) => AsyncIterable<LogBatch>
}

export { noLeaderError } from './leader-access.js'

/** Serves reads and writes from this node's store, and runs the control loops while it is the leader. */
export class Manager implements ManagerContext {
  /** The write API for skepd itself, without checks or audit records. A follower forwards each write to the leader. */
  readonly control: Control
  /** Access control for API callers: gives each one a write API that checks its permissions and audits its writes. */
  readonly access: AccessControl
  /**
   * Writes directly to this manager's store, which works only on the leader. `findLocalNetwork` looks up engine networks
   * on the host that has received the request.
   */
  readonly controlFor: (findLocalNetwork: ControlContext['findLocalNetwork'], caller?: ApiCaller) => Control
  /** Network attachments of standalone containers. Works only on the leader. */
  readonly attachments: Attachments
  readonly dispatcher: Dispatcher
  readonly caServer: CaServer
  readonly members: ManagerMembers
  readonly events: EventLog
  readonly nodeId: string
  readonly parts: readonly ManagerPart[]
  readonly workerParts: ManagerContext['workerParts']
  readonly getCallee: CalleeOf
  readonly getProbe: ManagerContext['getProbe']
  readonly changes: ChangeFeed
  readonly env: Env
  readonly web: Web
  readonly store: Store
  readonly #raft: RaftMember
  readonly #node: LeaderNode
  readonly #newCluster: NewCluster | undefined
  #recovery: Recovery | undefined
  /** Queues starting and stopping the leader's components, because leadership can change before either is done. */
  readonly #transitions = new SerialQueue()
  #loops: LoopRunner | undefined
  #ready = false
  readonly #leader: LeaderAccess
  readonly #relay: LeaderRelay
  #hadLeader = false
  readonly #leadershipListeners = new Set<(hasLeader: boolean) => void>()
  /** Node ID of the most recent leader other than this manager. */
  #formerLeaderId: string | undefined
  /** Raft member ID of the current or most recent leader, kept to detect when the leader changes. */
  #leaderId: string | undefined
  #leaderChange = new AbortController()
  readonly #stopped = new AbortController()

  constructor(
    env: Env,
    store: Store,
    options: {
      readonly raft: RaftMember
      readonly web: Web
      readonly node: LeaderNode
      readonly newCluster: NewCluster | undefined
      readonly recovery?: Recovery | undefined
      /** Forwards a write to the leader. */
      readonly forward: Forward
      /**
       * Throws to refuse a write. It is called only for this manager's own requests, not for those that followers
       * forward.
       */
      readonly mustAllowWrite?: ((name: keyof Control) => void) | undefined
      /** Looks up a host-local network on the engine by name or ID, and returns its name if it exists. */
      readonly findLocalNetwork: (nameOrId: string) => Promise<string | undefined>
      readonly parts: readonly ManagerPart[]
      readonly workerParts: ManagerContext['workerParts']
      readonly leader: LeaderRelay
      readonly getCallee: CalleeOf
      /** This node's log of changes to the store. */
      readonly events: EventLog
      /** This node's TLS credentials, for calls to external CAs. */
      readonly credentials: () => NodeCredentials
      /** See `DispatcherOptions.isOwnAgentAlive`. */
      readonly isOwnAgentAlive: () => boolean
      readonly whyUnreachable: WhyUnreachable
      /** See `DispatcherOptions.getProbe`. */
      readonly getProbe: (nodeId: string) => HostProbe | undefined
    },
  ) {
    this.env = env
    this.web = options.web
    this.store = store
    this.#raft = options.raft
    this.#node = options.node
    this.#newCluster = options.newCluster
    this.#recovery = options.recovery
    this.events = options.events
    this.nodeId = options.node.id
    this.parts = options.parts
    this.getProbe = options.getProbe
    this.workerParts = options.workerParts
    this.getCallee = options.getCallee
    this.changes = new ChangeFeed(store)
    this.members = new ManagerMembers(options.raft, store)
    const operationKinds = listOperationKinds(this.parts)
    this.controlFor = (findLocalNetwork, caller) => {
      const context = {
        findLocalNetwork,
        members: this.members,
        credentials: options.credentials,
        whyUnreachable: options.whyUnreachable,
        requireSecretDriver: (name: string) => requireDriver(this, name),
        web: options.web,
        parts: this.parts,
        operationKinds,
      }
      const control = caller
        ? authorizingControl(env, store, context, caller)
        : createControl(env, store, context)
      return gatedControl(control, store.view)
    }
    this.attachments = new Attachments(env, store)
    this.#leader = new LeaderAccess(env, () => options.raft.leadership.leaderId !== undefined)
    const controlAs = (caller?: ApiCaller) => {
      const { findLocalNetwork } = options
      const forwarding = forwardingControl(
        this.controlFor(findLocalNetwork, caller),
        () => this.members.leads,
        async (name, args) => {
          const localNetworks = await findLocalNetworks(
            { store, findLocalNetwork },
            extractServiceSpec(name, args),
          )
          const write = { name, args, localNetworks, ...(caller && { caller }) }
          return this.#leader.persist(() => options.forward(write), hasNotReachedLeader)
        },
      )
      // Check the cluster version on the follower too, because a leader with an older skepd does not know the newer
      // features that it would have to refuse.
      const gated = gatedControl(forwarding, store.view, options.mustAllowWrite)
      return this.parts.reduce((control, part) => part.wrapControl?.(control, this) ?? control, gated)
    }
    this.control = controlAs()
    this.access = new AccessControl(env, store.view, controlAs)
    this.caServer = new CaServer(env, store, options.credentials, options.whyUnreachable)
    this.#relay = options.leader
    this.dispatcher = new Dispatcher(env, store, {
      managerId: options.node.id,
      dialLeader: () => options.leader.dialSessions(),
      hasRelays: () => this.members.hasOtherManagers(options.node.id),
      isOwnAgentAlive: options.isOwnAgentAlive,
      getProbe: options.getProbe,
      siteSource: this.parts.find((part) => part.siteSource)?.siteSource,
    })
  }

  get view(): View {
    return this.store.view
  }

  get clock(): Store['clock'] {
    return this.store.clock
  }

  /** Whether this manager is the leader and has started all of the leader's components. */
  get isLeading(): boolean {
    return this.#ready && this.members.leads
  }

  /** Returns a node's current role. After a demotion or removal, its certificate still names the old one. */
  getRole(identity: NodeIdentity, certificate?: Certificate): NodeRole | undefined {
    // A follower may not have heard of a recent join or promotion yet, so it trusts a certificate that is newer than
    // the one in its store. The leader's store is always up to date.
    const mayBeNewer = certificate !== undefined && !this.isLeading
    return getCurrentRole(
      this.view,
      identity,
      mayBeNewer ? { certificate, nowMs: this.env.nowMs() } : undefined,
    )
  }

  /** Calls `listener` when nodes are removed or change their role. */
  onRolesChanged(listener: (nodeIds: ReadonlySet<string>) => void): void {
    this.store.watch((commit) => {
      const nodeIds = findNodesWithNewRoles(commit)
      if (nodeIds.size > 0) listener(nodeIds)
    })
  }

  /** Calls `listener` when the swarm's settings change. */
  onSettingsChanged(listener: () => void): void {
    this.store.watch(({ changes }) => changes.some(({ table }) => table === 'clusters') && listener())
  }

  watchLeadership(listener: (hasLeader: boolean) => void): () => void {
    this.#leadershipListeners.add(listener)
    return () => this.#leadershipListeners.delete(listener)
  }

  get rootRotationInProgress(): boolean {
    return this.#cluster().rootCa.rotation !== undefined
  }

  /** The root CA information that `GET /swarm` shows. */
  get tlsInfo() {
    return clusterTlsInfo(this.#cluster().rootCa)
  }

  /** The state of Raft, the manager and its loops, for the daemon's state dump. */
  get diagnosis(): Readonly<Record<string, object>> {
    const { members, removedIds: _removed, ...raft } = this.#raft.status()
    const { nodes, services, tasks } = this.view
    return {
      raft: { ...raft, members: members.map(({ context: _context, ...member }) => member) },
      manager: {
        isLeading: this.isLeading,
        sessions: this.dispatcher.sessionCount,
        nodes: nodes.size,
        services: services.size,
        tasks: tasks.size,
      },
      loops: { loops: this.#loops?.state ?? [] },
    }
  }

  /** Warnings for `/info` about problems that need a user's attention. */
  get warnings(): readonly string[] {
    const cluster = getCluster(this.view)
    if (cluster?.rootCa.rotation === undefined) return []
    const down = listUnconvergedNodes(this.view).filter(({ status }) => status.state !== 'ready')
    if (down.length === 0) return []
    const names = down.map(getHostname).join(', ')
    return [
      `WARNING: the rotation of the root CA waits for nodes that are down: ${names}. It goes on when they are back or removed.`,
    ]
  }

  /**
   * Demotes a manager that is leaving the swarm, and removes it from Raft.
   * @throws {SwarmError} as `resign` in `members/role-manager.ts`.
   */
  resign(nodeId: string): Promise<void> {
    return resign(this.env, this.store, this.members, { nodeId, ownId: this.nodeId })
  }

  managerStatus(node: Node) {
    return this.members.getManagerStatus(node.id)
  }

  /** Records that a user has removed a volume of a node. Works only on the leader. */
  noteRemoval(nodeId: string, removal: VolumeRemoval): Promise<void> {
    return this.store.update((tx) => noteRemoval(tx, nodeId, removal))
  }

  /**
   * Asks a node to open a tunnel to the manager `managerId`.
   * @throws {SwarmError} Unavailable if this manager is not the leader, or the node has no session.
   */
  openTunnel({ nodeId, tunnelId, purpose }: TunnelRequest, managerId: string): void {
    const addr = this.view.nodes.get(managerId)?.managerAddr
    if (addr === undefined) throw new SwarmError('Unavailable', `no address of manager ${managerId} is known`)
    this.dispatcher.openTunnel(nodeId, { type: 'tunnel', tunnelId, addr, purpose })
  }

  /** Streams task logs through the leader, which holds the nodes' sessions. See `readLogs`. */
  logs(
    selector: LogSelector,
    options: LogOptions,
    signal: AbortSignal,
    isRestricted = false,
  ): AsyncIterable<LogBatch> {
    const host: LogReaderHost = {
      view: this.view,
      read: (request, until) =>
        (this.members.leads ? this.dispatcher : this.#relay).logs(
          { ...request, ...(isRestricted && { isRestricted }) },
          until,
        ),
      leaderChanged: () => this.#leaderChange.signal,
      stopped: this.#stopped.signal,
    }
    return readLogs(this.env, host, selector, options, signal)
  }

  /** Whether a request can skip `ready` and `readBarrier`. */
  get canRespondNow(): boolean {
    return !this.#stopped.signal.aborted && this.#isServing() && this.#raft.canReadNow
  }

  /**
   * Resolves when reads of `view` show all that was committed before the call.
   * @throws {SwarmError} Unknown when there is no leader.
   */
  readBarrier(): Promise<void> {
    return this.#leader.persist(
      () => this.#raft.readIndex(),
      (error) => error instanceof NoLeaderError,
    )
  }

  /**
   * Resolves when there is a leader and the cluster is bootstrapped, so that requests can be served.
   * @throws {SwarmError} Unknown if there is no leader.
   */
  async ready(): Promise<void> {
    // Fast path, because every request calls this.
    if (this.#isServing()) return
    await this.#leader.persist(
      () => (this.#isServing() ? Promise.resolve() : Promise.reject(new NotServingError())),
      (error) => error instanceof NotServingError,
    )
  }

  /** Raft calls this whenever the leader changes. `leads` is true if this manager is now the leader. */
  onLeadership(leads: boolean): void {
    this.#leader.onChange(this.#hadLeader)
    const { leaderId } = this.#raft.leadership
    this.#hadLeader = leaderId !== undefined
    for (const listener of this.#leadershipListeners) listener(this.#hadLeader)
    if (leaderId !== undefined && leaderId !== this.#leaderId) {
      this.#leaderId = leaderId
      this.#leaderChange.abort()
      this.#leaderChange = new AbortController()
    }
    if (!leads) {
      this.store.leadershipLost()
      // A new member learns its leader's Raft ID before the member list. So also resolve that ID when the leader is
      // lost.
      const leaderNodeId = this.members.list().find(({ id }) => id === this.#leaderId)?.nodeId
      // Remember who leads, in case we take over from it. Skip our own ID, which Raft can report before `leads` is
      // true.
      if (leaderNodeId !== this.nodeId) this.#formerLeaderId = leaderNodeId ?? this.#formerLeaderId
      this.dispatcher.leaderChanged()
    }
    void this.#transitions.run(() => (leads ? this.#startLeading() : this.#stopLeading()))
  }

  async stop(): Promise<void> {
    this.#stopped.abort()
    this.#leader.stop()
    await this.#transitions.run(() => this.#stopLeading())
    await this.dispatcher.close()
  }

  /**
   * Whether this manager can serve requests. A leader can once its components have started. A follower can once it
   * knows the leader and has the cluster object in its store.
   */
  #isServing(): boolean {
    const { isLeader, leaderId } = this.#raft.leadership
    return isLeader ? this.#ready : leaderId !== undefined && this.store.view.clusters.size > 0
  }

  #cluster(): Cluster {
    const cluster = getCluster(this.store.view)
    if (cluster === undefined) throw noLeaderError('Unknown')
    return cluster
  }

  async #startLeading(): Promise<void> {
    if (this.#loops !== undefined || !this.members.leads) return
    if (this.#formerLeaderId === undefined) this.store.clock.resume()
    try {
      const isMember = (nodeId: string) => this.members.has(nodeId)
      await bootstrap(this.env, this.store, this.#newCluster, this.#node, isMember)
      if (this.#recovery !== undefined) await completeRecovery(this.store, this.#recovery, this.parts)
      this.#recovery = undefined
    } catch (error) {
      // Leadership was lost while initializing the cluster's objects. The next leader tries again.
      this.env.log.warn({ err: error }, 'could not take up leadership of the swarm')
      return
    }
    this.#loops = new LoopRunner(this.env, this.store, this.#controlLoops())
    const errors = this.#loops.start()
    this.dispatcher.start(this.#formerLeaderId, errors.createSink('dispatcher'))
    this.#ready = true
    this.env.log.info({ node: this.nodeId }, 'this manager leads the swarm')
  }

  #controlLoops(): readonly LoopFactory[] {
    const { env, getCallee, parts } = this
    return [
      ...orchestratorLoops,
      createAllocatorLoop,
      createSchedulerLoop,
      createRebalancerLoop,
      createStrayLockLoop,
      createDataSearchLoop(createDataInspector(env, getCallee)),
      createVolumeMoverLoop(listNodeObstacles, getCallee, {
        fetchFiles: parts.find((part) => part.fetchFiles)?.fetchFiles,
        admitRestore: (tx, move) => parts.forEach((part) => part.admitRestore?.(tx, move)),
      }),
      createOperationLoop(this, listOperationKinds(parts)),
      createKeyRotationLoop(this),
      createDataLocateLoop(createDataInspector(env, getCallee)),
      createDataReleaseLoop(createDataInspector(env, getCallee)),
      createIdleDataLoop(createDataInspector(env, getCallee)),
      createKeptVolumeLoop(createDataInspector(env, getCallee)),
      createAnonymousDatabaseLoop(createDataInspector(env, getCallee)),
      createDataMarkLoop(createOldDataMarker(getCallee)),
      createLeftoverLoop(getCallee),
      createFirstFailureLoop((...request) => this.logs(...request)),
      createOverlapLoop((nodeId, taskId, signal) =>
        getCallee(nodeId).call(overlapCall, { taskId }, { signal }),
      ),
      createDeploymentLoop(
        (...request) => this.logs(...request),
        [checkInit, ...parts.flatMap((part) => part.deploymentCheck ?? [])],
        parts,
      ),
      createRetiredFilesLoop,
      createVersionLoop,
      createEncryptionLoop,
      createAcknowledgementLoop(this),
      ...parts.flatMap((part) => part.loops?.(this) ?? []),
      createRoleLoop(this.members, this.nodeId),
      createWitnessLoop(this.members, this.web, this.nodeId),
      createRootRotationLoop,
    ]
  }

  async #stopLeading(): Promise<void> {
    if (this.#loops === undefined) return
    const loops = this.#loops
    this.#loops = undefined
    this.#ready = false
    await Promise.all([loops.stop(), this.dispatcher.stop()])
  }
}

/** The manager is starting, or there is no leader. */
class NotServingError extends Error {
  override readonly name = 'NotServingError'
}
