// Paces a rolling update or a drain: decides which slots (replicas) of a service get a new task next, and when the
// update is complete. `plan-slot.ts` then switches each slot from its old task to the new one. A release is one version
// of the service's spec, and a task's verdict says whether it has worked (see `verdict.ts`).
import { fieldGroup } from '../../../model/field-group.js'
import { createdClusterMs, type Service, type Task, type UpdateStatus } from '../../../model/objects.js'
import { isHeldBack, isUnproven } from '../../../model/services/releases.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { isLive, isUndecided, servesAsDesired, standsBy } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { awaitsVerdict, isRollingBack, isUpdating } from '../../../model/services/update-state.js'
import { isUnstable } from '../restart-policy.js'
import { isReconnecting, parseSlotKey, getSlotKey, type SlotContext } from '../slot.js'
import { statusTimeMs, updateRules } from '../spec.js'
import type { SlotId } from '../task.js'
import { isAddedWithRelease, isUnplaceable } from './budget.js'
import {
  isPausedNode,
  firstFailureMs,
  hasNoSuccessor,
  listLeavingTasks,
  findNeededWork,
  planSlotUpdate,
  getSlotProgress,
  type RolloutSlot,
  type SlotUpdate,
} from './slot-update.js'
import { getExtraMonitorMs } from '../status/stage.js'

export interface RolloutView extends SlotContext {
  readonly tasksOf: (key: string) => readonly Task[]
  /** Whether a canary is serving, and has neither passed nor failed yet. */
  readonly hasCanary?: boolean
  readonly nowMs: number
  /** Wall-clock time, for the start and end times that users see. */
  readonly wallMs: number
}

export interface RolloutStep {
  readonly updates: readonly SlotUpdate[]
  /** The service's new update status, if it changed. */
  readonly updateStatus?: UpdateStatus | undefined
  /** True if the rollout is finished. */
  readonly done: boolean
  /** True if the new release has worked, so that the service no longer needs to store earlier ones. */
  readonly hasWorked?: boolean
  /** True if more slots can be updated immediately, in another transaction. */
  readonly more: boolean
  readonly recheckAtMs?: number
}

interface Found {
  /**
   * `updates` counts the slots that need an update. `needs` counts those plus the slots that only have to move or
   * rejoin their overlay networks. Both include slots in progress.
   */
  updates: number
  needs: number
  /** Number of slots examined. */
  slots: number
  /** True if a task must restart to join its overlay networks, because it started before its node supported them. */
  isReconnecting: boolean
}

const nothingFound = (): Found => ({
  updates: 0,
  needs: 0,
  slots: 0,
  isReconnecting: false,
})

/**
 * The order in which slots are updated (see `getPriority`). A `leaving` slot is on a drained node. An `unproven` slot
 * runs the release of an earlier update that never finished. An `unstable` slot has crashed recently. An `active` slot
 * follows the passive one, so that the roles switch only once.
 */
const priorities = ['unplaceable', 'down', 'leaving', 'unproven', 'unstable', 'serving', 'active'] as const
type Priority = (typeof priorities)[number]

type ScanView = Omit<RolloutView, 'tasksOf'>

/** Maximum number of slot updates that one `advance` call starts. Each takes at least two store writes. */
const maxUpdates = 80

/** How long a drain may make no progress, for example during a slow pull. */
const drainStallMs = 60_000
/** Replaces `drainStallMs` while a new task's process has started, but is not healthy yet. */
const startStallMs = 300_000

/**
 * Replaces a service's tasks a few slots at a time, after a spec change or during a drain. It tracks which slots are
 * queued and which are in progress. That state is only a cache of what `#sort` reads from each slot's tasks.
 *
 * Behaviour: moby/swarmkit manager/orchestrator/update/updater.go. Unlike in swarmkit, slots with no running task are
 * updated first. A drain uses the service's update order and parallelism, whereas Docker stops all tasks at once.
 */
export class Rollout {
  readonly #spec: ServiceSpec
  readonly #rollback: boolean
  readonly #isHeldBack: boolean
  /** Number of slots that needed an update when the rollout began. 0 if slots only need to move. */
  #total = 0
  /** The slots that wait for their turn, by slot key. */
  readonly #queues = new Map(priorities.map((priority) => [priority, new Map<string, SlotId>()]))
  /** The slots whose new task no node can take. They do not count against the parallelism. */
  readonly #unplaceable = new Map<string, { readonly slotId: SlotId; readonly begunAtMs: number }>()
  /** The slots whose up-to-date task does not serve yet, whatever the reason, by slot key. */
  readonly #active = new Map<string, { readonly slotId: SlotId; readonly begunAtMs: number }>()
  /** Keys of the slots that must be checked again, for example because their tasks changed. */
  readonly #touched = new Set<string>()
  /** For each updated slot that is now only waiting out the update delay, the time at which the delay ends. */
  readonly #doneAtMs = new Map<string, number>()
  /**
   * The first value of `#doneAtMs` for each slot. It is reused, so that later restarts cannot prolong the update
   * forever.
   */
  readonly #firstDoneAtMs = new Map<string, number>()
  /** When each slot's new task first failed. After a failure, the rollout moves on to another slot. */
  readonly #failedAtMs = new Map<string, number>()
  /** Slots on nodes that are being drained. */
  readonly #leaving = new Map<string, SlotId>()
  /** When the drain of the `#leaving` slots last made progress. */
  #stalledSinceMs = Infinity
  /** When the tasks of the `#leaving` slots are evicted, unless the drain makes progress first. */
  #evictAtMs = Infinity
  /** Keys of the updated slots whose task has no verdict yet. */
  readonly #undecided = new Set<string>()
  /** When the latest new task started. */
  #lastStartMs = -Infinity
  /** When the first new task has lasted for its `getExtraMonitorMs`. The other slots and the monitor period wait for that. */
  #provenAtMs: number | undefined
  /** Whether some slot has served or finished with an up-to-date task. */
  #hasServed = false
  /** Like `#hasServed`, but a task without a verdict does not count, because its node may be lost. */
  #hasPassed = false
  /** Keys of the slots that the update has left behind after its deadline. */
  readonly skipped = new Set<string>()

  /** Slots that `scan` has found since `beginScan`. */
  #found = nothingFound()
  /** Caps the number of slots in progress, in addition to the service's update parallelism. */
  #mostActive = Infinity
  /** Keys of the slots that a user's restart has yet to replace. */
  readonly #restarting = new Set<string>()

  constructor(service: Service) {
    this.#spec = service.spec
    this.#rollback = isRollingBack(service)
    this.#isHeldBack = isHeldBack(service)
  }

  /** Whether this rollout is still valid: the service's spec, rollback state and paused state are unchanged. */
  matches(service: Service): boolean {
    const isSameWay = isRollingBack(service) === this.#rollback || !isUpdating(service)
    return service.spec === this.#spec && isSameWay && isHeldBack(service) === this.#isHeldBack
  }

  /** Records that a slot has changed. */
  touch(key: string): void {
    this.#touched.add(key)
  }

  /** Starts a new scan of the service's slots. Call `scan` for each batch of slots, then `endScan`. */
  beginScan(): void {
    this.#found = nothingFound()
  }

  /** Scans a batch of slots for those that need an update or a move (see `findNeededWork`). */
  scan(view: ScanView, slots: readonly RolloutSlot[]): void {
    const { service } = view
    for (const { slotId, tasks } of slots)
      if (tasks.some(isRestartRequested)) this.#restarting.add(getSlotKey(service.id, slotId))
    for (const slot of slots) {
      const key = getSlotKey(service.id, slot.slotId)
      const need = isAhead(service, slot) ? 'update' : findNeededWork(slot, view)
      if (need === 'update') this.#recallFailure(key, slot, view)
      this.#sort(key, slot, view)
      this.#found.slots++
      if (need === undefined) continue
      this.#found.isReconnecting ||= slot.tasks.some((task) => isReconnecting(task, view.nodeOf))
      this.#found.needs++
      if (listLeavingTasks(slot, view).length > 0) this.#leaving.set(key, slot.slotId)
      if (need === 'update') this.#found.updates++
    }
  }

  /** Whether the last `scan` found a slot that needs an update or a move (see `findNeededWork`). */
  get isNeeded(): boolean {
    return this.#found.needs > 0
  }

  endScan(service: Service): void {
    const { updates, slots, isReconnecting } = this.#found
    this.beginScan()
    // When Skep restarts tasks just to reconnect them to overlay networks, no user asked for the disruption, so restart
    // at most half of the slots at a time.
    this.#mostActive = isReconnecting && !isUpdating(service) ? Math.max(1, Math.floor(slots / 2)) : Infinity
    if (!isUpdating(service) || this.#total === 0) this.#total = updates
  }

  /** Records that one of the slot's new tasks failed. */
  noteFailure(key: string, nowMs: number): void {
    if (!this.#failedAtMs.has(key)) this.#failedAtMs.set(key, nowMs)
    this.touch(key)
  }

  /**
   * The slot that is holding up the rollout: the oldest one in progress whose new task is not serving yet. Undefined if
   * the rollout is only waiting for the update delay. `sinceMs` is the time of the last progress: when this
   * slot's update began or when any new task last started, whichever is later.
   */
  get stalledSlot(): { readonly key: string; readonly sinceMs: number } | undefined {
    if (this.#isHeldBack) return undefined
    for (const [key, { begunAtMs }] of [...this.#active, ...this.#awaited]) {
      if (!this.#doneAtMs.has(key)) return { key, sinceMs: Math.max(begunAtMs, this.#lastStartMs) }
    }
    return undefined
  }

  /** The unplaceable slots that the rollout waits for. It waits only while no other slot can show that the release works. */
  get #awaited() {
    return this.#hasPassed || this.#undecided.size > 0 ? [] : [...this.#unplaceable]
  }

  /**
   * Starts as many slot updates as the update settings currently allow.
   * @param budget number of new tasks that fit in the transaction.
   */
  advance(view: RolloutView, budget: number): RolloutStep {
    const updateStatus = this.#planStatus(view)
    const most = Math.min(budget, maxUpdates)
    const evictions = this.#evict(view, most)
    if (evictions.length > 0) return { updates: evictions, done: false, more: true, updateStatus }

    const recheckAtMs = Math.min(this.#settle(view), this.#evictAtMs)
    const updates = this.#startSlots(view, this.#getParallelism(view, updateStatus), most)
    const isFull = updates.length >= most
    // A slot update that only stops old tasks may finish right away, so ask the caller to call `advance` again.
    const more = isFull || updates.some(({ create }) => create === undefined)
    if (this.#isBusy(view)) return { updates, done: false, more, updateStatus, recheckAtMs }

    // All slots may have had the release before the update began. Store its status now, and monitor it in the next call.
    const onlyMonitors = updateStatus !== undefined && this.#hasServed && this.#failedAtMs.size === 0
    if (more || onlyMonitors) return { updates, done: false, more: true, updateStatus, recheckAtMs }
    return { updates, more: false, ...this.#finish(view) }
  }

  /** Returns how many slots may be in progress at once. @param updateStatus the status that is about to be stored. */
  #getParallelism({ service, hasCanary }: RolloutView, updateStatus: UpdateStatus | undefined): number {
    if (hasCanary) return 0
    const needsCanary = awaitsVerdict(updateStatus === undefined ? service : { ...service, updateStatus })
    if (needsCanary) return 1
    return Math.min(updateRules(service).parallelism || Infinity, this.#mostActive)
  }

  /** Takes up to `most` slots from the queues, and plans their new tasks. */
  #startSlots(view: RolloutView, parallelism: number, most: number): readonly SlotUpdate[] {
    const updates: SlotUpdate[] = []
    while (updates.length < most) {
      const next = this.#takeNext(view, parallelism)
      if (next === undefined) break
      const [key, slotId] = next
      const slot = { slotId, tasks: view.tasksOf(key) }
      if (findNeededWork(slot, view) === undefined || isPausedNode(slotId, view)) continue
      updates.push(planSlotUpdate(slot, view))
      this.#activate(key, slotId, view.nowMs)
    }
    return updates
  }

  /** Whether the rollout still waits for some slot. */
  #isBusy({ hasCanary = false }: RolloutView): boolean {
    return hasCanary || this.#active.size + this.#leaving.size + this.#awaited.length > 0
  }

  /** Ends a rollout that has no slots left, unless it must still monitor its new tasks. */
  #finish({ service, nowMs, wallMs }: RolloutView): Partial<RolloutStep> & Pick<RolloutStep, 'done'> {
    if (this.#isHeldBack) return { done: true }
    // The rollout has only moved or restarted tasks, so there is no update to complete.
    if (!isUpdating(service)) return { done: true, hasWorked: service.updateStatus === undefined }

    // The update is not complete until every new task has its verdict, and has run for the monitor period.
    if (this.#undecided.size > 0) return { done: false }
    const monitorFromMs = Math.max(this.#lastStartMs, this.#provenAtMs ?? -Infinity)
    const stableAtMs = monitorFromMs + updateRules(service).monitorMs
    if (nowMs < stableAtMs) return { done: false, recheckAtMs: stableAtMs }

    this.#total = 0
    const { slots = 1, failures = 0 } = service.updateStatus?.rollout ?? {}
    return {
      // Have the unplaceable slots planned again. If such a slot has a waiting task of the old release, that task is
      // replaced once the service forgets the old release.
      updates: [...this.#unplaceable.values()].map(({ slotId }) => ({ slotId, shutdownTaskIds: [] })),
      done: true,
      // With `continue`, an update completes even if all its slots have failed.
      hasWorked: this.#hasServed && failures < slots,
      updateStatus: buildCompletedStatus(service, wallMs),
    }
  }

  /**
   * Stops all remaining tasks on drained nodes if a successor cannot run, or if the drain has stalled for too long. A
   * drain must finish: the update settings only set its pace.
   */
  #evict(view: RolloutView, most: number): readonly SlotUpdate[] {
    const { nowMs, tasksOf } = view
    for (const [key, slotId] of this.#leaving) {
      if (listLeavingTasks({ slotId, tasks: tasksOf(key) }, view).length > 0) continue
      this.#leaving.delete(key)
      this.#stalledSinceMs = Infinity
    }
    if (this.#leaving.size === 0) {
      this.#stalledSinceMs = this.#evictAtMs = Infinity
      return []
    }
    const isStuck = [...this.#active].some(([key, { begunAtMs }]) => hasNoSuccessor(tasksOf(key), begunAtMs))
    const hasStarted = [...this.#active].some(([key, { begunAtMs }]) =>
      tasksOf(key).some(
        (task) => createdClusterMs(task) >= begunAtMs && task.status.state >= TaskState.Starting,
      ),
    )
    this.#stalledSinceMs = isStuck ? -Infinity : Math.min(this.#stalledSinceMs, nowMs)
    this.#evictAtMs = Math.max(nowMs, this.#stalledSinceMs + (hasStarted ? startStallMs : drainStallMs))

    const evictions: SlotUpdate[] = []
    for (const [key, slotId] of this.#leaving) {
      if (evictions.length >= most) break
      if (nowMs < this.#evictAtMs && !this.#failedAtMs.has(key)) continue
      this.#leaving.delete(key)
      this.#activate(key, slotId, nowMs)
      const leaving = listLeavingTasks({ slotId, tasks: tasksOf(key) }, view)
      evictions.push({ slotId, shutdownTaskIds: leaving.map(({ id }) => id) })
    }
    return evictions
  }

  /** Dequeues the next slot, if the update parallelism allows it. */
  #takeNext(view: RolloutView, limit: number): readonly [string, SlotId] | undefined {
    for (const [priority, queue] of this.#queues) {
      const [next] = queue
      if (next === undefined || !this.#hasCapacity(priority, view, limit)) continue
      queue.delete(next[0])
      return next
    }
    return undefined
  }

  #hasCapacity(priority: Priority, view: RolloutView, limit: number): boolean {
    // Limit the unplaceable slots too. Otherwise, when their node returns, an untested release would start in all of
    // them at once.
    if (priority === 'unplaceable') return this.#active.size + this.#awaited.length < limit
    if (this.#active.size < limit) return true

    let active = 0
    for (const key of this.#active.keys()) {
      // An added replica stops no old task, so it counts only until the release has served somewhere.
      if (this.#hasServed && isAddedWithRelease(view.service, view.tasksOf(key))) continue
      if (priority === 'down' && this.#yieldsToDownSlot(key, view)) continue
      active++
    }
    return active < limit
  }

  /** Whether a slot that is down may be updated without waiting for this slot in progress. */
  #yieldsToDownSlot(key: string, { service, tasksOf }: RolloutView): boolean {
    // This slot serves again. Without an update delay, it is only being monitored.
    if (this.#doneAtMs.has(key)) return updateRules(service).delayMs === 0
    // This slot's new task is prepared, but `mayStopAnother` makes it wait for the slot that is down. If that slot
    // waited for this one too, the rollout would deadlock.
    const tasks = tasksOf(key)
    return tasks.some(standsBy) && tasks.some(servesAsDesired)
  }

  /** Recovers a slot's failure time from its tasks, in case this rollout missed the failure (after a leader change). */
  #recallFailure(key: string, slot: RolloutSlot, context: SlotContext): void {
    const failedAtMs = this.#failedAtMs.get(key) ?? firstFailureMs(slot, context)
    if (failedAtMs !== undefined) this.#failedAtMs.set(key, failedAtMs)
  }

  #activate(key: string, slotId: SlotId, begunAtMs: number): void {
    if (!this.#active.has(key)) this.#active.set(key, { slotId, begunAtMs })
    this.#touched.add(key)
  }

  /** Classifies the changed slots again. Returns the time at which the next update delay ends, or Infinity. */
  #settle(view: RolloutView): number {
    for (const [key, doneAtMs] of this.#doneAtMs) if (doneAtMs <= view.nowMs) this.#touched.add(key)
    for (const key of this.#touched)
      this.#sort(key, { slotId: parseSlotKey(key).slotId, tasks: view.tasksOf(key) }, view)
    this.#touched.clear()
    return [...this.#doneAtMs.values()].reduce((a, b) => Math.min(a, b), Infinity)
  }

  /** Classifies a slot as queued, in progress, unplaceable or finished. */
  #sort(key: string, slot: RolloutSlot, view: ScanView): void {
    const { slotId, tasks } = slot
    const { service } = view
    if (isUpdating(service)) this.#recallFailure(key, slot, view)
    if (!tasks.some(isRestartRequested)) this.#restarting.delete(key)
    const isPaced = isUpdating(service) || this.#restarting.size > 0
    // An update that is about to begin has no status yet.
    const mustServe = isPaced || this.#total > 0 || isAhead(service, slot)
    const progress = getSlotProgress(slot, view, this.#failedAtMs.get(key), { isPaced, mustServe })
    // When the slot's node returns or is active again, the slot runs an earlier release. Forget its failure, so that
    // the update tries the slot again.
    const isAbsent = progress.kind === 'unplaceable' || progress.kind === 'gone' || isPausedNode(slotId, view)
    if (isAbsent) this.#failedAtMs.delete(key)

    const slotPriority = progress.kind === 'dirty' ? getPriority(slot, view) : undefined
    for (const [priority, queue] of this.#queues) {
      if (priority === slotPriority) queue.set(key, slotId)
      else queue.delete(key)
    }

    const hasFailed = this.#failedAtMs.has(key)
    const serves = progress.kind === 'settling' && !hasFailed
    const isDone = progress.kind === 'done' && !hasFailed
    if (serves || isDone) this.#hasServed = true
    if (serves && tasks.filter(isLive).some(isUndecided)) this.#undecided.add(key)
    else this.#undecided.delete(key)
    if (isDone || (serves && !this.#undecided.has(key))) this.#hasPassed = true

    this.#doneAtMs.delete(key)
    if (progress.kind === 'settling') this.#noteDelay(key, tasks, progress.untilMs, view)
    if (progress.kind === 'dirty') this.#firstDoneAtMs.delete(key)

    const begun = this.#active.get(key) ?? { slotId, begunAtMs: Math.max(...tasks.map(createdClusterMs)) }
    if (progress.kind === 'busy' || this.#doneAtMs.has(key)) this.#active.set(key, begun)
    else this.#active.delete(key)
    if (progress.kind === 'unplaceable') this.#unplaceable.set(key, this.#unplaceable.get(key) ?? begun)
    else this.#unplaceable.delete(key)
  }

  /** Records until when an updated slot still counts as in progress. */
  #noteDelay(key: string, tasks: readonly Task[], untilMs: number, view: ScanView): void {
    let doneAtMs = this.#firstDoneAtMs.get(key)
    if (doneAtMs === undefined) {
      this.#noteStarts(tasks, view)
      doneAtMs = Math.max(untilMs, this.#provenAtMs ?? -Infinity)
    }
    // The delay applies only once the update has begun.
    if (isUpdating(view.service)) this.#firstDoneAtMs.set(key, doneAtMs)
    if (doneAtMs > view.nowMs) this.#doneAtMs.set(key, doneAtMs)
  }

  #noteStarts(tasks: readonly Task[], { service }: Pick<RolloutView, 'service'>): void {
    for (const task of tasks) {
      if (task.specVersion !== service.specVersion || !servesAsDesired(task)) continue
      this.#lastStartMs = Math.max(this.#lastStartMs, statusTimeMs(task))
      if (isUpdating(service))
        this.#provenAtMs = Math.min(
          this.#provenAtMs ?? Infinity,
          statusTimeMs(task) + getExtraMonitorMs(service, task),
        )
    }
  }

  /** Returns the update status to store when an update begins, or undefined if the stored status needs no change. */
  #planStatus({ service, wallMs }: RolloutView): UpdateStatus | undefined {
    const status = service.updateStatus
    const rollout = { slots: Math.max(1, this.#total), failures: 0 }
    if (status !== undefined && isUpdating(service)) {
      return status.rollout === undefined ? { ...status, rollout } : undefined
    }
    if (this.#total === 0 || this.#isHeldBack) return undefined
    return { state: 'updating', startedAtMs: wallMs, message: 'update in progress', rollout }
  }
}

const isRestartRequested = (task: Task) => task.requested?.restart === true && isLive(task)

/**
 * Whether a slot already runs the new release although the update has not begun, as an added replica does. The update
 * must still monitor it.
 */
function isAhead(service: Service, { tasks }: RolloutSlot): boolean {
  if (service.updateStatus !== undefined || isHeldBack(service)) return false
  return tasks.some((task) => isLive(task) && isUnproven(service, task))
}

function buildCompletedStatus(service: Service, wallMs: number): UpdateStatus {
  const { startedAtMs, rollbackReason, cause, verdict } = service.updateStatus ?? {}
  const rollback = isRollingBack(service)
  return {
    state: rollback ? 'rollback_completed' : 'completed',
    completedAtMs: wallMs,
    message: rollback ? 'rollback completed' : 'update completed',
    ...fieldGroup({ startedAtMs, rollbackReason, cause, verdict }),
  }
}

function getPriority(slot: RolloutSlot, view: ScanView): Priority {
  const { tasks } = slot
  if (isUnplaceable(tasks)) return 'unplaceable'
  const serving = tasks.filter(servesAsDesired)
  if (serving.length === 0) return 'down'
  if (listLeavingTasks(slot, view).length > 0) return 'leaving'
  if (serving.some(({ replicaRole }) => replicaRole === 'active')) return 'active'
  if (serving.some((task) => isUnproven(view.service, task))) return 'unproven'
  if (serving.some((task) => isUnstable(task, view.nowMs))) return 'unstable'
  return 'serving'
}
