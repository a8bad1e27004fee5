import { madeAtMs, type Service, type Task, type UpdateStatus } from '../../../model/objects.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { isLive, servesAsDesired } from '../../../model/task-predicates.js'
import { TaskState } from '../../../model/task-state.js'
import { awaitsVerdict, isPaused, isRollingBack, isUpdating } from '../../../model/update-state.js'
import { isReconnecting, placeKey, type SlotContext } from '../slot.js'
import { statusTimeMs, updateRules } from '../spec.js'
import type { Place } from '../task.js'
import { isInTheWay, isRefused, type FitsInsteadOf } from '../in-the-way.js'
import {
  isPausedNode,
  firstFailureMs,
  hasNoSuccessor,
  leavingTasks,
  needOf,
  planEviction,
  planSlotUpdate,
  progressOf,
  wasBegun,
  type RolloutSlot,
  type SlotUpdate,
} from './slot-update.js'

export interface RolloutView extends SlotContext {
  readonly tasksOf: (key: string) => readonly Task[]
  readonly fitsInsteadOf: FitsInsteadOf
  /** Whether a new task serves, and its verdict is still open. */
  readonly hasCanary?: boolean
  readonly nowMs: number
  /** Wall-clock time, for the start and end times that users see. */
  readonly wallMs: number
}

export interface RolloutStep {
  readonly updates: readonly SlotUpdate[]
  /** Tasks on draining nodes whose status message must now be set to "waits to be moved". */
  readonly waitingTaskIds: readonly string[]
  /** The service's new update status, if it changed. */
  readonly updateStatus?: UpdateStatus
  /** True if the rollout is finished. */
  readonly done: boolean
  /** True if more slots can be updated immediately, in another transaction. */
  readonly more: boolean
  readonly recheckAtMs?: number
}

interface Found {
  /** Slots without a running task. They are updated first. */
  readonly idle: RolloutSlot[]
  readonly running: RolloutSlot[]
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
  idle: [],
  running: [],
  updates: 0,
  needs: 0,
  slots: 0,
  isReconnecting: false,
})

/** Maximum number of slot updates that one `advance` call starts. Each takes at least two store writes. */
const maxUpdates = 80

/** How long a drain may make no progress, for example during a slow pull. */
const drainPatienceMs = 60_000
/** The same limit while a successor's program has started, but is not healthy yet. */
const startPatienceMs = 300_000

/**
 * Replaces a service's tasks a few slots at a time, after a spec change or during a drain. It tracks which slots are
 * queued and which are in progress. That state is only a cache: a new leader rebuilds it from the tasks and continues.
 *
 * Behaviour: moby/swarmkit manager/orchestrator/update/updater.go. Unlike in swarmkit, slots with no running task are
 * updated first. A drain uses the service's update order and parallelism, whereas Docker stops all tasks at once.
 */
export class Rollout {
  readonly #spec: ServiceSpec
  readonly #rollback: boolean
  readonly #paused: boolean
  /** Number of slots that needed an update when the rollout began. 0 if slots only need to move. */
  #total = 0
  /** Number of slots that had no running task when the rollout began. */
  #idle = 0
  #queue: RolloutSlot[] = []
  /** Keys of the queued slots that had no running task when they were queued. */
  #idleInQueue = new Set<string>()
  /** The slots that are being updated or moved, by slot key, oldest first. */
  readonly #active = new Map<string, { readonly place: Place; readonly begunAtMs: number }>()
  /** Keys of the slots in progress that must be checked again, for example because their tasks changed. */
  readonly #touched = new Set<string>()
  /** For each updated slot that is now only waiting out the update delay, the time at which the delay ends. */
  readonly #doneAtMs = new Map<string, number>()
  /** When each slot's new task first failed. After a failure, the rollout moves on to another slot. */
  readonly #failedAtMs = new Map<string, number>()
  /** Slots on nodes that are being drained. */
  readonly #leaving = new Map<string, Place>()
  /** Since when none of those slots has moved. */
  #stalledSinceMs = Infinity
  /** When those slots lose their tasks, unless one of them moves first. */
  #evictAtMs = Infinity
  /** IDs of the tasks on draining nodes that already have the status message "waits to be moved". */
  readonly #notified = new Set<string>()
  /** When the latest new task began to serve. */
  #lastStartMs = -Infinity

  /** True until the first scan, which also picks up slot updates that a previous leader started. */
  #isNew = true
  /** Slots that `scan` has found since `beginScan`. */
  #found = nothingFound()
  /** Caps the number of slots in progress, in addition to the service's update parallelism. */
  #mostActive = Infinity

  constructor(service: Service) {
    this.#spec = service.spec
    this.#rollback = isRollingBack(service)
    this.#paused = isPaused(service)
  }

  /** Whether this rollout is still valid: the service's spec, rollback state and paused state are unchanged. */
  matches(service: Service): boolean {
    const isSameWay = isRollingBack(service) === this.#rollback || !isUpdating(service)
    return service.spec === this.#spec && isSameWay && isPaused(service) === this.#paused
  }

  /** Records that a slot has changed. @returns whether the change affects this rollout. */
  touch(key: string): boolean {
    if (!this.#active.has(key)) return this.#idleInQueue.has(key) || this.#leaving.has(key)
    this.#touched.add(key)
    return true
  }

  /** Takes a slot up again whose task is being replaced, so that the loss of a canary does not let the update go on. */
  reopen(key: string, place: Place, nowMs: number): void {
    this.#activate(key, place, nowMs)
  }

  /** Starts a new scan of the service's slots. Call `scan` for each batch of slots, then `enqueue`. */
  beginScan(): void {
    this.#found = nothingFound()
  }

  /** Scans a batch of slots for those that need an update or a move (see `needOf`). */
  scan(view: Omit<RolloutView, 'tasksOf' | 'fitsInsteadOf'>, slots: readonly RolloutSlot[]): void {
    for (const slot of slots) {
      const key = placeKey(view.service.id, slot.place)
      const need = needOf(slot, view)
      if (this.#isNew) {
        this.#noteStarts(slot.tasks, view)
        if (need === 'update' || isUpdating(view.service)) this.#recallFailure(key, slot, view)
        if (wasBegun(slot, view, this.#failedAtMs.get(key)))
          this.#activate(key, slot.place, Math.max(...slot.tasks.map(madeAtMs)))
      }
      this.#found.slots++
      if (need === undefined) continue
      this.#found.isReconnecting ||= slot.tasks.some((task) => isReconnecting(task, view.nodeOf))
      this.#found.needs++
      if (leavingTasks(slot, view).length > 0) this.#leaving.set(key, slot.place)
      if (need === 'update') this.#found.updates++
      // `planSlot` keeps retrying a failed slot.
      if (this.#active.has(key) || this.#failedAtMs.has(key)) continue
      const { idle, running } = this.#found
      if (slot.tasks.some(servesAsDesired)) running.push(slot)
      else idle.push(slot)
    }
  }

  /** Whether the last `scan` found a slot that needs an update or a move (see `needOf`). */
  get isNeeded(): boolean {
    return this.#found.needs > 0
  }

  /** Queues the slots that the scan found, except those already in progress. */
  enqueue(service: Service): void {
    const { idle, running, updates, slots, isReconnecting } = this.#found
    this.beginScan()
    // When Skep restarts tasks just to reconnect them to overlay networks, no user asked for the disruption, so restart
    // at most half of the slots at a time.
    this.#mostActive = isReconnecting && !isUpdating(service) ? Math.max(1, Math.floor(slots / 2)) : Infinity
    this.#isNew = false
    if (!isUpdating(service) || this.#total === 0) {
      this.#total = updates
      this.#idle = idle.length
    }
    const stays = ({ place }: RolloutSlot) => Number(!this.#leaving.has(placeKey(service.id, place)))
    this.#queue = [...idle, ...running.sort((a, b) => stays(a) - stays(b))]
    this.#idleInQueue = new Set(idle.map(({ place }) => placeKey(service.id, place)))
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
    for (const [key, { begunAtMs }] of this.#active) {
      if (!this.#doneAtMs.has(key)) return { key, sinceMs: Math.max(begunAtMs, this.#lastStartMs) }
    }
    return undefined
  }

  /**
   * Starts as many slot updates as the update settings currently allow.
   * @param room number of new tasks that fit in the transaction.
   */
  advance(view: RolloutView, room: number): RolloutStep {
    const { service, nowMs } = view
    const { parallelism, monitorMs } = updateRules(service)
    const updateStatus = this.#begun(view)
    const most = Math.min(room, maxUpdates)
    const evictions = this.#evict(view, most)
    if (evictions.length > 0)
      return {
        updates: evictions,
        waitingTaskIds: [],
        done: false,
        more: true,
        ...(updateStatus && { updateStatus }),
      }
    const dueMs = Math.min(this.#settle(view), this.#evictAtMs)
    const isOnTrial = awaitsVerdict({ ...service, ...(updateStatus && { updateStatus }) })
    const limit = view.hasCanary ? 0 : Math.min(isOnTrial ? 1 : parallelism || Infinity, this.#mostActive)
    const updates: SlotUpdate[] = []
    while (updates.length < most) {
      const slot = this.#takeNext(view, limit)
      if (slot === undefined) break
      const key = placeKey(service.id, slot.place)
      this.#idleInQueue.delete(key)
      if (this.#active.has(key)) continue
      const now = { place: slot.place, tasks: view.tasksOf(key) }
      if (needOf(now, view) === undefined || isPausedNode(slot.place, view)) continue
      updates.push(planSlotUpdate(now, view))
      this.#activate(key, slot.place, nowMs)
    }
    const isFull = updates.length >= most && this.#queue.length > 0
    // A slot update that only stops old tasks may finish right away, so ask the caller to call `advance` again.
    const tidied = updates.some(({ create }) => create === undefined)
    const more = tidied || isFull
    const waitingTaskIds = this.#newlyWaiting(view, most - updates.length)
    if (this.#active.size + this.#leaving.size > 0 || more || view.hasCanary) {
      return {
        updates,
        waitingTaskIds,
        done: false,
        more,
        ...(updateStatus === undefined ? {} : { updateStatus }),
        ...(dueMs === Infinity ? {} : { recheckAtMs: dueMs }),
      }
    }
    const nothing = { updates, waitingTaskIds, more: false }
    if (!isUpdating(service)) return { ...nothing, done: true }
    // The update is not complete until every new task has run for the `--update-monitor` period.
    const stableAtMs = this.#lastStartMs + monitorMs
    if (nowMs < stableAtMs) return { ...nothing, done: false, recheckAtMs: stableAtMs }
    this.#total = 0
    return { ...nothing, done: true, updateStatus: completed(service, view.wallMs) }
  }

  /**
   * A drain is an order, and the update settings only set its pace. So the remaining tasks stop together once a
   * successor cannot run, because theirs would fare alike, or once none of them has moved for too long.
   */
  #evict(view: RolloutView, most: number): readonly SlotUpdate[] {
    const { nowMs, tasksOf } = view
    for (const [key, place] of this.#leaving) {
      if (leavingTasks({ place, tasks: tasksOf(key) }, view).length > 0) continue
      this.#leaving.delete(key)
      this.#stalledSinceMs = Infinity
    }
    if (this.#leaving.size === 0) {
      this.#stalledSinceMs = this.#evictAtMs = Infinity
      return []
    }
    const isStuck = [...this.#active].some(([key, { begunAtMs }]) => hasNoSuccessor(tasksOf(key), begunAtMs))
    const hasStarted = [...this.#active].some(([key, { begunAtMs }]) =>
      tasksOf(key).some((task) => madeAtMs(task) >= begunAtMs && task.status.state >= TaskState.Starting),
    )
    this.#stalledSinceMs = isStuck ? -Infinity : Math.min(this.#stalledSinceMs, nowMs)
    this.#evictAtMs = Math.max(nowMs, this.#stalledSinceMs + (hasStarted ? startPatienceMs : drainPatienceMs))
    const due = [...this.#leaving].filter(([key]) => nowMs >= this.#evictAtMs || this.#failedAtMs.has(key))
    return due.slice(0, most).map(([key, place]) => {
      this.#leaving.delete(key)
      this.#activate(key, place, nowMs)
      return planEviction({ place, tasks: tasksOf(key) }, view)
    })
  }

  /**
   * Dequeues the next slot, if the update parallelism allows it.
   *
   * One exception prevents a deadlock. A slot that was already down before the update may get a new task that cannot be
   * scheduled until a queued slot's old task stops. In that case the queued slot may start despite the limit.
   */
  #takeNext(view: RolloutView, limit: number): RolloutSlot | undefined {
    if (this.#active.size < limit) return this.#queue.shift()
    const idle = view.service.updateStatus?.rollout?.idle ?? 0
    if (idle === 0) return undefined
    const refused = [...this.#active.keys()].flatMap((key) =>
      view.tasksOf(key).filter((task) => isLive(task) && isRefused(task)),
    )
    if (refused.length === 0) return undefined
    // Estimate how many of the unschedulable slots were already down before the update: take all slots that were down
    // then, and subtract those that are still queued and so have no new task yet.
    const queuedIdle = [...this.#idleInQueue].filter((key) => !view.tasksOf(key).some(servesAsDesired)).length
    const refusedIdle = Math.min(refused.length, Math.max(1, idle - queuedIdle))
    if (this.#active.size - refusedIdle >= limit) return undefined
    const at = this.#queue
      .slice(0, maxUpdates)
      .findIndex(({ place }) => makesRoom(view.tasksOf(placeKey(view.service.id, place)), refused, view))
    return at < 0 ? undefined : this.#queue.splice(at, 1)[0]
  }

  /** Recovers a slot's failure time from its tasks, in case this rollout missed the failure (after a leader change). */
  #recallFailure(key: string, slot: RolloutSlot, context: SlotContext): void {
    const failedAtMs = this.#failedAtMs.get(key) ?? firstFailureMs(slot, context)
    if (failedAtMs !== undefined) this.#failedAtMs.set(key, failedAtMs)
  }

  #activate(key: string, place: Place, begunAtMs: number): void {
    if (!this.#active.has(key)) this.#active.set(key, { place, begunAtMs })
    this.#touched.add(key)
  }

  /** Returns the tasks that are queued to leave a draining node but lack the status message "waits to be moved". */
  #newlyWaiting(view: RolloutView, most: number): readonly string[] {
    const ids: string[] = []
    if (this.#leaving.size === 0) return ids
    const queued = this.#queue.map(({ place }) => placeKey(view.service.id, place))
    for (const key of queued) {
      const place = this.#leaving.get(key)
      if (place === undefined) continue
      for (const { id } of leavingTasks({ place, tasks: view.tasksOf(key) }, view)) {
        if (ids.length >= most || this.#notified.has(id)) continue
        this.#notified.add(id)
        ids.push(id)
      }
    }
    return ids
  }

  /** Removes finished slots from the active set. Returns the time at which the next update delay ends, or Infinity. */
  #settle(view: RolloutView): number {
    for (const [key, doneAtMs] of this.#doneAtMs) if (doneAtMs <= view.nowMs) this.#touched.add(key)
    for (const key of this.#touched) {
      const place = this.#active.get(key)?.place
      if (place !== undefined) this.#settleSlot(key, place, view)
    }
    this.#touched.clear()
    return [...this.#doneAtMs.values()].reduce((a, b) => Math.min(a, b), Infinity)
  }

  #settleSlot(key: string, place: Place, view: RolloutView): void {
    const slot = { place, tasks: view.tasksOf(key) }
    if (isUpdating(view.service)) this.#recallFailure(key, slot, view)
    const progress = progressOf(slot, view, this.#failedAtMs.get(key))
    this.#doneAtMs.delete(key)
    if (progress.kind === 'busy') return
    if (progress.kind === 'settling') {
      this.#noteStarts(slot.tasks, view)
      if (progress.untilMs > view.nowMs) {
        this.#doneAtMs.set(key, progress.untilMs)
        return
      }
    }
    this.#active.delete(key)
    if (progress.kind === 'dirty') this.#queue.push(slot)
  }

  #noteStarts(tasks: readonly Task[], { service }: Pick<RolloutView, 'service'>): void {
    for (const task of tasks) {
      if (task.specVersion !== service.specVersion || !servesAsDesired(task)) continue
      this.#lastStartMs = Math.max(this.#lastStartMs, statusTimeMs(task))
    }
  }

  #begun({ service, wallMs }: RolloutView): UpdateStatus | undefined {
    const status = service.updateStatus
    const idle = this.#idle
    const rollout = { slots: Math.max(1, this.#total), failures: 0, ...(idle > 0 && { idle }) }
    if (status !== undefined && isUpdating(service)) {
      return status.rollout === undefined ? { ...status, rollout } : undefined
    }
    if (this.#total === 0 || this.#paused) return undefined
    return { state: 'updating', startedAtMs: wallMs, message: 'update in progress', rollout }
  }
}

function completed(service: Service, wallMs: number): UpdateStatus {
  const { startedAtMs, stall, verdict } = service.updateStatus ?? {}
  const rollback = isRollingBack(service)
  return {
    state: rollback ? 'rollback_completed' : 'completed',
    ...(startedAtMs === undefined ? {} : { startedAtMs }),
    completedAtMs: wallMs,
    message: rollback ? 'rollback completed' : 'update completed',
    ...(stall !== undefined && { stall }),
    ...(verdict !== undefined && { verdict }),
  }
}

/** Whether stopping the `old` tasks would let one of the unschedulable tasks fit. */
function makesRoom(old: readonly Task[], refused: readonly Task[], { fitsInsteadOf }: RolloutView): boolean {
  return old.some((task) => refused.some((successor) => isInTheWay(task, successor, fitsInsteadOf)))
}
