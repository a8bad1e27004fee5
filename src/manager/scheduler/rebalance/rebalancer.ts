import type { Env } from '../../../env/env.js'
import { noBoundary } from '../../../env/error-boundary.js'
import { inSlices } from '../../../env/turns.js'
import type { WorkQueue } from '../../../env/work-queue.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { acceptsTasks } from '../../../model/nodes/node-absence.js'
import {
  createdClusterMs,
  type Node,
  type RequestedActions,
  type Service,
  type Task,
} from '../../../model/objects.js'
import { getPlacement } from '../../policy/placement.js'
import { isDead, isLive, runsAsDesired } from '../../../model/tasks/task-predicates.js'
import { wholeCluster, type Loop, type LoopContext, type LoopFactory } from '../../loop/loop.js'
import type { Work } from '../../loop/work.js'
import { slotKey } from '../../../store/index-keys.js'
import type { Change, Store, Tx, View } from '../../../store/store.js'
import { ClusterFacts } from '../cluster-facts.js'
import { NodeSet } from '../node-set.js'
import { findRebalanceObstacle } from './obstacle.js'
import { MovePlanner, type Move } from './plan.js'

/** How long automatic rebalancing waits for tasks and nodes to settle. See `MoveRules.settleMs`. */
export const settleMs = 30_000
/** Maximum number of concurrent moves in the cluster. Each service moves one task at a time. */
const maxMovesAtOnce = 4
/** How long to wait before retrying a service that cannot be rebalanced right now. */
const retryMs = 5000
/** A move is abandoned if its new task is not running within this time. */
const moveTimeoutMs = 600_000
/** How long to stop rebalancing a service after one of its tasks failed to move. */
const failurePauseMs = 600_000
/** A rebalance request that is still blocked after this time is dropped. */
const requestTimeoutMs = 600_000
const requestsPerTransaction = 200

/**
 * Spreads a service's tasks across the nodes again. This happens on request or, for services with
 * `skep.rebalance=auto`, when nodes join or return.
 *
 * To move a task, the rebalancer sets its `moveTo`. The orchestrator then starts a replacement on that node, and stops
 * the old task once the new one is running. Only a few tasks move at a time, and only while all of the service's
 * replicas are running: see `findRebalanceObstacle` and `MovePlanner`.
 */
class Rebalancer implements Loop {
  readonly name = 'rebalancer'
  readonly #env: Env
  readonly #store: Store
  readonly #readEach: LoopContext['readEach']
  /** IDs of the services to check. */
  readonly #due: WorkQueue
  /** Causes a tick when a move in progress may have ended, failed or timed out. */
  readonly #followUp: WorkQueue
  /** IDs of the services with `skep.rebalance=auto`. Saves scanning all services whenever a node joins. */
  readonly #automatic = new Set<string>()
  /** The service ID of each task that is being moved, by task ID. */
  readonly #moving = new Map<string, string>()
  /** For each service whose last move failed, the monotonic time when its pause ends. */
  readonly #resting = new Map<string, number>()
  /**
   * Set when a move begins. One move may make others worthwhile, so `#automatic` is checked again once all moves end.
   */
  #hasMoved = false
  /**
   * The tasks that existed when this loop started. The first tick scans them for moves that are already in progress.
   */
  #unread: readonly Task[]

  constructor({ env, store, newQueue, readEach }: LoopContext) {
    this.#env = env
    this.#store = store
    this.#readEach = readEach
    this.#due = newQueue()
    this.#followUp = newQueue()
    this.#unread = store.view.tasks.unsorted()
    readEach('services', store.view.services.list(), (service) =>
      this.#noteService(service.id, undefined, service),
    )
    this.#markAutomatic()
  }

  async tick(work: Work): Promise<void> {
    const { signal } = work
    await inSlices(this.#env, this.#unread, (task) => this.#noteMove(task), signal)
    if (signal.aborted) return
    this.#followUp.forget(wholeCluster)
    this.#followUp.take()
    this.#unread = []
    try {
      for (const [taskId, serviceId] of this.#moving)
        await work.tryKey(this.#followUp, taskId, () => this.#followMove(taskId, serviceId))
      await this.#beginMoves(work)
    } catch (error) {
      // The services that we were checking are no longer queued in `#due`. Requeue every service that needs
      // rebalancing, so that the error does not make us forget one.
      for (const service of this.#store.view.services.list()) {
        if (this.#needsRebalancing(service)) this.#mark(service.id, retryMs)
      }
      throw error
    }
  }

  onChange(change: Change): void {
    if (change.table === 'nodes' && isBetterNow(change.before, change.after)) this.#markAutomatic()
    else if (change.table === 'clusters' && change.before?.spec !== change.after?.spec) {
      this.#readEach('services', this.#store.view.services.list(), (service) => this.#noteMode(service))
      this.#markAutomatic()
    }
    if (change.table === 'services') this.#noteService(change.id, change.before, change.after)
    else if (change.table === 'tasks') {
      if (change.after !== undefined) this.#noteMove(change.after)
      if (this.#concernsMove(change.id, change.after)) this.#followUp.add(wholeCluster)
    }
  }

  #noteService(id: string, before: Service | undefined, after: Service | undefined): void {
    if (after !== undefined) this.#noteMode(after)
    if (after === undefined) {
      this.#automatic.delete(id)
      this.#due.forget(id)
      this.#resting.delete(id)
    } else if (after.rebalanceRequestedMs !== undefined && before?.rebalanceRequestedMs === undefined) {
      this.#resting.delete(id)
      this.#mark(id, 0)
    } else if (before !== undefined && before.spec !== after.spec && this.#automatic.has(id)) {
      this.#mark(id, settleMs)
    }
  }

  #noteMove({ id, serviceId, requested }: Task): void {
    if (requested?.moveTo === undefined || serviceId === undefined || this.#moving.has(id)) return
    this.#moving.set(id, serviceId)
    this.#hasMoved = true
    this.#followUp.add(wholeCluster)
  }

  /** Whether the task, or another task of its service, is being moved. */
  #concernsMove(id: string, task: Task | undefined): boolean {
    if (this.#moving.size === 0) return false
    if (this.#moving.has(id)) return true
    return task?.serviceId !== undefined && [...this.#moving.values()].includes(task.serviceId)
  }

  #noteMode({ id, spec }: Service): void {
    const cluster = getCluster(this.#store.view)
    const { rebalance = getPlacement(cluster?.spec.Labels).rebalance } = getPlacement(spec.Labels)
    if (rebalance === 'auto') this.#automatic.add(id)
    else this.#automatic.delete(id)
  }

  #needsRebalancing({ id, rebalanceRequestedMs }: Service): boolean {
    return rebalanceRequestedMs !== undefined || this.#automatic.has(id)
  }

  #markAutomatic(): void {
    for (const id of this.#automatic) this.#mark(id, settleMs)
  }

  /** Checks the service after `delayMs`, and no earlier. */
  #mark(serviceId: string, delayMs: number): void {
    this.#due.forget(serviceId)
    if (delayMs === 0) this.#due.add(serviceId)
    else this.#due.addAfter(serviceId, delayMs)
  }

  /** Checks a move in progress, and abandons it if it has failed or timed out. */
  async #followMove(taskId: string, serviceId: string): Promise<void> {
    const { view } = this.#store
    const task = view.tasks.get(taskId)
    // Stop tracking the move if it was cancelled, or if the old task has been told to shut down. The latter also
    // happens when its container exits.
    if (task?.requested?.moveTo === undefined || !isLive(task)) {
      this.#moving.delete(taskId)
      return this.#mark(serviceId, 0)
    }
    const leftMs = task.requested.moveTo.sinceMs + moveTimeoutMs - this.#store.clock.nowMs()
    if (leftMs > 0 && !hasMoveFailed(task, task.requested.moveTo, view))
      return this.#followUp.addAfter(wholeCluster, leftMs)
    await this.#store.update((tx) => this.#giveUp(tx, taskId))
    this.#moving.delete(taskId)
    this.#resting.set(serviceId, this.#env.monotonicMs() + failurePauseMs)
    this.#mark(serviceId, failurePauseMs)
    this.#env.log.warn(
      { task: taskId, service: serviceId },
      'a task could not be moved and stays where it is',
    )
  }

  /** Cancels a move. The task stays on its node, and the orchestrator stops its replacement. */
  #giveUp(tx: Tx, taskId: string): void {
    const task = tx.tasks.get(taskId)
    if (task?.requested?.moveTo === undefined) return
    tx.update('tasks', taskId, { requested: { moveTo: undefined } })
    if (task.serviceId !== undefined) endRequest(tx, task.serviceId)
  }

  async #beginMoves(work: Work): Promise<void> {
    const { view, clock } = this.#store
    const facts = new ClusterFacts({ view, clock })
    const busy = new Set(this.#moving.values())
    const ready: Service[] = []
    const done: string[] = []
    for (const id of this.#due.take()) {
      const service = view.services.get(id)
      // A service that is already moving a task can be skipped, because it is requeued when that move ends.
      if (service === undefined || !this.#needsRebalancing(service) || busy.has(id)) continue
      this.#due.errors.tryKey(id, () => {
        const waitMs = this.#obstructedForMs(service, facts)
        if (waitMs === undefined) ready.push(service)
        else if (waitMs === Infinity) done.push(id)
        else this.#mark(id, waitMs)
      })
    }
    const moves = await this.#planMoves(ready, facts, done, work.signal)
    if (this.#hasMoved && moves.length + this.#moving.size === 0) {
      this.#hasMoved = false
      this.#markAutomatic()
    }
    if (!work.canContinue) return
    for (const move of moves) work.update(this.#due, [move.serviceId], (tx) => begin(tx, move))
    await work.updateInChunks(this.#due, requestsPerTransaction, endRequest, new Set(done))
  }

  /**
   * Checks whether something prevents the service from being rebalanced now.
   * @returns undefined if nothing does. Otherwise, how long to wait before trying again, or Infinity to give up.
   */
  #obstructedForMs(service: Service, facts: ClusterFacts): number | undefined {
    const restMs = (this.#resting.get(service.id) ?? 0) - this.#env.monotonicMs()
    if (restMs > 0) return restMs
    const obstacle = findRebalanceObstacle(service, this.#store.view.tasks.by('service', service.id), facts)
    if (obstacle === undefined) return undefined
    const askedMs = service.rebalanceRequestedMs
    const isForgotten = askedMs !== undefined && this.#store.clock.nowMs() - askedMs >= requestTimeoutMs
    if (!obstacle.temporary || (isForgotten && !this.#automatic.has(service.id))) return Infinity
    return retryMs
  }

  /** Plans at most one move per service, up to `maxMovesAtOnce`. Adds the services that need no more moves to `done`. */
  async #planMoves(
    services: readonly Service[],
    facts: ClusterFacts,
    done: string[],
    signal: AbortSignal,
  ): Promise<readonly Move[]> {
    if (services.length === 0) return []
    const { tryKey } = this.#due.errors
    const budget = maxMovesAtOnce - this.#moving.size
    const nodes =
      budget > 0 ? await forecastNodes(this.#env, this.#store.view, signal, tryKey) : new NodeSet()
    const nowMs = this.#store.clock.nowMs()
    const moves: Move[] = []
    const check = (service: Service) => {
      const isAsked = service.rebalanceRequestedMs !== undefined
      const planner = new MovePlanner(nodes, facts, { nowMs, settleMs: isAsked ? 0 : settleMs })
      const tasks = this.#store.view.tasks.by('service', service.id)
      const move = moves.length < budget ? planner.next(service, tasks) : undefined
      if (move !== undefined) moves.push(move)
      // Check the service again later, even if we just planned a move: `begin` discards the move if the task or the
      // target node changes in the meantime.
      if (move !== undefined || moves.length >= budget) this.#mark(service.id, retryMs)
      else if (!isAsked && !planner.hasSettled(tasks)) this.#mark(service.id, retryMs)
      else done.push(service.id)
    }
    await inSlices(this.#env, services, (service) => tryKey(service.id, () => check(service)), signal)
    return moves
  }
}

export const createRebalancerLoop: LoopFactory = (context) => new Rebalancer(context)

/** Builds the scheduler's view of the nodes, leaving out the tasks that are being moved off them. */
export async function forecastNodes(
  env: Env,
  view: View,
  signal: AbortSignal,
  tryKey = noBoundary,
): Promise<NodeSet> {
  const nodes = new NodeSet()
  const all = view.nodes.list()
  await inSlices(env, all, (node) => tryKey(node.id, () => nodes.setNode(node)), signal)
  const count = (task: Task) => {
    if (task.requested?.moveTo === undefined) tryKey(task.id, () => nodes.setTask(task))
  }
  await inSlices(env, all, ({ id }) => view.tasks.by('node', id).forEach(count), signal)
  return nodes
}

/** Whether a node may accept tasks that it did not before: it became available, or its labels changed. */
function isBetterNow(before: Node | undefined, after: Node | undefined): boolean {
  if (after === undefined || !acceptsTasks(after)) return false
  return before === undefined || !acceptsTasks(before) || before.spec.Labels !== after.spec.Labels
}

/** Whether the replacement task on the target node has ended. */
function hasMoveFailed(
  task: Task,
  { nodeId, sinceMs }: NonNullable<RequestedActions['moveTo']>,
  view: View,
): boolean {
  return view.tasks
    .by('slot', slotKey(task))
    .some((other) => other.nodeId === nodeId && createdClusterMs(other) >= sinceMs && isDead(other))
}

/** Starts a move by marking the task, unless the task or the target node has changed since it was planned. */
function begin(tx: Tx, { taskId, serviceId, fromNodeId, toNodeId }: Move): void {
  const task = tx.tasks.get(taskId)
  const node = tx.nodes.get(toNodeId)
  const service = tx.services.get(serviceId)
  if (task === undefined || node === undefined || service === undefined) return
  if (
    task.nodeId !== fromNodeId ||
    task.requested?.moveTo !== undefined ||
    !runsAsDesired(task) ||
    !acceptsTasks(node)
  )
    return
  tx.update('tasks', taskId, { requested: { moveTo: { nodeId: toNodeId, sinceMs: tx.clusterMs } } })
}

function endRequest(tx: Tx, serviceId: string): void {
  if (tx.services.get(serviceId)?.rebalanceRequestedMs === undefined) return
  tx.update('services', serviceId, { rebalanceRequestedMs: undefined })
}
