import { isDeepStrictEqual } from 'node:util'
import type { Env } from '../../env/env.js'
import { awaitsMigration, type StopScope } from '../../model/nodes/node-absence.js'
import type { NodeFacts } from '../../model/nodes/node-facts.js'
import { statusAddress } from '../../model/nodes/node-address.js'
import type { Evidence, Node } from '../../model/objects.js'
import { mayRun } from '../../model/tasks/task-predicates.js'
import type { Store, View } from '../../store/store.js'
import { CloseCode, type LostNode } from '../../wire/index.js'
import { orphanTask } from '../policy/stop-task.js'
import { Absence, probeIntervalMs, type AbsenceFacts, type HostProbe, verdictTimer } from './absence.js'
import { listClaims } from './networks/claims.js'
import { dataPathAddress } from './networks/rows.js'
import type { StoreWriter } from './store-writer.js'

/** Time that a healthy agent needs to connect to another manager. */
const reconnectMs = 3000
/**
 * How long an agent has to reconnect when the manager it was connected to dies. The agent may not notice the loss until
 * its next heartbeat.
 */
const relayGoneGraceMs = 12_000
/**
 * How many heartbeats in a row a node may miss before it times out.
 * Behaviour: moby/swarmkit manager/dispatcher/dispatcher.go.
 */
const missedHeartbeats = 3
/** Number of heartbeat periods that a new leader gives nodes to reconnect. */
const unknownGracePeriods = 4
/** Enough time to send two probes to a host. */
const twoProbesMs = 1.5 * probeIntervalMs
const orphanAfterMs = 24 * 60 * 60 * 1000

/** `Status.Message` of a disconnected node. */
const disconnectMessages: Readonly<Record<Evidence | 'none', string>> = {
  none: 'the connection to skepd was lost',
  'daemon-stopped': 'skepd has stopped; its tasks stay for up to 2 minutes',
  'engine-stopped': 'skepd has stopped, together with its containers',
  'host-responds': 'skepd is away, but its host is up; its tasks stay for up to 2 minutes',
}

interface Watched {
  periodMs: number
  /** Monotonic time of the node's last message. */
  lastHeardMs: number
  timerDueMs: number
  cancelTimer: () => void
}

/** The monotonic time at which a node is down, unless it or its host is heard from. */
const getDeadline = ({ lastHeardMs, periodMs }: Watched) => lastHeardMs + missedHeartbeats * periodMs

export interface NodeLivenessHost {
  /** True for the leader's own node while its agent runs. That node keeps its tasks even if it is slow to connect. */
  isAlive(nodeId: string): boolean
  /** The heartbeat period in the cluster's spec. */
  configuredPeriodMs(): number
  /** Returns a probe that checks whether the node's host is up, or undefined if the host cannot be probed. */
  getProbe(nodeId: string): HostProbe | undefined
  /** Called when a node with a session has missed its heartbeats. */
  onSilent(nodeId: string): void
}

/** Tracks which nodes are alive. Heartbeats stay in memory; only state changes are written to the store. */
export class NodeLiveness {
  readonly #env: Env
  readonly #store: Pick<Store, 'clock' | 'appliedIndex'>
  readonly #view: View
  readonly #writer: StoreWriter
  readonly #host: NodeLivenessHost
  /** Nodes with a session. */
  readonly #watched = new Map<string, Watched>()
  /** Nodes without a session that are not marked as down yet. */
  readonly #absences = new Map<string, Absence>()
  /** For each node that is down, cancels the timer of `#orphanLater`. */
  readonly #orphans = new Map<string, () => void>()
  #stopped = false

  constructor(
    env: Env,
    store: Pick<Store, 'view' | 'clock' | 'appliedIndex'>,
    writer: StoreWriter,
    host: NodeLivenessHost,
  ) {
    this.#env = env
    this.#store = store
    this.#view = store.view
    this.#writer = writer
    this.#host = host
  }

  /** Starts tracking nodes when this manager becomes the leader. At that point it does not know which are alive. */
  start(heartbeatPeriodMs: number): void {
    const nowMs = this.#store.clock.nowMs()
    const graceMs = unknownGracePeriods * heartbeatPeriodMs
    for (const node of this.#view.nodes.list()) {
      const { state, evidence, sinceMs = nowMs } = node.status
      if (state === 'down') {
        this.#orphanLater(node)
      } else if (state === 'disconnected') {
        this.#awaitReturn(node.id, { cause: 'unknown', graceMs, evidence, elapsedMs: nowMs - sinceMs })
      } else {
        const message = `Node moved to "unknown" state due to leadership change in cluster`
        if (state !== 'unknown') this.#write(node.id, { state: 'unknown', message })
        this.#awaitReturn(node.id, { cause: 'unknown', graceMs, quietMs: Math.min(reconnectMs, graceMs / 2) })
      }
    }
  }

  stop(): void {
    this.#stopped = true
    for (const nodes of [this.#watched, this.#absences, this.#orphans])
      for (const nodeId of nodes.keys()) this.forget(nodeId)
  }

  /** Marks a node as ready after it opens a session. Resolves after the commit. */
  async opened(nodeId: string, peerAddr: string, facts: NodeFacts, periodMs: number): Promise<void> {
    this.forget(nodeId)
    const watched: Watched = {
      periodMs,
      lastHeardMs: this.#env.monotonicMs(),
      timerDueMs: 0,
      cancelTimer: () => undefined,
    }
    this.#watched.set(nodeId, watched)
    this.#armTimer(nodeId, watched)
    await this.#writer.write((tx) => {
      const node = tx.nodes.get(nodeId)
      if (node === undefined || this.#watched.get(nodeId) !== watched) return
      const addr = statusAddress(node.managerAddr, peerAddr)
      const { state, addr: knownAddr } = node.status
      const same = state === 'ready' && knownAddr === addr
      if (same && hasSameFacts(node, facts)) return
      const status = same
        ? node.status
        : { state: 'ready' as const, message: '', addr, sinceMs: tx.clusterMs }
      tx.update('nodes', nodeId, { status, ...this.#buildPatch({ ...node, status }, facts) })
    })
  }

  /** Records a message from the node. `periodMs` is the time until its next heartbeat, without the jitter. */
  heard(nodeId: string, periodMs?: number): void {
    const watched = this.#watched.get(nodeId)
    if (watched === undefined) return
    watched.lastHeardMs = this.#env.monotonicMs()
    if (periodMs === undefined) return
    watched.periodMs = periodMs
    // If the heartbeat period has shrunk, the running timer will fire too late. Restart it, but only if it would be
    // more than one period late.
    const lateMs = watched.timerDueMs - getDeadline(watched)
    if (lateMs <= periodMs) return
    watched.cancelTimer()
    this.#armTimer(nodeId, watched)
  }

  /** Handles the end of a node's session. Does nothing if the node has already said that it is stopping or leaving. */
  lost(nodeId: string, closeCode: number | undefined): void {
    const watched = this.#watched.get(nodeId)
    if (watched === undefined) return
    const node = this.#view.nodes.get(nodeId)
    // TCP may notice a dead host long after its last message. The grace period still counts from that message.
    const leftMs = Math.min(this.#timeoutMs, getDeadline(watched) - this.#env.monotonicMs())
    const lost = { cause: 'lost', graceMs: Math.max(reconnectMs, leftMs) } as const
    if (closeCode === CloseCode.GoingAway) {
      // The agent has closed the session itself, so its host is alive, even if no `stopping` message has arrived.
      // A witness (a vote-only Raft member) runs no tasks, so it is marked as down without a grace period.
      if (node?.witness === true) this.left(nodeId, 'the witness has stopped')
      else this.stopping(nodeId, 'daemon')
    } else if (closeCode === CloseCode.Broken) {
      this.#awaitReturn(nodeId, lost)
    } else if (closeCode !== CloseCode.RelayGone) {
      this.#awaitReturn(nodeId, { ...lost, quietMs: Math.min(reconnectMs, lost.graceMs / 2) })
    } else {
      const graceMs = Math.max(relayGoneGraceMs, lost.graceMs)
      this.#awaitReturn(nodeId, { ...lost, graceMs, quietMs: reconnectMs })
    }
  }

  /**
   * Handles node disconnects that other managers noticed before this one became the leader. Skips nodes that have since
   * reconnected.
   */
  lostBefore(nodes: readonly LostNode[]): void {
    for (const { nodeId, agoMs } of nodes) {
      const absence = this.#absences.get(nodeId)
      if (absence?.cause !== 'unknown' || absence.evidence !== undefined) continue
      const graceMs = Math.max(reconnectMs, this.#timeoutMs - agoMs)
      this.#awaitReturn(nodeId, { cause: 'lost', graceMs, elapsedMs: agoMs })
    }
  }

  /** Handles a graceful stop of the node's daemon or host. A node that is down stays down. */
  stopping(nodeId: string, scope: StopScope): void {
    if (!this.#watched.has(nodeId)) return
    if (scope === 'host') this.left(nodeId, 'the host has shut down', 'engine-stopped')
    else this.#awaitReturn(nodeId, { cause: 'lost', graceMs: this.#timeoutMs, evidence: `${scope}-stopped` })
  }

  /** Marks a node as down because it is leaving, or its host or engine has stopped. It may still report statuses. */
  left(nodeId: string, reason: string, evidence?: 'engine-stopped'): void {
    this.forget(nodeId)
    this.#down(nodeId, reason, { wasAnnounced: true, ...(evidence && { evidence }) })
  }

  /** Cancels all timers and probes of the node. */
  forget(nodeId: string): void {
    this.#watched.get(nodeId)?.cancelTimer()
    this.#watched.delete(nodeId)
    this.#absences.get(nodeId)?.cancel()
    this.#absences.delete(nodeId)
    this.#orphans.get(nodeId)?.()
    this.#orphans.delete(nodeId)
  }

  describe(nodeId: string, facts: NodeFacts): Promise<void> {
    return this.#writer.write((tx) => {
      const node = tx.nodes.get(nodeId)
      if (node !== undefined && !hasSameFacts(node, facts))
        tx.update('nodes', nodeId, this.#buildPatch(node, facts))
    })
  }

  /** Builds the store update for what a node reported about itself. An undefined `dataPath` clears the stored one. */
  #buildPatch(node: Node, { description, dataPath, diskPressure, conditions, loopErrors }: NodeFacts) {
    const addr = dataPathAddress({ ...node, ...(dataPath !== undefined && { dataPath }) })
    const claims = dataPath === undefined || addr === undefined ? [] : listClaims({ ...dataPath, addr })
    // Records the log index at which the node first reported each data path address or WireGuard key. If two nodes
    // report the same one, the earlier claim is preferred.
    const since = claims.map(
      (claim) => [claim, node.claimedSince?.[claim] ?? this.#store.appliedIndex] as const,
    )
    const claimedSince = since.length > 0 ? Object.fromEntries(since) : undefined
    return { description, dataPath, diskPressure, conditions, loopErrors, claimedSince }
  }

  /**
   * Starts the node's heartbeat timeout. Heartbeats do not normally reset the timer. Instead, when it fires, it checks
   * when the node was last heard from and waits out any remaining time.
   */
  #armTimer(nodeId: string, watched: Watched): void {
    const { lastHeardMs, periodMs } = watched
    // The host may be up even though skepd hangs. So start probing before the deadline, by at most half a heartbeat
    // period.
    const isProbed = this.#host.getProbe(nodeId) !== undefined
    watched.timerDueMs = getDeadline(watched) - (isProbed ? Math.min(twoProbesMs, periodMs / 2) : 0)
    watched.cancelTimer = verdictTimer(
      this.#env,
      Math.max(0, watched.timerDueMs - this.#env.monotonicMs()),
      () => {
        if (watched.lastHeardMs !== lastHeardMs || watched.periodMs !== periodMs) {
          this.#armTimer(nodeId, watched)
          return
        }
        const elapsedMs = this.#env.monotonicMs() - lastHeardMs
        if (this.#host.getProbe(nodeId) === undefined) this.#vanished(nodeId, 'lost')
        else this.#awaitReturn(nodeId, { cause: 'lost', graceMs: twoProbesMs, elapsedMs })
        this.#host.onSilent(nodeId)
      },
    )
  }

  /**
   * How long a disconnected node normally has to reconnect before it is marked as down. As in Docker, this is a
   * multiple of the heartbeat period.
   */
  get #timeoutMs(): number {
    return Math.max(reconnectMs, missedHeartbeats * this.#host.configuredPeriodMs())
  }

  #awaitReturn(nodeId: string, facts: AbsenceFacts): void {
    this.forget(nodeId)
    if (this.#stopped) return
    const absence = new Absence(this.#env, facts, {
      probe: this.#host.getProbe(nodeId),
      timeoutMs: this.#timeoutMs,
      onDisconnected: (evidence) => {
        const message = disconnectMessages[evidence ?? 'none']
        this.#env.log.info({ node: nodeId, reason: message }, 'node is disconnected')
        this.#write(nodeId, { state: 'disconnected', message, ...(evidence !== undefined && { evidence }) })
      },
      onExpired: () => this.#vanished(nodeId, facts.cause),
    })
    this.#absences.set(nodeId, absence)
  }

  /** Marks a timed-out node as down. */
  #vanished(nodeId: string, cause: Absence['cause']): void {
    // Keep waiting for the leader's own node, and for a host that `skep migrate` is still switching from Docker.
    if (this.#host.isAlive(nodeId) || this.#view.tasks.by('node', nodeId).some(awaitsMigration)) {
      this.#awaitReturn(nodeId, { cause, graceMs: reconnectMs })
      return
    }
    this.forget(nodeId)
    const { state, evidence } = this.#view.nodes.get(nodeId)?.status ?? {}
    const message = `heartbeat failure${state === 'unknown' ? ' for node in "unknown" state' : ''}`
    this.#down(nodeId, message, evidence === 'engine-stopped' ? { evidence } : {})
  }

  #down(nodeId: string, message: string, more: Pick<Node['status'], 'wasAnnounced' | 'evidence'> = {}): void {
    this.#env.log.warn({ node: nodeId, reason: message }, 'node is down')
    this.#write(nodeId, { state: 'down', message, ...more })
  }

  /** Marks a node's tasks as ORPHANED once it has been down for `orphanAfterMs`, even if partly under another leader. */
  #orphanLater({ id, status }: Node): void {
    const nowMs = this.#store.clock.nowMs()
    const delayMs = Math.max(0, (status.sinceMs ?? nowMs) + orphanAfterMs - nowMs)
    const orphanAll = () => {
      for (const task of this.#view.tasks.by('node', id).filter(mayRun))
        this.#writer
          .write((tx) => {
            if (this.#orphans.has(id))
              orphanTask(tx, task.id, 'Task belonged to a node that was down for 24 hours')
          })
          .catch((err: unknown) => this.#env.log.warn({ task: task.id, err }, 'could not orphan the task'))
    }
    this.#orphans.get(id)?.()
    this.#orphans.set(id, verdictTimer(this.#env, delayMs, orphanAll))
  }

  #write(nodeId: string, status: Omit<Node['status'], 'addr' | 'sinceMs'>): void {
    const { state } = status
    this.#writer
      .write((tx) => {
        const before = tx.nodes.get(nodeId)?.status
        // Skips the write if the node has reconnected, or if it is down: it stays down until it opens a new session.
        if (before === undefined || before.state === 'down' || this.#watched.has(nodeId)) return
        if (before.state === state && before.evidence === status.evidence) return
        const sinceMs = before.state === state ? (before.sinceMs ?? tx.clusterMs) : tx.clusterMs
        const earlier = before.state === 'disconnected' &&
          state === 'down' && { disconnectedAtMs: before.sinceMs ?? sinceMs }
        tx.update('nodes', nodeId, { status: { ...status, ...earlier, addr: before.addr, sinceMs } })
      })
      .then(() => {
        const node = this.#view.nodes.get(nodeId)
        if (node?.status.state === 'down' && !this.#watched.has(nodeId) && !this.#stopped)
          this.#orphanLater(node)
      })
      .catch((error: unknown) => {
        // The write fails only if leadership is lost. The next leader detects the node's state by itself.
        this.#env.log.debug({ node: nodeId, err: error }, `could not mark the node as ${state}`)
      })
  }
}

function hasSameFacts(
  node: Node,
  { description, dataPath, diskPressure, conditions, loopErrors }: NodeFacts,
): boolean {
  return isDeepStrictEqual(
    [node.description, node.dataPath, node.diskPressure, node.conditions, node.loopErrors],
    [description, dataPath, diskPressure, conditions, loopErrors],
  )
}
