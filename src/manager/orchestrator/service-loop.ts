// The orchestrator's main control loop. It works at three levels: a service (how many replicas), a slot (the tasks of
// one replica), and a rollout (a rolling update, drain or move in progress). The decisions are made in
// `replicated/plan.ts`, `plan-slot.ts` and `update/rollout.ts`. This file calls them and writes the results.
import { splitIntoChunks } from '../../env/chunks.js'
import type { Env } from '../../env/env.js'
import type { Service, Task } from '../../model/objects.js'
import { runsNoTasks, isBetweenReleases, onlyNewestRelease } from '../../model/services/releases.js'
import { isJob, getServiceMode } from '../../model/services/service-mode.js'
import {
  isCandidate,
  isDead,
  isLive,
  isMarkedForRemoval,
  isRunning,
  lacksAddress,
  runsAsDesired,
} from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { isRollingBack, isUpdating } from '../../model/services/update-state.js'
import { isTiedToNode } from '../data/mounts.js'
import type { Loop, LoopContext, LoopFactory } from '../loop/loop.js'
import { type Change, type Store, type Tx, type TimedView, createTimedView } from '../../store/store.js'
import { countAllowedSlots } from './backlog.js'
import { lacksDependency } from './dependencies/related.js'
import { planGlobalSlot, isDue, planSlot, type SlotView } from './plan-slot.js'
import { hasUnfinishedUpdate } from './dirty.js'
import { DirtySet } from './dirty-set.js'
import { hasSlotOnNode, isInvalidNode, type NodeOf } from './node.js'
import { planReplicated, replicatedView } from './replicated/plan.js'
import { listFillingTasks, fillSlot, groupByNode, groupBySlot, parseSlotKey, getSlotKey } from './slot.js'
import { updateRules } from './spec.js'
import { costPerTransaction, writeSteps, type OwnedStep, type PlanStep } from './steps.js'
import type { SlotId } from './task.js'
import { mayStopAnother } from './update/budget.js'
import { listCanaries } from './update/canary.js'
import { enforceDeadline } from './update/deadline.js'
import { countFailedSlot, countsFailures, pauseIfLeftBehind } from './update/failure.js'
import { expectsFreeAddress } from './update/free-address.js'
import { storeVersionOnData } from './update/good-release.js'
import { rollForwardIfFilesChanged } from './update/roll-forward.js'
import { Rollout, type RolloutView } from './update/rollout.js'
import { isExcused } from './update/excuses.js'
import { failsSlot, judgeTask, chooseRule } from './update/verdict.js'
import { TaskWriter, tasksPerTransaction } from './write.js'
import { isMigrating } from '../policy/completion.js'
import type { Work } from '../loop/work.js'
import { awaitsDependents, planStop } from './stop.js'
import { awaitsHandover } from './handover.js'

/** Reconciling a slot takes about as long as reading this many tasks. */
const costToReconcileSlot = 10
const tasksPerSlice = 1000

/** When scanning a service for slots to update, each step examines this many. */
const slotsPerStep = 100
const costPerSlot = 5

/** Whether stopping `old` would let `task` be scheduled. Must depend only on its arguments. */
export type PlacementCheck = (store: TimedView, task: Task, old: Task) => boolean

/**
 * Reconciles replicated and global services with their specs: number of tasks, restarts and updates.
 *
 * Commits mark services, slots and rollouts as dirty. A tick reconciles each of them once, against the newest state.
 * See DESIGN.md.
 */
class ServiceLoop implements Loop {
  readonly name = 'service orchestrator'
  readonly #env: Env
  readonly #store: Store
  readonly #fitsInsteadOf: PlacementCheck
  readonly #rollouts = new Map<string, Rollout>()
  readonly #marks: DirtySet
  /**
   * IDs of the stopped services whose tasks keep running until their dependents have stopped. They are checked again
   * after every change.
   */
  readonly #awaitingDependents = new Set<string>()
  #slots: { readonly tasks: readonly Task[]; readonly bySlot: ReturnType<typeof groupBySlot> } | undefined
  /** The tasks that existed when this loop started, and that `#scanSome` has yet to check for a removed service. */
  #unscanned: readonly Task[]

  constructor(context: LoopContext, fitsInsteadOf: PlacementCheck) {
    const { view } = context.store
    this.#env = context.env
    this.#store = context.store
    this.#fitsInsteadOf = fitsInsteadOf
    this.#marks = new DirtySet(context, this.#rollouts)
    context.readEach('services', view.services.list(), (service) =>
      this.#marks.noteService(service.id, undefined, service),
    )
    this.#unscanned = view.tasks.unsorted()
  }

  onChange(change: Change): void {
    this.#marks.note(change)
    for (const id of this.#awaitingDependents) this.#marks.services.add(id)
    this.#awaitingDependents.clear()
  }

  async tick(work: Work): Promise<void> {
    const { services, slots, rollouts } = this.#marks
    await work.inBatches(
      () => this.#unscanned.length > 0,
      () => this.#scanSome(),
    )
    while (work.canContinue && !this.#marks.isEmpty) {
      // Small services share a transaction, and a large one takes several.
      await writeSteps(this.#env, work, this.#planSteps([...services].sort()), services)
      await writeSteps(this.#env, work, this.#slotSteps(), slots)
      await work.updateEach(services, (tx, id) => this.#advanceRollout(tx, id), rollouts)
    }
  }

  /** Scans the next batch of tasks for those of removed services, which a previous leader may have left behind. */
  #scanSome(): number {
    for (const { serviceId } of this.#unscanned.slice(0, tasksPerSlice)) {
      if (serviceId === undefined || this.#store.view.services.get(serviceId) !== undefined) continue
      this.#marks.services.add(serviceId)
    }
    this.#unscanned = this.#unscanned.slice(tasksPerSlice)
    return tasksPerSlice
  }

  /** Yields the steps that reconcile each service: first one that works out the changes, then those that make them. */
  *#planSteps(serviceIds: readonly string[]): Generator<OwnedStep> {
    for (const serviceId of serviceIds) {
      let planned: readonly PlanStep[] = []
      const group = (tx: Tx) => void this.#groupBySlot(tx.tasks.by('service', serviceId))
      const plan = (tx: Tx) => {
        if (this.#marks.services.delete(serviceId)) planned = this.#planService(tx, serviceId)
      }
      const cost = this.#store.view.tasks.countBy('service', serviceId) + 1
      // Grouping a large service's tasks by slot is slow, so do it in a separate event-loop turn.
      if (cost > costPerTransaction) yield { owner: serviceId, step: { cost, run: group } }
      yield { owner: serviceId, step: { cost, run: plan } }
      for (const step of planned) yield { owner: serviceId, step }
    }
  }

  #planService(tx: Tx, id: string): readonly PlanStep[] {
    const service = tx.services.get(id)
    const tasks = tx.tasks.by('service', id)
    this.#marks.unfilled.delete(id)
    if (service === undefined) {
      this.#rollouts.delete(id)
      this.#marks.rollouts.forget(id)
      const left = tasks.filter((task) => !isMarkedForRemoval(task))
      return left.map((task) => ({ cost: 1, run: (_, write) => write.raise([task.id], TaskState.Remove) }))
    }
    if (runsNoTasks(service)) {
      this.#rollouts.delete(id)
      if (!awaitsDependents(tx, service)) return planStop(tasks)
      this.#awaitingDependents.add(id)
      return []
    }
    switch (getServiceMode(service.spec)) {
      case 'replicated':
        return this.#planReplicated(tx, service, tasks)
      case 'global':
        return this.#planGlobal(tx, service, tasks)
      default:
        return []
    }
  }

  /** Groups tasks by slot number. Caches the last result, keyed by the identity of the list. */
  #groupBySlot(tasks: readonly Task[]): ReadonlyMap<number, readonly Task[]> {
    if (this.#slots?.tasks !== tasks) this.#slots = { tasks, bySlot: groupBySlot(tasks) }
    return this.#slots.bySlot
  }

  #planReplicated(tx: Tx, service: Service, tasks: readonly Task[]): readonly PlanStep[] {
    const slots = this.#groupBySlot(tasks)
    this.#slots = undefined
    const allowedSlots = countAllowedSlots(this.#env, tx, service, tx.tasks.countBy('notServing', service.id))
    const plan = planReplicated(service, slots, replicatedView(tx, service, tasks), allowedSlots)
    if (plan.isPartial) this.#marks.unfilled.add(service.id)
    const slotIds = plan.slots.map(({ slot }) => ({ slot }))
    const ifCurrent = (run: (now: Tx, write: TaskWriter) => void): PlanStep => ({
      cost: 1,
      run: (now, write) => {
        if (now.services.get(service.id)?.spec === service.spec) run(now, write)
      },
    })
    return [
      ...this.#planRollout(service, slotIds),
      ...plan.removeTaskIds.map((taskId) => ifCurrent((_, write) => write.raise([taskId], TaskState.Remove))),
      ...plan.createSlots.map((slot) =>
        ifCurrent((now, write) => {
          const key = getSlotKey(service.id, { slot })
          const current = now.services.get(service.id) ?? service
          const slotTasks = now.tasks.by('slot', key)
          if (listFillingTasks(current, slotTasks).length === 0)
            write.create(current, { slot }, fillSlot(slotTasks, this.#buildView(now, current)))
          this.#rollouts.get(service.id)?.touch(key)
        }),
      ),
    ]
  }

  #planGlobal(tx: Tx, service: Service, tasks: readonly Task[]): readonly PlanStep[] {
    const serviceId = service.id
    for (const node of tx.nodes.list()) this.#marks.markSlot(serviceId, { nodeId: node.id })
    const slotIds: SlotId[] = []
    for (const [nodeId, slotTasks] of groupByNode(tasks)) {
      const slotId = { nodeId }
      this.#marks.markSlot(serviceId, slotId)
      if (hasSlotOnNode(service, tx.nodes.get(nodeId)) && listFillingTasks(service, slotTasks).length > 0)
        slotIds.push(slotId)
    }
    return this.#planRollout(service, slotIds)
  }

  /**
   * Returns the steps that scan a service for slots to update or move. The scan is split into steps so that a large
   * service does not block the event loop.
   */
  #planRollout(planned: Service, slotIds: readonly SlotId[]): readonly PlanStep[] {
    const { id } = planned
    if (slotIds.length === 0 && !isUpdating(planned) && !isBetweenReleases(planned)) {
      this.#rollouts.delete(id)
      return []
    }
    const known = this.#rollouts.get(id)
    const rollout = known?.matches(planned) === true ? known : new Rollout(planned)
    rollout.beginScan()
    // Returns the service, or undefined if it has changed since these steps were planned. In that case the steps do
    // nothing, because the change triggers a new plan.
    const current = (tx: Tx) => {
      const service = tx.services.get(id)
      return service !== undefined && rollout.matches(service) ? service : undefined
    }
    const steps = splitIntoChunks(slotIds, slotsPerStep).map((chunk) => ({
      cost: chunk.length * costPerSlot,
      run: (tx: Tx) => {
        const service = current(tx)
        if (service !== undefined) this.#scanSlots(tx, service, rollout, chunk)
      },
    }))
    const conclude = (tx: Tx) => {
      const service = current(tx)
      if (service === undefined) return
      if (isUpdating(service) || isBetweenReleases(service) || rollout.isNeeded) {
        rollout.endScan(service)
        this.#rollouts.set(id, rollout)
        this.#marks.rollouts.add(id)
      } else this.#rollouts.delete(id)
    }
    return [...steps, { cost: 1, run: conclude }]
  }

  #scanSlots(tx: Tx, service: Service, rollout: Rollout, slotIds: readonly SlotId[]): void {
    const slots = slotIds.map((slotId) => ({
      slotId,
      tasks: tx.tasks.by('slot', getSlotKey(service.id, slotId)),
    }))
    for (const { slotId, tasks } of slots) {
      // Mark only replicated slots as dirty, because `#planGlobal` has already marked all slots of a global service.
      if ('slot' in slotId && needsAttention(listFillingTasks(service, tasks), tx))
        this.#marks.markSlot(service.id, slotId)
    }
    rollout.scan(this.#buildView(tx, service), slots)
  }

  #buildView(tx: Tx, service: Service) {
    const getNode: NodeOf = (id) => tx.nodes.get(id)
    return { service, nodeOf: getNode, nowMs: tx.clusterMs, wallMs: tx.nowMs }
  }

  /** Yields one step per dirty slot, in the order in which commits marked them. */
  *#slotSteps(): Generator<OwnedStep> {
    for (const key of Array.from(this.#marks.slots)) {
      this.#marks.slots.delete(key)
      const run: PlanStep['run'] = (tx, write) => this.#reconcileSlot(tx, write, key)
      yield { owner: key, step: { cost: costToReconcileSlot, run } }
    }
  }

  #reconcileSlot(tx: Tx, write: TaskWriter, key: string): void {
    const { serviceId, slotId } = parseSlotKey(key)
    this.#marks.slots.forget(key)
    const found = tx.services.get(serviceId)
    if (found === undefined) {
      if (!tx.tasks.by('slot', key).every(isMarkedForRemoval)) this.#marks.services.add(serviceId)
      return
    }
    if (isJob(found.spec) || runsNoTasks(found)) return
    // Each of these three calls may update the service, and returns its new state.
    let current = rollForwardIfFilesChanged(tx, found)
    current = storeVersionOnData(tx, current, tx.tasks.by('slot', key))
    const { service, failed } = this.#storeVerdicts(tx, current, key)
    // A failure may have caused a rollback that has stopped the service.
    if (runsNoTasks(service)) return
    const tasks = tx.tasks.by('slot', key)
    const rollout = this.#rollouts.get(serviceId)
    const view: SlotView = {
      ...this.#buildView(tx, service),
      tasks,
      isTied: (task) => isTiedToNode(tx, task),
      ranMs: (task) => this.#marks.ranMs(task),
      failedUpdate: failed,
      mayStop: (task) =>
        !awaitsHandover(tx, task) &&
        mayStopAnother(tx, service, (other) => rollout?.skipped.has(other) === true),
      lacksDependency: () => lacksDependency(tx, service, tx.clusterMs),
      isExcused: (task) => isExcused(tx, service, task),
      isMigrating: (task) => isMigrating(tx, service, task),
      fitsInsteadOf: (task, old) => this.#fitsInsteadOf(createTimedView(tx), task, old),
      expectsFreeAddress: (task) => expectsFreeAddress(tx, task, tx.clusterMs),
      sidecarsOf: ({ id }) => tx.tasks.by('networkOwner', id),
    }
    const actions = 'nodeId' in slotId ? planGlobalSlot(view, view.nodeOf(slotId.nodeId)) : planSlot(view)
    for (const action of actions) {
      switch (action.kind) {
        case 'create':
          write.create(service, slotId, action.options)
          // The new task has an earlier spec, so plan the whole service, which may have to begin an update. For a
          // global service, that can happen whenever a node joins or returns.
          if (
            action.options.release !== service &&
            (service.updateStatus === undefined || !tasks.some(isLive))
          )
            this.#marks.services.add(serviceId)
          break
        case 'start':
          write.start(action.task)
          break
        case 'commit':
          write.commit(action.task, action.returnsTo, tasks)
          if (!isRunning(action.task) && tasks.some(runsAsDesired))
            noteStopFirst(tx, service, slotId, action.task)
          break
        case 'stop':
        case 'remove':
          write.raise([action.task.id], action.kind === 'stop' ? TaskState.Shutdown : TaskState.Remove)
          this.#marks.forgetRun(action.task.id)
          break
        case 'wait':
          this.#marks.slots.addAfter(key, action.forMs)
          break
        default:
          action satisfies never
      }
    }
    const after = tx.tasks.by('slot', key)
    if ('slot' in slotId && listFillingTasks(service, after).length === 0) this.#marks.services.add(serviceId)
    rollout?.touch(key)
    if (rollout !== undefined) this.#marks.rollouts.add(serviceId)
  }

  /**
   * Stores a verdict, `healthy` or `failed`, for each task of the slot that can be judged now (see `judgeTask`). If a
   * task was the slot's last try, the slot counts once as a failure of the update.
   * @returns the updated service, and the IDs of the tasks that have made the slot fail.
   */
  #storeVerdicts(tx: Tx, before: Service, key: string) {
    const failed = new Set<string>()
    let service = before
    for (let task of tx.tasks.by('slot', key)) {
      if (!isLive(task) || !isDue(task, tx.clusterMs)) continue
      const rule = chooseRule(tx, service)
      const ranMs = this.#marks.ranMs(task)
      const verdict = task.verdict ?? judgeTask(rule, { view: tx, service, task, ranMs })
      if (verdict !== task.verdict) {
        task = tx.update('tasks', task.id, { verdict })
      } else if (!isDead(task)) {
        // Without a new verdict, only the task's end can fail the slot.
        continue
      }

      if (!failsSlot(rule, { view: tx, service, task, ranMs }) || !countsFailures(tx, service)) continue
      failed.add(task.id)
      this.#rollouts.get(service.id)?.noteFailure(key, tx.clusterMs)
      countFailedSlot(tx, service, task)
      service = tx.services.get(service.id) ?? service
    }
    return { service, failed }
  }

  /** Performs the next step of a service's rollout, and returns the number of changes made to the store. */
  #advanceRollout(tx: Tx, id: string): number {
    this.#marks.rollouts.forget(id)
    const rollout = this.#rollouts.get(id)
    const service = tx.services.get(id)
    if (rollout === undefined) return 0
    if (service === undefined || runsNoTasks(service) || !rollout.matches(service)) {
      this.#rollouts.delete(id)
      return 0
    }
    const view: RolloutView = {
      ...this.#buildView(tx, service),
      hasCanary: listCanaries(tx, service).length > 0,
      tasksOf: (key) => tx.tasks.by('slot', key),
    }
    const step = rollout.advance(view, tasksPerTransaction(service))
    const { updateStatus, hasWorked } = step
    let next = updateStatus === undefined ? service : tx.update('services', id, { updateStatus })
    const write = new TaskWriter(this.#env, tx)
    for (const { slotId, shutdownTaskIds, create } of step.updates) {
      write.raise(shutdownTaskIds, TaskState.Shutdown)
      if (create !== undefined) write.create(next, slotId, create)
      else this.#marks.markSlot(id, slotId)
    }
    if (step.done && updateStatus !== undefined) next = pauseIfLeftBehind(tx, next)
    // Forget the earlier specs only if no outdated task is left. Tasks on paused nodes may not have been updated yet.
    if (hasWorked && isBetweenReleases(next) && !hasUnfinishedUpdate(tx, next))
      tx.update('services', id, onlyNewestRelease)
    if (step.done) this.#rollouts.delete(id)
    if (step.more) this.#marks.rollouts.add(id)
    const recheckAtMs = Math.min(step.recheckAtMs ?? Infinity, enforceDeadline(tx, id, rollout))
    this.#marks.rollouts.addAfter(id, recheckAtMs - tx.clusterMs)
    return write.changes
  }
}

export function createServiceLoop(fitsInsteadOf: PlacementCheck): LoopFactory {
  return (context) => new ServiceLoop(context, fitsInsteadOf)
}

/**
 * Tells the user, in the update's status message, that a slot of a start-first update had to fall back to stop-first.
 */
function noteStopFirst(tx: Tx, service: Service, slotId: SlotId, successor: Task): void {
  const status = service.updateStatus
  if (status === undefined || !isUpdating(service) || updateRules(service).order === 'stop-first') return
  const where = 'slot' in slotId ? `slot ${slotId.slot}` : `node ${slotId.nodeId}`
  const what = isRollingBack(service) ? 'rollback' : 'update'
  const obstacle = lacksAddress(successor) ? 'its subnet is full' : successor.rollout?.overlap?.obstacle
  const why = obstacle === undefined ? 'where the old task is in the way' : `because ${obstacle}`
  const message = `${what} in progress: stop-first on ${where}, ${why}`
  tx.update('services', service.id, { updateStatus: { ...status, message } })
}

/**
 * Whether a slot needs reconciling: it has several tasks, or its task has ended, must be retried or judged, is waiting to
 * start, or is on a node that is down, drained or removed.
 */
function needsAttention(filling: readonly Task[], tx: Tx): boolean {
  if (filling.length > 1 || filling.some(isCandidate)) return true
  return filling.some((task) => {
    if (task.requested?.retry === true) return true
    if (!isLive(task)) return false
    if (isDead(task) || task.desiredState === TaskState.Ready) return true
    if (task.status.isHealthy && task.verdict === undefined) return true
    return task.nodeId !== undefined && isInvalidNode(tx.nodes.get(task.nodeId))
  })
}
