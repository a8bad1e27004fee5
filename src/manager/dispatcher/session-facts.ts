import { isDeepStrictEqual } from 'node:util'
import { getCluster } from '../../model/cluster/cluster-of.js'
import { cleanAbovePercent } from '../../model/nodes/disk.js'
import { nanosPerMs } from '../../model/text/duration.js'
import { fieldGroup } from '../../model/field-group.js'
import type { Node } from '../../model/objects.js'
import type { Commit, View, Change } from '../../store/store.js'
import type { SessionMessage } from '../../wire/index.js'

/** Docker's default. Behaviour: moby/swarmkit manager/dispatcher/dispatcher.go. */
const defaultHeartbeatMs = 5000
/** With a shorter period, any pause of a manager would mark all nodes as down, and replace all tasks. */
const minHeartbeatMs = 1000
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

/**
 * Builds the `session` message, which tells an agent about its own node, the managers, the root CA and the heartbeat
 * period. The part that is the same for all nodes is cached, and `onCommit` keeps it up to date.
 */
export class SessionFacts {
  #facts: ReturnType<typeof readFacts>
  readonly #view: View
  readonly #leaderId: string

  /** @param leaderId this manager's node ID. */
  constructor(view: View, leaderId: string) {
    this.#view = view
    this.#leaderId = leaderId
    this.#facts = readFacts(view, leaderId)
  }

  /** The heartbeat period before jitter. It comes from the cluster's spec, but is longer in large clusters. */
  get heartbeatPeriodMs(): number {
    return Math.max(this.#facts.heartbeatPeriodMs, this.#view.nodes.size / heartbeatsPerMs)
  }

  get configuredPeriodMs(): number {
    return this.#facts.heartbeatPeriodMs
  }

  /** @returns whether all nodes need a new `session` message. */
  onCommit({ changes }: Commit): boolean {
    const matters = ({ table, before, after }: Change) =>
      table === 'clusters' || (table === 'nodes' && before?.managerAddr !== after?.managerAddr)
    if (!changes.some(matters)) return false
    const known = this.#facts
    this.#facts = readFacts(this.#view, this.#leaderId)
    return !isDeepStrictEqual(known, this.#facts)
  }

  /** The managers, sorted by node ID. Each has a weight that sets its share of the sessions. */
  get managers(): SessionMessage['managers'] {
    return this.#facts.managers
  }

  message(sessionId: string, node: Node): SessionMessage & { readonly type: 'session' } {
    const { id, spec, role, certificate } = node
    return {
      ...this.#facts,
      type: 'session',
      sessionId,
      heartbeatPeriodMs: this.heartbeatPeriodMs,
      node: {
        id,
        spec,
        role,
        ...(certificate === undefined ? {} : { certificateStatus: certificate.status }),
      },
      reconnectSpreadMs: Math.min(this.#view.nodes.size / sessionsPerMs, maxReconnectSpreadMs),
    }
  }
}

function readFacts(view: View, leaderId: string) {
  const { spec, rootCa } = getCluster(view) ?? {}
  const managers: { nodeId: string; addr: string; weight: number }[] = []
  for (const { id: nodeId, managerAddr: addr } of view.nodes.list()) {
    if (addr === undefined) continue
    managers.push({ nodeId, addr, weight: nodeId === leaderId ? leaderWeight : managerWeight })
  }
  return {
    managers,
    heartbeatPeriodMs: Math.max(
      minHeartbeatMs,
      (spec?.Dispatcher?.HeartbeatPeriod ?? 0) / nanosPerMs || defaultHeartbeatMs,
    ),
    rootCaPem: rootCa?.certPem ?? '',
    ...fieldGroup({ cleanAbovePercent: spec && cleanAbovePercent(spec.Labels) }),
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
