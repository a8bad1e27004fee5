// Docker does not move running tasks to a node that joins or returns, so that node stays empty. Skep's rebalancer moves
// tasks to even out the spread, and this file chooses the moves.
import { groupBy } from '../../../env/group-by.js'
import { addTo } from '../../../env/maps.js'
import { formatCount } from '../../../model/text/units.js'
import { getHostname, taskName, type Service, type Task } from '../../../model/objects.js'
import { runsAsDesired } from '../../../model/tasks/task-predicates.js'
import type { ClusterFacts } from '../cluster-facts.js'
import { hasCapacity, passesNodeFilters } from '../filters/index.js'
import { branchPath } from '../node-class.js'
import type { NodeSet } from '../node-set.js'
import type { NodeInfo } from '../node-info.js'
import { preferencesMet } from '../ranking.js'
import { getRequirements, type Requirements } from '../requirements.js'

/** A proposal to move one task to another node. */
export interface Move {
  readonly serviceId: string
  readonly serviceName: string
  readonly taskId: string
  readonly taskName: string
  readonly fromNodeId: string
  readonly fromHostname: string
  readonly toNodeId: string
  readonly toHostname: string
  /** Explains the move to the user, for example `node-a runs 3 tasks of the service, node-b runs 1`. */
  readonly reason: string
}

export interface MoveRules {
  readonly nowMs: number
  /**
   * A task is moved only after it has run this long. The target node must have been ready this long too.
   * 0 means no wait.
   */
  readonly settleMs: number
}

/**
 * To even out node load, a task is moved only if the source runs at least this many more tasks than the target. The gap
 * must also be at least the fraction `minTaskGapFraction` of the source's task count.
 */
const minTaskGap = 2
const minTaskGapFraction = 0.1
/** To balance reservations, the reserved fractions of two nodes must differ by at least this much. */
const minReservedGap = 0.05

/**
 * Finds moves, one at a time, that bring tasks closer to where the scheduler would place them now. Each move is applied
 * to the given node set immediately; nothing is written to the store.
 *
 * A move must improve the balance at one level without worsening an earlier one. The levels are: spread labels, tasks
 * of the service per node, and node load. A move needs a difference of at least 2, so the next move never undoes it.
 */
export class MovePlanner {
  readonly #nodes: NodeSet
  readonly #facts: ClusterFacts
  readonly #rules: MoveRules
  readonly #moved = new Set<string>()

  constructor(nodes: NodeSet, facts: ClusterFacts, rules: MoveRules) {
    this.#nodes = nodes
    this.#facts = facts
    this.#rules = rules
  }

  /**
   * Returns the best move for one of the service's tasks, or undefined if none is worthwhile. The caller must first
   * check with `findRebalanceObstacle` that the service may be rebalanced.
   * @param tasks all tasks of the service.
   */
  next(service: Service, tasks: readonly Task[]): Move | undefined {
    const movable = tasks.filter((task) => this.#isMovable(task))
    const [first] = movable
    if (first === undefined) return undefined
    const requirements = getRequirements(first, this.#facts)
    const view = new ServiceView(this.#nodes, service, requirements)
    const taskOn = new Map(movable.map((task) => [task.nodeId, task]))
    const all = [...this.#nodes.nodes()]
    // Move tasks only off ready nodes, because an unreachable node cannot be told to stop its task.
    const givers = all.filter(({ node }) => taskOn.has(node.id) && node.status.state === 'ready')
    const takers = all.filter(
      (state) =>
        this.#isSettled(state) && passesNodeFilters(state, requirements) && hasCapacity(state, requirements),
    )
    // Group the nodes by their spread labels, such as the zone. Within a group, only the fullest source and the
    // emptiest target can make the best move.
    const byBranch = (states: readonly NodeInfo[]) => [
      ...groupBy(states, (state) => JSON.stringify(view.getPath(state))).values(),
    ]
    const sources = byBranch(givers).map((states) => states.reduce((a, b) => (view.isFuller(b, a) ? b : a)))
    const targets = byBranch(takers).map((states) => states.reduce((a, b) => (view.isFuller(a, b) ? b : a)))
    let best: { readonly gain: Gain; readonly from: NodeInfo; readonly to: NodeInfo } | undefined
    for (const from of sources) {
      for (const to of targets) {
        const gain = from === to ? undefined : view.gain(from, to)
        if (gain !== undefined && (best === undefined || isBetter(gain, best.gain))) best = { gain, from, to }
      }
    }
    const task = best && taskOn.get(best.from.node.id)
    if (best === undefined || task === undefined) return undefined
    this.#moved.add(task.id)
    this.#nodes.assume(task, best.to.node.id, task.assignment?.genericResources ?? [])
    return buildMove(service, task, best.from, best.to, best.gain.reason)
  }

  /** Whether each of the service's running tasks has been running, and each ready node ready, for `settleMs`. */
  hasSettled(tasks: readonly Task[]): boolean {
    return (
      tasks.every((task) => !runsAsDesired(task) || this.#hasRun(task)) &&
      [...this.#nodes.nodes()].every((state) => state.node.status.state !== 'ready' || this.#isSettled(state))
    )
  }

  #isMovable(task: Task): boolean {
    return (
      runsAsDesired(task) &&
      task.requested?.moveTo === undefined &&
      !this.#moved.has(task.id) &&
      this.#hasRun(task)
    )
  }

  #hasRun({ status }: Task): boolean {
    return this.#rules.nowMs - (status.applied?.atMs ?? status.timestampMs) >= this.#rules.settleMs
  }

  /** Whether the node's state has been stable for `settleMs`. This keeps tasks from being moved to a flapping node. */
  #isSettled({ node }: NodeInfo): boolean {
    return this.#rules.nowMs - (node.status.sinceMs ?? 0) >= this.#rules.settleMs
  }
}

interface Gain {
  /**
   * Which criterion the move improves, as a position in this list: each spread preference, then the service's tasks per
   * node, then overall node load. Moves with a lower level are preferred.
   */
  readonly level: number
  readonly amount: number
  readonly reason: string
}

/** A node, or a group of nodes such as a zone, with its number of the service's tasks. */
interface Place {
  readonly name: string
  readonly count: number
}

function spreadGain(level: number, from: Place, to: Place): Gain {
  return {
    level,
    amount: from.count - to.count,
    reason: `${from.name} runs ${formatCount(from.count, 'task')} of the service, ${to.name} runs ${to.count}`,
  }
}

function isBetter(a: Gain, b: Gain): boolean {
  return a.level !== b.level ? a.level < b.level : a.amount > b.amount
}

/** Compares nodes by the distribution of one service's tasks. */
class ServiceView {
  readonly #service: Service
  readonly #requirements: Requirements
  /**
   * The service's task count in each group of nodes that it spreads over (a zone, or a rack in a zone), by `branchKey`.
   */
  readonly #branches = new Map<string, number>()

  constructor(nodes: NodeSet, service: Service, requirements: Requirements) {
    this.#service = service
    this.#requirements = requirements
    for (const [state, count] of nodes.activeByNode(service.id)) {
      const path = this.getPath(state)
      for (let length = 1; length <= path.length; length++)
        addTo(this.#branches, branchKey(path, length), count)
    }
  }

  getPath(state: NodeInfo): readonly string[] {
    return branchPath(this.#requirements, state.node)
  }

  isFuller(a: NodeInfo, b: NodeInfo): boolean {
    const difference =
      a.countActive(this.#service.id) - b.countActive(this.#service.id) ||
      this.#getLoad(a) - this.#getLoad(b) ||
      b.order - a.order
    return difference > 0
  }

  /** Returns the improvement from moving a task between two nodes, or undefined if the move is not worthwhile. */
  gain(from: NodeInfo, to: NodeInfo): Gain | undefined {
    if (preferencesMet(to, this.#requirements) < preferencesMet(from, this.#requirements)) return undefined
    const fromPath = this.getPath(from)
    const toPath = this.getPath(to)
    const descriptors = this.#requirements.spreadOver
    for (const [at, descriptor] of descriptors.entries()) {
      const fromKey = branchKey(fromPath, at + 1)
      const toKey = branchKey(toPath, at + 1)
      if (fromKey === toKey) continue
      const source = { name: `${descriptor}=${fromPath[at] ?? ''}`, count: this.#branches.get(fromKey) ?? 0 }
      const target = { name: `${descriptor}=${toPath[at] ?? ''}`, count: this.#branches.get(toKey) ?? 0 }
      if (source.count - target.count >= 2) return spreadGain(at, source, target)
      // If the source group has no more tasks than the target group, a move would make the spread worse. If it has
      // exactly one more, a move makes no difference here, so go on to the next criterion.
      if (source.count <= target.count) return undefined
    }

    const source = { name: getHostname(from.node), count: from.countActive(this.#service.id) }
    const target = { name: getHostname(to.node), count: to.countActive(this.#service.id) }
    const level = descriptors.length
    if (source.count - target.count >= 2) return spreadGain(level, source, target)
    if (source.count <= target.count) return undefined
    return this.#loadGain(from, to, level + 1)
  }

  #loadGain(from: NodeInfo, to: NodeInfo, level: number): Gain | undefined {
    if (this.#requirements.strategy !== 'spread') {
      const a = from.active
      const b = to.active
      if (a - b < Math.max(minTaskGap, Math.ceil(a * minTaskGapFraction))) return undefined
      return {
        level,
        amount: a - b,
        reason: `${getHostname(from.node)} runs ${formatCount(a, 'task')}, ${getHostname(to.node)} runs ${b}`,
      }
    }
    const a = from.reservedFraction
    const b = to.reservedFraction
    // Skip the move if the nodes' reserved fractions are nearly equal, or if it would leave the target fuller than the
    // source.
    if (a - b < minReservedGap || a - this.#getReservedFraction(from) < b + this.#getReservedFraction(to))
      return undefined
    const percent = (fraction: number) => `${Math.round(fraction * 100)} %`
    return {
      level,
      amount: a - b,
      reason: `${percent(a)} of ${getHostname(from.node)} is reserved, ${percent(b)} of ${getHostname(to.node)}`,
    }
  }

  #getLoad(state: NodeInfo): number {
    return this.#requirements.strategy === 'spread' ? state.reservedFraction : state.active
  }

  /** Returns the fraction of a node's resources that one task reserves. */
  #getReservedFraction({ nanoCpus, memoryBytes }: NodeInfo): number {
    const part = (reserved: number, total: number) => (reserved === 0 ? 0 : reserved / total)
    return Math.max(
      part(this.#requirements.nanoCpus, nanoCpus.total),
      part(this.#requirements.memoryBytes, memoryBytes.total),
    )
  }
}

function branchKey(path: readonly string[], length: number): string {
  return JSON.stringify(path.slice(0, length))
}

function buildMove(service: Service, task: Task, from: NodeInfo, to: NodeInfo, reason: string): Move {
  return {
    serviceId: service.id,
    serviceName: service.spec.Name,
    taskId: task.id,
    taskName: taskName(task),
    fromNodeId: from.node.id,
    fromHostname: getHostname(from.node),
    toNodeId: to.node.id,
    toHostname: getHostname(to.node),
    reason,
  }
}
