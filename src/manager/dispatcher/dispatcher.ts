import { isDeepStrictEqual } from 'node:util'
import { Budget } from '../../env/budget.js'
import type { Env } from '../../env/env.js'
import { ErrorBoundary, type FailureSink, type TryKey } from '../../env/error-boundary.js'
import { getOrInsert } from '../../env/maps.js'
import { getCluster } from '../../model/cluster/cluster-of.js'
import { epochProblem } from '../../model/cluster/data-format.js'
import { clusterError, hasCode, SwarmError } from '../../model/errors.js'
import type { LogBatch, LogRequest } from '../../model/logs/logs.js'
import type { StopScope } from '../../model/nodes/node-absence.js'
import type { NodeFacts } from '../../model/nodes/node-facts.js'
import { createdClusterMs, type TaskReport } from '../../model/objects.js'
import { checkedDataPath } from '../../model/networks/peer-checks.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { TableChange } from '../../store/apply.js'
import { recordContainerStop } from '../policy/stop-service.js'
import { recordChangedFiles } from '../data/changed-files.js'
import { recordMarkers } from '../data/copies.js'
import { recordInit } from '../data/failed-init.js'
import type { Change, Commit, Store, Tx, View } from '../../store/store.js'
import {
  CloseCode,
  type AgentMessage,
  type Connection,
  type LogFrame,
  type LostNode,
  type ManagerMessage,
  type TunnelMessage,
  type SessionMessage,
} from '../../wire/index.js'
import { ChangeDelivery } from '../loop/hooks.js'
import { isLeadershipError } from '../loop/work.js'
import type { HostProbe } from './absence.js'
import { concernsNode } from './assignment-set.js'
import { DirectSessions } from './direct-sessions.js'
import { LogBroker } from './logs/log-broker.js'
import { NetworkFeed } from './networks/network-feed.js'
import { NodeLiveness } from './node-liveness.js'
import { PushQueue } from './push-queue.js'
import { RelayLink } from './relay/relay-link.js'
import { SessionRelay } from './relay/session-relay.js'
import { listNeededImages, recordPruned } from './needed-images.js'
import { SessionFacts, affectsSession } from './session-facts.js'
import { Session, type SessionHost, type SiteSource } from './session.js'
import { StoreWriter } from './store-writer.js'
import { mergeReportedStatus } from './task-status.js'

/** Identity of the other end of a connection, proven by its certificate. */
export interface PeerIdentity {
  readonly nodeId: string
}

export interface DispatcherOptions {
  /**
   * Creates the source of the HTTP routes and certificates that nodes need for Skep's reverse proxy. Each term of
   * leadership needs a new source, because a source sees no commits between terms. Without it, proxies get no routes.
   */
  readonly siteSource?: ((view: View, tryKey: TryKey) => SiteSource) | undefined
  /** Node ID of this manager. It is recorded in each task status that this manager accepts. */
  readonly managerId: string
  /** Opens a connection to the leader's `acceptRelay`. Without it, only the leader serves sessions. */
  readonly dialLeader?: () => Promise<Connection>
  /** Whether another manager is available to relay the sessions that the leader redirects. Default: false. */
  readonly hasRelays?: () => boolean
  /** Whether the agent in this manager's process is running. If so, its node counts as alive even without a session. */
  readonly isOwnAgentAlive?: () => boolean
  /** Returns a probe that checks whether a node's host is up, or undefined if that host cannot be probed. */
  readonly getProbe?: (nodeId: string) => HostProbe | undefined
}

type StatusReport = Extract<AgentMessage, { readonly type: 'status' }>
type RefusedStatus = Extract<ManagerMessage, { readonly type: 'status-ack' }>['refused'][number]
type Hello = Extract<AgentMessage, { readonly type: 'hello' }>

const notLeaderText = 'this manager does not lead the swarm'

/** Heartbeats are scheduled at multiples of this interval, so that they arrive in batches. */
const beatStepMs = 100
/** Without a limit, two hosts that share a certificate would keep replacing each other's session. */
const registrationLimits = { perSecond: 1, burst: 7 }

/**
 * The manager's side of all agent sessions: node liveness, assignments, task statuses and logs. The leader serves
 * sessions between `start` and `stop`. Followers relay them to the leader.
 *
 * Behaviour: moby/swarmkit manager/dispatcher/dispatcher.go. See DESIGN.md for the differences.
 */
export class Dispatcher {
  readonly #env: Env
  readonly #store: Store
  readonly #options: DispatcherOptions
  readonly #relay: SessionRelay | undefined
  #term: Term | undefined

  constructor(env: Env, store: Store, options: DispatcherOptions) {
    this.#env = env
    this.#store = store
    this.#options = options
    if (options.dialLeader === undefined) return
    this.#relay = new SessionRelay(env, {
      dial: options.dialLeader,
      leads: () => this.#term !== undefined,
      serve: (connection, peer) => this.accept(connection, peer, peer.addr),
    })
  }

  /**
   * Starts serving sessions after this manager becomes the leader.
   * @param formerLeaderId node ID of the previous leader, which is presumed lost.
   */
  start(formerLeaderId?: string, sink?: FailureSink): void {
    if (this.#term !== undefined) return
    const lost = this.#relay?.recentlyLost() ?? []
    const former = formerLeaderId === undefined ? [] : [{ nodeId: formerLeaderId, agoMs: 0 }]
    this.#term = new Term(this.#env, this.#store, this.#options, [...former, ...lost], sink)
    this.#relay?.leaderChanged()
  }

  /** Call this when the manager loses leadership. Closes the sessions it served as leader and stops its writes. */
  stop(): Promise<void> {
    this.#term?.stop()
    this.#term = undefined
    return Promise.resolve()
  }

  /** Number of nodes with a session. 0 if this manager does not lead. */
  get sessionCount(): number {
    return this.#term?.sessionCount ?? 0
  }

  /** The managers that nodes can connect to. Empty if this manager is not the leader. */
  get managers(): SessionMessage['managers'] {
    return this.#term?.managers ?? []
  }

  /** Reconnects relayed sessions after the leader changes or is lost. */
  leaderChanged(): void {
    this.#relay?.leaderChanged()
  }

  /** Shuts down the dispatcher, including its relay. */
  async close(): Promise<void> {
    await this.stop()
    await this.#relay?.stop()
  }

  /** Accepts an agent's connection, and serves its session or relays it to the leader. */
  accept(connection: Connection, identity: PeerIdentity, remoteAddress: string): void {
    if (this.#term !== undefined) this.#term.accept(connection, identity, remoteAddress)
    else if (this.#relay !== undefined)
      this.#relay.accept(connection, { nodeId: identity.nodeId, addr: remoteAddress })
    else connection.close(CloseCode.NotLeader, notLeaderText)
  }

  /** Serves the sessions that another manager relays. */
  acceptRelay(connection: Connection, identity: PeerIdentity): void {
    if (this.#term === undefined) connection.close(CloseCode.NotLeader, notLeaderText)
    else this.#term.acceptRelay(connection, identity)
  }

  /**
   * Asks a node to open a tunnel to a manager.
   * @throws {SwarmError} Unavailable if this manager is not the leader, or the node has no session.
   */
  openTunnel(nodeId: string, message: TunnelMessage): void {
    if (this.#term === undefined) throw clusterError('Unavailable', notLeaderText)
    this.#term.openTunnel(nodeId, message)
  }

  /**
   * Streams the logs of all matching tasks from their nodes. Without `follow`, the stream is ordered by time and ends
   * by itself. `signal` ends it in either case.
   * @throws {SwarmError} InvalidArgument for an empty selector; Unavailable if this manager is not, or no longer, the
   * leader; Unknown (`warning: incomplete log stream. …`) at the end if some logs are missing.
   */
  async *logs(request: LogRequest, signal: AbortSignal): AsyncIterable<LogBatch> {
    if (request.selector.serviceIds.length === 0 && request.selector.taskIds.length === 0)
      throw clusterError('InvalidArgument', 'log selector must not be empty')
    if (this.#term === undefined) throw new SwarmError('Unavailable', notLeaderText)
    yield* this.#term.logs.read(request, signal)
  }
}

/** The dispatcher's state during one term of leadership. */
class Term implements SessionHost {
  readonly errors: ErrorBoundary
  readonly logs: LogBroker
  readonly networks: NetworkFeed
  readonly sites: SiteSource | undefined
  readonly #env: Env
  readonly #store: Store
  readonly #options: DispatcherOptions
  readonly #writer: StoreWriter
  readonly #liveness: NodeLiveness
  readonly #facts: SessionFacts
  /** By node ID. */
  readonly #registrations = new Map<string, Budget>()
  readonly #unwatch: () => void
  /** All connections, including those that have not sent `hello` yet. */
  readonly #connections = new Set<Session>()
  readonly #direct: DirectSessions
  /** Connections from managers that relay sessions. */
  readonly #links = new Set<RelayLink>()
  /** The one valid session of each node. */
  readonly #sessions = new Map<string, Session>()
  readonly #queue: PushQueue
  readonly #statusErrors: ErrorBoundary
  readonly #siteErrors: ErrorBoundary
  readonly #changes: ChangeDelivery

  /** @param lost nodes whose connections broke before this manager became the leader. */
  constructor(
    env: Env,
    store: Store,
    options: DispatcherOptions,
    lost: readonly LostNode[],
    sink: FailureSink | undefined,
  ) {
    this.errors = new ErrorBoundary(env, { sink, retry: (id) => this.#retry(id) })
    // To retry a status that could not be stored, resend the node's assignments. The node then sees that the managers
    // lack the status, and reports it again.
    this.#statusErrors = new ErrorBoundary(env, {
      sink,
      retry: (id) => this.#resend(store.view.tasks.get(id)?.nodeId ?? ''),
    })
    this.#changes = new ChangeDelivery(env, sink, (change) => this.#onChange(change))
    this.#env = env
    this.#store = store
    this.#options = options
    this.#writer = new StoreWriter(env, store)
    this.#facts = new SessionFacts(store.view, options.managerId)
    this.#liveness = new NodeLiveness(env, store, this.#writer, {
      isAlive: (nodeId) => nodeId === options.managerId && options.isOwnAgentAlive?.() === true,
      configuredPeriodMs: () => this.#facts.configuredPeriodMs,
      getProbe: (nodeId) => options.getProbe?.(nodeId),
      onSilent: (nodeId) => this.#sessions.get(nodeId)?.close(CloseCode.Silent, 'heartbeat failure'),
    })
    this.logs = new LogBroker(env, store.view, (nodeId) => this.#openSession(nodeId))
    this.#queue = new PushQueue(env, {
      sessionMessage: ({ id, nodeId }) => {
        const node = store.view.nodes.get(nodeId)
        return node && this.#facts.message(id, node)
      },
      tryKey: this.errors.tryKey,
      onOpened: (nodeId) => this.logs.onNodeOpened(nodeId),
    })
    this.networks = new NetworkFeed(
      env,
      store,
      {
        onTables: (nodeId) => this.#pushOpen(this.#sessions.get(nodeId)),
        onDrained: (taskId) => this.#pushTask(taskId, store.view.tasks.get(taskId)?.nodeId),
        onRepaired: () => this.#sessions.forEach((session) => this.#resend(session.nodeId)),
      },
      sink,
    )
    const retrySites = () => this.sites?.invalidate().forEach((id) => this.#pushOpen(this.#sessions.get(id)))
    this.#siteErrors = new ErrorBoundary(env, { sink, retry: retrySites })
    this.sites = options.siteSource?.(store.view, this.#siteErrors.tryKey)
    this.#liveness.start(this.#facts.heartbeatPeriodMs)
    this.#liveness.lostBefore(lost)
    this.#direct = new DirectSessions(env, () => options.hasRelays?.() === true)
    this.#unwatch = store.watch((commit) => this.#onCommit(commit))
  }

  get sessionCount(): number {
    return this.#sessions.size
  }

  get managers(): SessionMessage['managers'] {
    return this.#facts.managers
  }

  openTunnel(nodeId: string, message: TunnelMessage): void {
    const session = this.#openSession(nodeId)
    if (session === undefined) throw clusterError('Unavailable', `node ${nodeId} is not available`)
    session.send(message)
  }

  stop(): void {
    this.#unwatch()
    for (const part of [this.errors, this.#statusErrors, this.#siteErrors, this.#changes]) part.stop()
    this.#liveness.stop()
    this.#direct.stop()
    this.#writer.stop()
    this.logs.stop()
    this.networks.stop()
    this.#sessions.clear()
    for (const session of this.#connections) session.close(CloseCode.NotLeader, 'node must disconnect')
    for (const link of this.#links) link.close(CloseCode.NotLeader, 'this manager no longer leads the swarm')
  }

  accept(connection: Connection, { nodeId }: PeerIdentity, addr: string): void {
    const session = this.#serve(connection, nodeId, addr)
    if (session !== undefined && nodeId !== this.#options.managerId) this.#direct.add(session)
  }

  acceptRelay(connection: Connection, { nodeId: relayId }: PeerIdentity): void {
    const link = new RelayLink(this.#env, connection, {
      relayId,
      accept: (relayed, { nodeId, addr }) => void this.#serve(relayed, nodeId, addr),
      onLost: (nodes) => this.#liveness.lostBefore(nodes),
      onClosed: (closed) => this.#links.delete(closed),
    })
    this.#links.add(link)
  }

  onMessage(session: Session, message: AgentMessage): void {
    if (message.type === 'hello') {
      this.#hello(session, message)
      return
    }
    if (this.#sessions.get(session.nodeId) !== session) {
      session.close(CloseCode.BadMessage, 'the first message must be a hello')
      return
    }
    this.#liveness.heard(session.nodeId)
    switch (message.type) {
      case 'heartbeat':
        this.#liveness.heard(session.nodeId, this.#facts.heartbeatPeriodMs)
        session.send({ type: 'heartbeat', periodMs: this.#drawPeriodMs() })
        break
      case 'description':
        session.descriptions.run(() =>
          this.#logged(
            session,
            'description',
            this.#liveness.describe(session.nodeId, this.#checked(session, message)),
          ),
        )
        break
      case 'resync':
        session.resync()
        break
      case 'images-query':
        session.imageQueries.run(() => {
          const names = listNeededImages(this.#store.view, message.names)
          session.send({ type: 'images-needed', query: message.query, names })
        })
        break
      case 'images-pruned':
        session.pruneReports.run(() => {
          const write = this.#store.update((tx) => recordPruned(tx, session.nodeId, message.digests))
          this.#logged(session, 'report of a prune', write)
        })
        break
      case 'status':
        this.#logged(session, 'status report', this.#takeReport(session, message))
        break
      case 'leave':
        this.#liveness.left(session.nodeId, message.reason ?? 'the node left the swarm')
        break
      case 'stopping':
        this.#logged(session, 'notice of a stop', this.#takeStop(session, message.scope))
        break
      case 'log-end':
        this.logs.onEnd(session.nodeId, message.subscriptionId, message.errors)
        break
      case 'network-ack':
        this.networks.acknowledged(session.nodeId, message.revision)
        break
      default:
        message satisfies never
    }
  }

  onLogFrame(session: Session, frame: LogFrame): void {
    if (this.#sessions.get(session.nodeId) !== session) return
    this.#liveness.heard(session.nodeId)
    this.logs.onFrame(session.nodeId, frame)
  }

  onClosed(session: Session): void {
    this.#connections.delete(session)
    this.#direct.delete(session)
    this.#queue.delete(session)
    if (this.#sessions.get(session.nodeId) !== session) return
    this.#sessions.delete(session.nodeId)
    this.logs.onNodeLost(session.nodeId)
    this.#liveness.lost(session.nodeId, session.closeCode)
  }

  #serve(connection: Connection, nodeId: string, addr: string): Session | undefined {
    const session = new Session(this.#env, this.#store.view, this, { connection, nodeId, addr })
    if (session.isClosed) return undefined
    this.#connections.add(session)
    return session
  }

  #hello(session: Session, hello: Hello): void {
    const { nodeId } = session
    session.greeted()
    const budget = getOrInsert(this.#registrations, nodeId, () => new Budget(this.#env, registrationLimits))
    const problem = epochProblem(hello.protocol)
    if (problem !== undefined) {
      session.close(CloseCode.Version, problem)
    } else if (Object.hasOwn(getCluster(this.#store.view)?.blacklistedCertificates ?? {}, nodeId)) {
      session.close(CloseCode.NodeRemoved, `node ${nodeId} was removed from swarm`)
    } else if (this.#store.view.nodes.get(nodeId) === undefined) {
      session.close(CloseCode.NotFound, `node ${nodeId} not found`)
    } else if (budget.waitMs > 0) {
      session.close(CloseCode.RateLimit, `node ${nodeId} exceeded rate limit count of registrations`)
    } else {
      budget.spend(1)
      // Store the node's skepd version before registering the node, so that the scheduler never sees a ready node with
      // an outdated version.
      this.#logged(session, 'build', this.#noteBuild(nodeId, hello))
      this.#logged(session, 'registration', this.#register(session, hello))
    }
  }

  #noteBuild(nodeId: string, { build }: Hello): Promise<void> {
    return this.#writer.write((tx) => {
      const node = tx.nodes.get(nodeId)
      if (node !== undefined && !isDeepStrictEqual(node.build, build)) tx.update('nodes', nodeId, { build })
    })
  }

  async #register(session: Session, hello: Hello): Promise<void> {
    const { nodeId } = session
    const previous = this.#sessions.get(nodeId)
    this.#sessions.set(nodeId, session)
    if (previous !== undefined && previous !== session) {
      this.logs.onNodeLost(nodeId)
      previous.close(CloseCode.Replaced, 'the node opened another session')
    }
    await this.#liveness.opened(
      nodeId,
      session.addr,
      this.#checked(session, hello),
      this.#facts.heartbeatPeriodMs,
    )
    if (session.isClosed || this.#sessions.get(nodeId) !== session) return
    this.#queue.pushSession(session)
  }

  /**
   * Validates the overlay networking details (`dataPath`) that a node reports, because other nodes will act on them.
   */
  #checked({ nodeId }: Session, facts: NodeFacts): NodeFacts {
    if (facts.dataPath === undefined) return facts
    const { dataPath, fault } = checkedDataPath(facts.dataPath)
    if (fault !== undefined) this.#env.log.warn({ node: nodeId, fault }, 'refused the data path of a node')
    return { ...facts, dataPath }
  }

  /**
   * Handles a node's message that it is shutting down. The node may be this leader itself, so the reply waits until the
   * change is committed and the next leader is sure to see it.
   */
  async #takeStop(session: Session, scope: StopScope): Promise<void> {
    this.#liveness.stopping(session.nodeId, scope)
    await this.#writer.committed()
    session.send({ type: 'stopping-ack' })
  }

  /** Responds only after the commit, so that an acknowledged status is never lost. */
  async #takeReport(session: Session, { report, updates }: StatusReport): Promise<void> {
    const { nodeId } = session
    const refused: RefusedStatus[] = []
    const accepted: StatusReport['updates'][number][] = []
    for (const update of updates) {
      const { taskId } = update
      const task = this.#store.view.tasks.get(taskId)
      if (task === undefined) continue
      if (task.nodeId === nodeId) accepted.push(update)
      else refused.push({ taskId, reason: 'cannot update a task not assigned this node' })
    }
    refused.push(...(await this.#noteStatuses(accepted)))
    session.send({ type: 'status-ack', report, refused })
  }

  /** Stores task statuses. Returns the updates that were permanently rejected, which the node must not resend. */
  async #noteStatuses(updates: StatusReport['updates']): Promise<readonly RefusedStatus[]> {
    try {
      const note = (tx: Tx) => updates.forEach(({ taskId, status }) => this.#noteStatus(tx, taskId, status))
      await this.#writer.write(note, updates.length)
      return []
    } catch (error) {
      if (isLeadershipError(error)) throw error
      const [first, ...more] = updates
      if (first !== undefined && more.length === 0) {
        if (hasCode(error, 'InvalidArgument')) return [{ taskId: first.taskId, reason: error.message }]
        this.#statusErrors.fail(first.taskId, error)
        return []
      }
      // Writes the updates one by one, so that an invalid update does not fail the others.
      return (await Promise.all(updates.map((update) => this.#noteStatuses([update])))).flat()
    }
  }

  #noteStatus(tx: Tx, taskId: string, reported: TaskReport): void {
    const task = tx.tasks.get(taskId)
    const applied = { atMs: tx.clusterMs, by: this.#options.managerId }
    const status = task === undefined ? undefined : mergeReportedStatus(task, reported, applied)
    if (status === undefined) return
    const updated = tx.update('tasks', taskId, { status })
    if (!isDeepStrictEqual(task?.status.data?.markers, status.data?.markers)) recordMarkers(tx, updated)
    recordInit(tx, updated, task)
    recordChangedFiles(tx, updated)
    recordContainerStop(tx, updated)
  }

  #onCommit(commit: Commit): void {
    if (this.#facts.onCommit(commit))
      for (const session of this.#sessions.values()) this.#pushSessionIfOpen(session)
    // Update the network state first: it decides whether a task's stop request must wait until other nodes have stopped
    // routing to the task.
    this.networks.onCommit(commit)
    for (const nodeId of this.sites?.onCommit(commit) ?? []) this.#pushOpen(this.#sessions.get(nodeId))
    for (const change of commit.changes) this.#changes.deliver(change)
    this.logs.onCommit(commit)
  }

  /** Retries the work for a task or a node after an error. `id` may belong to either. */
  #retry(id: string): void {
    this.#pushTask(id, this.#store.view.tasks.get(id)?.nodeId)
    this.#resend(id)
  }

  /** Sends a node everything again, because it may have missed any change. */
  #resend(nodeId: string): void {
    const session = this.#sessions.get(nodeId)
    if (session === undefined) return
    session.forgetSent()
    this.#queue.push(session)
  }

  #onChange(change: Change): void {
    if (change.table === 'tasks') {
      this.#measureStart(change)
      if (concernsNode(change.before, change.after))
        this.#pushTask(change.id, change.after?.nodeId ?? change.before?.nodeId)
    } else if (change.table === 'volumes') {
      for (const { id, nodeId } of this.#store.view.tasks.by('volume', change.id)) this.#pushTask(id, nodeId)
    } else if (change.table === 'nodes') {
      if (change.after === undefined) this.#removeNode(change.id)
      else if (affectsSession(change.before, change.after))
        this.#pushSessionIfOpen(this.#sessions.get(change.id))
    }
  }

  /** Records how long a task took from creation to RUNNING. Only the manager that accepted the status records it. */
  #measureStart({ before, after }: TableChange<'tasks'>): void {
    const hasStarted = after?.status.state === TaskState.Running && before?.status.state !== TaskState.Running
    const applied = after?.status.applied
    if (!hasStarted || applied?.by !== this.#options.managerId) return
    this.#env.measure('scheduling', applied.atMs - createdClusterMs(after))
  }

  #removeNode(nodeId: string): void {
    const session = this.#sessions.get(nodeId)
    this.#sessions.delete(nodeId)
    this.#liveness.forget(nodeId)
    this.#registrations.delete(nodeId)
    this.logs.onNodeLost(nodeId)
    session?.close(CloseCode.NodeRemoved, `node ${nodeId} was removed from swarm`)
  }

  #pushTask(taskId: string, nodeId: string | undefined): void {
    const session = nodeId === undefined ? undefined : this.#sessions.get(nodeId)
    if (session?.touch(taskId) === true) this.#queue.push(session)
  }

  #pushOpen(session: Session | undefined): void {
    if (session?.isOpen === true) this.#queue.push(session)
  }

  #pushSessionIfOpen(session: Session | undefined): void {
    if (session?.isOpen === true) this.#queue.pushSession(session)
  }

  #openSession(nodeId: string): Session | undefined {
    const session = this.#sessions.get(nodeId)
    return session?.isOpen === true ? session : undefined
  }

  /**
   * Returns the next heartbeat period with ±10% jitter, so that nodes that started together do not stay synchronised.
   * Aligns it to `beatStepMs`, so that this process handles several heartbeats per wake-up.
   */
  #drawPeriodMs(): number {
    const periodMs = this.#facts.heartbeatPeriodMs
    const spreadMs = Math.ceil(periodMs / 10)
    const stepMs = Math.min(beatStepMs, spreadMs)
    const drawnMs = periodMs - spreadMs + stepMs + this.#env.randomInt(2 * spreadMs - stepMs + 1)
    return Math.ceil(drawnMs - ((this.#env.monotonicMs() + drawnMs) % stepMs))
  }

  /**
   * If the store write `work` fails, logs the error and closes the session. This manager has probably lost leadership,
   * and the node will send its data again to the next leader.
   */
  #logged(session: Session, what: string, work: Promise<void>): void {
    work.catch((error: unknown) => {
      this.#env.log.warn({ node: session.nodeId, err: error }, `could not commit a ${what}`)
      session.close(CloseCode.NotLeader, 'the manager could not commit')
    })
  }
}
