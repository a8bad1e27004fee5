// The scheduler's control loop. It feeds store changes to the `Planner`, which makes all decisions in memory, and
// writes the decisions to the store. The planner's state may lag behind the store, so each write checks its decision
// again.
import type { Env } from '../../env/env.js'
import { inSlices } from '../../env/turns.js'
import type { WorkQueue } from '../../env/work-queue.js'
import { isExclusive, findNodePlugin, markReclaimed } from '../../model/volumes/cluster-volumes.js'
import { fieldGroup } from '../../model/field-group.js'
import { hasLocalMounts } from '../../model/volumes/local-volumes.js'
import { acceptsTasks } from '../../model/nodes/node-absence.js'
import type { Node, Task, TaskAssignment, TaskVolume, Volume } from '../../model/objects.js'
import { getDependencyWait } from '../../model/services/releases.js'
import { isSidecar } from '../../model/services/sidecars.js'
import { awaitsScheduling, hasFailed, isActiveTask, isDesired } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { NewObject } from '../../store/action.js'
import { findPublishStatus, setPublishStatus } from '../policy/cluster-volumes.js'
import { findOwnerTask } from '../policy/sidecars.js'
import { planInheritance } from '../data/anonymous.js'
import { findLock } from '../data/copies.js'
import { wholeCluster, type Loop, type LoopContext, type LoopFactory } from '../loop/loop.js'
import type { Change, Store, Tx } from '../../store/store.js'
import type { Work } from '../loop/work.js'
import { ClusterFacts } from './cluster-facts.js'
import { hasNewImage } from '../data/changed-files.js'
import { listExpectedData } from '../data/choose.js'
import { decisionsPerStep, Planner, isExplained, type Assignment, type Decision } from './planner.js'

/**
 * Assigns each pending task to a node, or records why no node fits. See DESIGN.md.
 * Behaviour: moby/swarmkit manager/scheduler/scheduler.go.
 */
class Scheduler implements Loop {
  readonly name = 'scheduler'
  readonly #env: Env
  readonly #store: Store
  readonly #queue: WorkQueue
  /** The tasks and nodes that the planner must read again after a failure. */
  readonly #failed: WorkQueue
  readonly #planner: Planner
  /**
   * IDs of the tasks whose scheduling result is being written to the store. The scheduler ignores changes to these
   * tasks until the write finishes, and then rereads them.
   */
  readonly #inFlight = new Set<string>()
  /** The nodes and tasks that existed when the scheduler started. Undefined once `#readAll` has loaded them. */
  #unread: { readonly nodes: readonly Node[]; readonly tasks: readonly Task[] } | undefined

  /**
   * Lists the existing nodes and tasks, but leaves loading them to the first `tick`, which does it in small batches.
   * Loading 100,000 of them here would block the event loop.
   */
  constructor({ env, store, newQueue }: LoopContext) {
    this.#env = env
    this.#store = store
    this.#queue = newQueue()
    this.#failed = newQueue()
    this.#planner = new Planner(new ClusterFacts(store), (id, error) => this.#failed.errors.fail(id, error))
    this.#unread = { nodes: store.view.nodes.unsorted(), tasks: store.view.tasks.unsorted() }
  }

  /**
   * Assigns a new task to a node in the transaction that creates the task, if possible. That saves a Raft log entry.
   */
  completeTask(tx: Tx, task: NewObject<Task>): NewObject<Task> {
    if (!awaitsScheduling(task) || this.#unread !== undefined) return task
    const waitsFor = getDependencyWait(tx.services.get(task.serviceId), task)
    if (waitsFor !== undefined) return { ...task, status: { ...task.status, err: waitsFor } }
    const decision = this.#planner.decideAtOnce({ version: 0, ...task }, this.#env.monotonicMs())
    if (decision?.kind === 'explain') return { ...task, status: { ...task.status, err: decision.reason } }
    if (decision?.kind !== 'assign') return task
    const node = tx.nodes.get(decision.nodeId)
    if (node !== undefined && acceptsTasks(node))
      return { nodeId: node.id, ...task, ...assignedFields(tx, decision) }
    // The scheduler's in-memory state is behind: the store says that the node is unavailable. Undo the placement.
    this.#planner.removeTask(task.id)
    return task
  }

  discarded(id: string): void {
    this.#planner.removeTask(id)
  }

  onChange(change: Change): void {
    this.#learn(change)
    // Unfinished writes count as work: if one fails, its tasks must be scheduled again.
    if (this.#inFlight.size > 0 || this.#planner.hasWork) this.#queue.add(wholeCluster)
  }

  async tick(work: Work): Promise<void> {
    this.#queue.forget(wholeCluster)
    await this.#readAll(work.signal)
    await inSlices(this.#env, this.#failed.take(), (id) => this.#read(id), work.signal)
    let hasMore = true
    const decide = () => {
      const decisions = this.#planner.step(this.#env.monotonicMs())
      const { isMidPass } = this.#planner
      hasMore = decisions.length > 0 || isMidPass
      if (decisions.length > 0)
        for (const batch of this.#failed.errors.isolate(decisions, ({ taskId }) => taskId))
          this.#write(work, batch)
      return isMidPass ? decisionsPerStep : decisions.length
    }
    await work.inBatches(() => hasMore, decide)
    await work.end()
    this.#queue.addAfter(wholeCluster, (this.#planner.nextDueMs() ?? Infinity) - this.#env.monotonicMs())
  }

  /**
   * Loads the nodes and tasks that existed at startup into the scheduler's in-memory state. It is harmless if
   * `onChange` has already loaded some of them.
   */
  async #readAll(signal: AbortSignal): Promise<void> {
    if (this.#unread === undefined) return
    const { nodes, tasks } = this.#unread
    await inSlices(this.#env, [...nodes, ...tasks], ({ id }) => this.#read(id), signal)
    if (!signal.aborted) this.#unread = undefined
  }

  /** Gives the planner the stored node or task with this ID. */
  #read(id: string): void {
    const { nodes, tasks } = this.#store.view
    const node = nodes.get(id)
    if (node !== undefined) this.#failed.errors.tryKey(id, () => this.#planner.setNode(node))
    else if (!this.#inFlight.has(id)) this.#setTask(id, tasks.get(id))
  }

  #learn(change: Change): void {
    switch (change.table) {
      case 'nodes':
        if (change.after === undefined) this.#planner.removeNode(change.id)
        else this.#planner.setNode(change.after)
        break
      case 'tasks':
        this.#noteFailure(change.before, change.after)
        if (!this.#inFlight.has(change.id)) this.#setTask(change.id, change.after)
        break
      case 'services':
        if (change.after === undefined) this.#planner.forgetService(change.id)
        this.#planner.noteChange(change)
        if (change.before !== undefined && change.before.waitsFor !== change.after?.waitsFor)
          this.#reevaluateTasks(change.id)
        break
      case 'volumes':
      case 'localVolumes':
      case 'clusters':
        this.#planner.noteChange(change)
        break
      default:
    }
  }

  #noteFailure(before: Task | undefined, after: Task | undefined): void {
    if (after !== undefined && hasFailed(after) && (before === undefined || !hasFailed(before)))
      this.#planner.recordFailure(after, this.#env.monotonicMs())
  }

  #setTask(taskId: string, task: Task | undefined): void {
    if (task === undefined) {
      this.#planner.removeTask(taskId)
      return
    }
    const service = awaitsScheduling(task) ? this.#store.view.services.get(task.serviceId) : undefined
    const { errors } = this.#failed
    // Not `errors.tryKey`, which skips a task during its backoff. The planner must still learn that such a task has
    // ended, so that its resources become free.
    try {
      const waitsFor = getDependencyWait(service, task)
      if (waitsFor === undefined) this.#planner.setTask(task)
      else this.#planner.keepPending(task, waitsFor)
    } catch (error) {
      errors.fail(taskId, error)
    }
    if (errors.isBackingOff(taskId)) this.#planner.setAside(task)
  }

  /** Reevaluates a service's tasks when the service starts or stops waiting for a dependency, or waits for another. */
  #reevaluateTasks(serviceId: string): void {
    for (const task of this.#store.view.tasks.by('service', serviceId)) {
      if (!this.#inFlight.has(task.id)) this.#setTask(task.id, task)
    }
  }

  /**
   * Writes scheduling decisions to the store in one transaction. Afterwards it rereads the affected tasks, so that the
   * in-memory state matches the store even if the write failed.
   */
  #write(work: Work, decisions: readonly Decision[]): void {
    const taskIds = decisions.map(({ taskId }) => taskId)
    for (const taskId of taskIds) this.#inFlight.add(taskId)
    const learn = () => {
      for (const taskId of taskIds) {
        this.#inFlight.delete(taskId)
        this.#setTask(taskId, this.#store.view.tasks.get(taskId))
      }
    }
    const write = (tx: Tx) => {
      for (const decision of decisions) applyDecision(tx, decision)
    }
    work.update(this.#failed, taskIds, write, learn)
  }
}

export const createSchedulerLoop: LoopFactory = (context) => new Scheduler(context)

/** Writes a decision, unless the task or its node has changed and the decision is out of date. */
function applyDecision(tx: Tx, decision: Decision): void {
  const task = tx.tasks.get(decision.taskId)
  if (task === undefined || (task.status.state !== TaskState.Pending && !isProvisional(task))) return
  switch (decision.kind) {
    case 'assign':
      assign(tx, task, decision)
      break
    case 'release':
      release(tx, task, decision.volumes)
      break
    case 'explain': {
      if (isExplained(task, decision)) return
      const { dataWait: _, ...status } = task.status
      const { reason: err, dataWait } = decision
      tx.update('tasks', task.id, {
        status: { ...status, timestampMs: tx.nowMs, err, ...(dataWait && { dataWait }) },
      })
      break
    }
    case 'shut down': {
      if (task.desiredState !== TaskState.Shutdown) return
      const { err: _err, dataWait: _wait, ...status } = task.status
      tx.update('tasks', task.id, {
        status: { ...status, state: TaskState.Shutdown, timestampMs: tx.nowMs },
      })
      break
    }
    default:
      decision satisfies never
  }
}

function isProvisional(task: Task): boolean {
  return task.assignment?.insteadOf !== undefined && isActiveTask(task)
}

function assign(tx: Tx, task: Task, decision: Assignment): void {
  const { nodeId, volumes, preassigned } = decision
  const node = tx.nodes.get(nodeId)
  const isStillFree = !isProvisional(task) && task.nodeId === (preassigned ? nodeId : undefined)
  if (!isStillFree || !isDesired(task) || node === undefined || !acceptsTasks(node)) return
  if (findLock(tx, task, nodeId) !== undefined) return
  if (!volumes.every(({ id }) => canPublish(tx.volumes.get(id), nodeId))) return
  const owner = findOwnerTask(tx, task)
  if (isSidecar(task.serviceAnnotations.labels) && owner?.nodeId !== nodeId) return
  const assigned = assignedFields(tx, {
    ...planInheritance(tx, task, nodeId),
    ...(owner && { networkOwnerId: owner.id }),
    ...decision,
  })
  tx.update('tasks', task.id, { nodeId, ...assigned, ...buildExpectedDataFields(tx, task, nodeId) })
  for (const { id } of volumes) publish(tx, id, node)
  const candidate = tx.tasks.get(decision.aheadOf)
  if (candidate !== undefined) tx.update('tasks', candidate.id, { assignment: { insteadOf: task.id } })
}

/**
 * Lets a provisionally assigned task (see `assignment.insteadOf`) start, now that its predecessor has ended. Assigns
 * the task's cluster volumes, and refreshes its expected data.
 */
function release(tx: Tx, task: Task, volumes: readonly TaskVolume[]): void {
  // Meanwhile, the predecessor may have crashed and been restarted. The task then waits for the restarted one.
  const old = tx.tasks.get(task.assignment?.insteadOf)
  if (old !== undefined && isActiveTask(old)) return
  const node = tx.nodes.get(task.nodeId)
  if (node === undefined || !volumes.every(({ id }) => canPublish(tx.volumes.get(id), node.id))) return
  tx.update('tasks', task.id, {
    assignment: { insteadOf: undefined, ...(volumes.length > 0 && { volumes }) },
    ...buildExpectedDataFields(tx, task, node.id),
  })
  for (const { id } of volumes) publish(tx, id, node)
}

/**
 * Returns `Task.data`, which tells the node what it must find in the task's local volumes before it starts the task.
 */
function buildExpectedDataFields(tx: Tx, task: Task, nodeId: string): Pick<Task, 'data'> {
  const expected = hasLocalMounts(task) ? listExpectedData(tx, task, nodeId) : []
  if (expected.length === 0) return {}
  return { data: { expected, ...(hasNewImage(tx, task) && { hasNewImage: true }) } }
}

/** Returns the fields other than `nodeId` that an assignment sets on a task. */
function assignedFields(
  { nowMs }: Tx,
  fields: Assignment & Pick<TaskAssignment, 'inherited' | 'offered' | 'networkOwnerId'>,
) {
  const { generics, volumes, preassigned, insteadOf, inherited, offered, networkOwnerId } = fields
  const message = preassigned
    ? 'scheduler confirmed task can run on preassigned node'
    : 'scheduler assigned task to node'
  const assignment = fieldGroup({
    ...(generics.length > 0 && { genericResources: generics }),
    ...(volumes.length > 0 && { volumes }),
    insteadOf,
    inherited,
    offered,
    networkOwnerId,
  })
  return {
    status: { state: TaskState.Assigned, timestampMs: nowMs, message },
    ...(assignment && { assignment }),
    // The task must not start before its predecessor has ended, even in a start-first update. Lowering its desired
    // state is safe here, because no node has seen the task yet.
    ...(insteadOf !== undefined && { desiredState: TaskState.Ready }),
  }
}

/**
 * Whether the node may use the cluster volume. The scheduler has checked this already, but its view may be stale.
 * Checking again in the transaction keeps a single-node volume from going to two nodes.
 */
function canPublish(volume: Volume | undefined, nodeId: string): boolean {
  if (volume?.spec.Availability !== 'active' || volume.pendingDelete === true) return false
  return !isExclusive(volume) || (volume.publishStatus ?? []).every((status) => status.nodeId === nodeId)
}

/** Records that a node needs a cluster volume. */
function publish(tx: Tx, volumeId: string, node: Node): void {
  const volume = tx.volumes.get(volumeId)
  if (volume === undefined) return
  const known = findPublishStatus(volume, node.id)
  const pluginNodeId = findNodePlugin(node, volume)?.NodeID ?? ''
  const status = known
    ? markReclaimed(known)
    : ({ nodeId: node.id, pluginNodeId, state: 'pending-publish', publishContext: {} } as const)
  if (status !== known) setPublishStatus(tx, volume, node.id, status)
}
