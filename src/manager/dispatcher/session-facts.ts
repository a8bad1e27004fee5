import { cleanAbovePercent } from '../../model/disk.js'
import type { Cluster, Node } from '../../model/objects.js'
import type { Commit, View } from '../../store/store.js'
import type { SessionMessage } from '../../wire/index.js'

/** Docker's default. Behaviour: moby/swarmkit manager/dispatcher/dispatcher.go. */
const defaultHeartbeatMs = 5000
/**
 * Maximum total heartbeat rate of all nodes. Above 2,000 nodes, the heartbeat period grows to stay within it. That is
 * acceptable because heartbeats only detect hung agents; TCP keepalive detects dead machines (`keepAlive`).
 */
const heartbeatsPerMs = 0.4
const managerWeight = 10
/** A low weight steers agents away from the leader: it is the busiest manager, and fewer sessions break if it dies. */
const leaderWeight = 1
/** The rate at which a manager can accept new sessions. */
const sessionsPerMs = 1
/** Maximum random delay before an agent reconnects. Must be less than the timeout for marking a node as down. */
const maxReconnectSpreadMs = 1500

/** The part of the `session` message that is the same for all nodes, updated incrementally from commits. */
export class SessionFacts {
  readonly #managerAddrs = new Map<string, string>()
  #managers: SessionMessage['managers'] = []
  #heartbeatPeriodMs = defaultHeartbeatMs
  #rootCaPem = ''
  #cleanAbovePercent: number | undefined
  readonly #view: View
  readonly #leaderId: string

  /** @param leaderId this manager's node ID. */
  constructor(view: View, leaderId: string) {
    this.#view = view
    this.#leaderId = leaderId
    for (const node of view.nodes.list()) this.#learnNode(node.id, node)
    for (const cluster of view.clusters.list()) this.#learnCluster(cluster)
    this.#listManagers()
  }

  /** The heartbeat period before jitter. It comes from the cluster's spec, but is longer in large clusters. */
  get heartbeatPeriodMs(): number {
    return Math.max(this.#heartbeatPeriodMs, this.#view.nodes.size / heartbeatsPerMs)
  }

  get configuredPeriodMs(): number {
    return this.#heartbeatPeriodMs
  }

  /** @returns whether all nodes need a new `session` message. */
  onCommit(commit: Commit): boolean {
    let changed = false
    for (const change of commit.changes) {
      if (change.table === 'nodes') {
        if (this.#learnNode(change.id, change.after)) {
          this.#listManagers()
          changed = true
        }
      } else if (change.table === 'clusters' && change.after !== undefined) {
        if (this.#learnCluster(change.after)) changed = true
      }
    }
    return changed
  }

  /** The managers, sorted by node ID. Each has a weight that sets its share of the sessions. */
  get managers(): SessionMessage['managers'] {
    return this.#managers
  }

  message(sessionId: string, node: Node): SessionMessage & { readonly type: 'session' } {
    const { id, spec, role, certificate } = node
    return {
      type: 'session',
      sessionId,
      heartbeatPeriodMs: this.heartbeatPeriodMs,
      node: {
        id,
        spec,
        role,
        ...(certificate === undefined ? {} : { certificateStatus: certificate.status }),
      },
      managers: this.#managers,
      reconnectSpreadMs: Math.min(this.#view.nodes.size / sessionsPerMs, maxReconnectSpreadMs),
      rootCaPem: this.#rootCaPem,
      ...(this.#cleanAbovePercent !== undefined && { cleanAbovePercent: this.#cleanAbovePercent }),
    }
  }

  #learnNode(id: string, node: Node | undefined): boolean {
    const addr = node?.managerAddr
    if (this.#managerAddrs.get(id) === addr) return false
    if (addr === undefined) this.#managerAddrs.delete(id)
    else this.#managerAddrs.set(id, addr)
    return true
  }

  #learnCluster({ spec, rootCa }: Cluster): boolean {
    const periodNs = spec.Dispatcher?.HeartbeatPeriod
    const periodMs = periodNs === undefined || periodNs === 0 ? defaultHeartbeatMs : periodNs / 1e6
    const percent = cleanAbovePercent(spec.Labels)
    const changed =
      periodMs !== this.#heartbeatPeriodMs ||
      rootCa.certPem !== this.#rootCaPem ||
      percent !== this.#cleanAbovePercent
    this.#cleanAbovePercent = percent
    this.#heartbeatPeriodMs = periodMs
    this.#rootCaPem = rootCa.certPem
    return changed
  }

  #listManagers(): void {
    this.#managers = [...this.#managerAddrs]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([nodeId, addr]) => ({
        nodeId,
        addr,
        weight: nodeId === this.#leaderId ? leaderWeight : managerWeight,
      }))
  }
}

/**
 * Whether a change to a node object must be sent to that node. Changes to its status and description are not, because
 * the node reported those itself.
 */
export function affectsSession(before: Node | undefined, after: Node): boolean {
  return (
    before === undefined ||
    before.spec !== after.spec ||
    before.role !== after.role ||
    before.certificate?.status !== after.certificate?.status
  )
}
