import type { Service, Task, UpdateStatus } from '../../../model/objects.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { isReconnecting, placeKey } from '../slot.js'
import { isLive, isPaused, isRollingBack, isUpdating, statusTimeMs, updateRules } from '../spec.js'
import type { Place } from '../task.js'
import { isInTheWay, isRefused, type FitsInsteadOf } from '../in-the-way.js'
import {
  isRunning,
  leavingTasks,
  needOf,
  planSlotUpdate,
  progressOf,
  wasBegun,
  type RolloutSlot,
  type SlotContext,
  type SlotUpdate,
} from './slot-update.js'

export interface RolloutView extends SlotContext {
  readonly tasksOf: (key: string) => readonly Task[]
  readonly fitsInsteadOf: FitsInsteadOf
  /** Nodes are still getting the new image, so no further slot may begin. */
  readonly awaitsImage: boolean
  readonly nowMs: number
  /** For users: when an update began or ended. */
  readonly wallMs: number
}

export interface RolloutStep {
  readonly updates: readonly SlotUpdate[]
  /** Tasks that begin to wait for their turn to leave a node that is being drained. */
  readonly waitingTaskIds: readonly string[]
  /** To be written to the service. */
  readonly updateStatus?: UpdateStatus
  /** Nothing is left to do. */
  readonly done: boolean
  /** Slots are left that could be updated at once. */
  readonly more: boolean
  readonly recheckAtMs?: number
}

interface Found {
  /** Slots in which nothing runs: they come first. */
  readonly idle: RolloutSlot[]
  readonly running: RolloutSlot[]
  /** Slots that have to be updated, and all that need anything, those under way included. */
  updates: number
  needs: number
  /** All slots, and whether tasks have to begin again because their node gained a data path. */
  slots: number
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

/** Slots that one step begins with at most: each is two changes or more. */
const maxUpdates = 80

/** How often a rollout looks whether the nodes have the new image. */
const imageRecheckMs = 250

/**
 * How long the drain of a node may get nowhere with a service. After that it stops what is left there, as
 * Docker does from the start.
 */
export const drainTimeoutMs = 300_000

/**
 * New tasks for a service, a few slots at a time: because its spec has changed, or because nodes are being
 * drained. Which slots wait, and which are under way. All of it can be read from the tasks, so a new leader
 * goes on where the old one was; this object only saves looking at all of them again for each one that
 * comes up.
 *
 * Behaviour: moby/swarmkit manager/orchestrator/update/updater.go. Different from there: slots that do
 * not run are updated first; and slots leave a node that is being drained in the order and as many at a
 * time as they are updated, update and drain together, where Docker stops them all.
 */
export class Rollout {
  readonly #spec: ServiceSpec
  readonly #rollback: boolean
  readonly #paused: boolean
  /** Slots that had to be updated when this began; 0: some only have to move. */
  #total = 0
  /** Those among them that did not run. */
  #idle = 0
  #queue: RolloutSlot[] = []
  /** Keys of queued slots in which nothing ran when they were queued. */
  #idleInQueue = new Set<string>()
  readonly #active = new Map<string, Place>()
  /** Active slots that may have come further. */
  readonly #touched = new Set<string>()
  /** Active slots that are done then. */
  readonly #doneAtMs = new Map<string, number>()
  /** When a new task of a slot failed: its worker goes on with another slot. */
  readonly #failedAtMs = new Map<string, number>()
  /** Slots on nodes that are being drained. */
  readonly #leaving = new Map<string, Place>()
  /** Tasks that say already that they wait to leave. */
  readonly #told = new Set<string>()
  /** When a slot was done last while others have to leave. */
  #progressAtMs = 0
  #stableAtMs = 0

  /** Nothing was looked at yet, so what others have begun is not known. */
  #isNew = true
  /** Slots that `look` has found since `beginLook`. */
  #found = nothingFound()
  /** Most slots under way at a time, whatever the update settings allow. */
  #mostActive = Infinity

  constructor(service: Service) {
    this.#spec = service.spec
    this.#rollback = isRollingBack(service)
    this.#paused = isPaused(service)
  }

  /** Whether this is still the update that the service is in, or what is left of it. */
  matches(service: Service): boolean {
    const isSameWay = isRollingBack(service) === this.#rollback || !isUpdating(service)
    return service.spec === this.#spec && isSameWay && isPaused(service) === this.#paused
  }

  /** Something about the slot has changed. @returns whether that concerns the update. */
  touch(key: string): boolean {
    if (!this.#active.has(key)) return this.#leaving.has(key) || this.#idleInQueue.has(key)
    this.#touched.add(key)
    return true
  }

  /** All slots are going to be looked at again, some at a time: `look` at them, then `enqueue`. */
  beginLook(): void {
    this.#found = nothingFound()
  }

  /** Finds out which of these slots are not up to date or not in their place. */
  look(
    view: Omit<RolloutView, 'tasksOf' | 'fitsInsteadOf' | 'awaitsImage'>,
    slots: readonly RolloutSlot[],
  ): void {
    for (const slot of slots) {
      const key = placeKey(view.service.id, slot.place)
      if (this.#isNew) {
        this.#noteStability(slot.tasks, view)
        if (wasBegun(slot, view)) this.#activate(key, slot.place)
      }
      this.#found.slots++
      const need = needOf(slot, view)
      if (need === undefined) continue
      this.#found.isReconnecting ||= slot.tasks.some((task) => isReconnecting(task, view.nodeOf))
      this.#found.needs++
      const leaves = leavingTasks(slot, view).length > 0
      if (leaves) this.#noteLeaving(key, slot.place, view.nowMs)
      if (need === 'update') this.#found.updates++
      if (this.#active.has(key) || (this.#failedAtMs.has(key) && !leaves)) continue
      const { idle, running } = this.#found
      if (slot.tasks.some(isRunning)) running.push(slot)
      else idle.push(slot)
    }
  }

  /** Whether a slot that was looked at needs anything. */
  get isNeeded(): boolean {
    return this.#found.needs > 0
  }

  /** Queues what was found and is not under way. */
  enqueue(service: Service): void {
    const { idle, running, updates, slots, isReconnecting } = this.#found
    this.beginLook()
    // No user asked for this, so it must not stop all tasks of a service at once.
    this.#mostActive = isReconnecting && !isUpdating(service) ? Math.max(1, Math.floor(slots / 2)) : Infinity
    this.#isNew = false
    if (!isUpdating(service) || this.#total === 0) {
      this.#total = updates
      this.#idle = idle.length
    }
    this.#queue = [...idle, ...running]
    this.#idleInQueue = new Set(idle.map(({ place }) => placeKey(service.id, place)))
  }

  /** A new task of the slot failed. */
  noteFailure(key: string, nowMs: number): void {
    if (!this.#failedAtMs.has(key)) this.#failedAtMs.set(key, nowMs)
    this.touch(key)
  }

  /**
   * Goes as far as the settings allow now.
   * @param room new tasks that the transaction has room for.
   */
  advance(view: RolloutView, room: number): RolloutStep {
    const { service, nowMs } = view
    const { parallelism } = updateRules(service)
    const dueMs = this.#settle(view)
    const limit = Math.min(parallelism === 0 ? Infinity : parallelism, this.#mostActive)
    const most = Math.min(room, maxUpdates)
    const updates: SlotUpdate[] = []
    const overdue = this.#takeOverdue(view, most)
    for (const slot of overdue) updates.push(planSlotUpdate(slot, view, true))
    const isHeld = view.awaitsImage && this.#queue.length > 0
    while (updates.length < most) {
      const slot = isHeld ? undefined : this.#takeNext(view, limit)
      if (slot === undefined) break
      const key = placeKey(service.id, slot.place)
      this.#idleInQueue.delete(key)
      if (this.#active.has(key)) continue
      const now = { place: slot.place, tasks: view.tasksOf(key) }
      if (needOf(now, view) === undefined || isPausedNode(slot.place, view)) continue
      updates.push(planSlotUpdate(now, view, false))
      this.#activate(key, slot.place)
    }
    // A slot that was only cleaned up may be finished already.
    const tidied = updates.some(({ create }) => create === undefined)
    const isFull = updates.length >= most && this.#queue.length > 0
    const more = tidied || overdue.length > 0 || isFull
    const waitingTaskIds = this.#tellWaiting(view, most - updates.length)
    if (this.#active.size > 0 || more || isHeld) {
      const updateStatus = this.#begun(view)
      const recheckAtMs = Math.min(dueMs, this.#overdueAtMs(), isHeld ? nowMs + imageRecheckMs : Infinity)
      return {
        updates,
        waitingTaskIds,
        done: false,
        more,
        ...(updateStatus === undefined ? {} : { updateStatus }),
        ...(recheckAtMs === Infinity ? {} : { recheckAtMs }),
      }
    }
    // Where a new task failed, the restart policy goes on in its place; who has to leave is still waited for.
    const overdueAtMs = this.#overdueAtMs()
    const leaving = overdueAtMs === Infinity ? { done: true } : { done: false, recheckAtMs: overdueAtMs }
    const nothing = { updates, waitingTaskIds, more: false }
    if (!isUpdating(service)) return { ...nothing, ...leaving }
    if (nowMs < this.#stableAtMs) return { ...nothing, done: false, recheckAtMs: this.#stableAtMs }
    this.#total = 0
    return { ...nothing, ...leaving, updateStatus: completed(service, view.wallMs) }
  }

  /**
   * Takes the slot out of the queue whose turn it is. One that did not run before the update and finds no
   * node holds nobody up who would make room for it: as many replicas run as if it had not been tried.
   */
  #takeNext(view: RolloutView, limit: number): RolloutSlot | undefined {
    if (this.#active.size < limit) return this.#queue.shift()
    const idle = view.service.updateStatus?.rollout?.idle ?? 0
    if (idle === 0) return undefined
    const refused = [...this.#active.keys()].flatMap((key) =>
      view.tasksOf(key).filter((task) => isLive(task) && isRefused(task)),
    )
    if (refused.length === 0) return undefined
    // Slots that are idle and still queued are not among the refused ones.
    const queuedIdle = [...this.#idleInQueue].filter((key) => !view.tasksOf(key).some(isRunning)).length
    const refusedIdle = Math.min(refused.length, Math.max(1, idle - queuedIdle))
    if (this.#active.size - refusedIdle >= limit) return undefined
    const at = this.#queue
      .slice(0, maxUpdates)
      .findIndex(({ place }) => makesRoom(view.tasksOf(placeKey(view.service.id, place)), refused, view))
    return at < 0 ? undefined : this.#queue.splice(at, 1)[0]
  }

  #activate(key: string, place: Place): void {
    this.#active.set(key, place)
    this.#touched.add(key)
  }

  #noteLeaving(key: string, place: Place, nowMs: number): void {
    if (this.#leaving.size === 0) this.#progressAtMs = nowMs
    this.#leaving.set(key, place)
  }

  #overdueAtMs(): number {
    return this.#leaving.size === 0 ? Infinity : this.#progressAtMs + drainTimeoutMs
  }

  /** Slots whose tasks are to leave at once, since the drain has come no further for too long. */
  #takeOverdue(view: RolloutView, most: number): readonly RolloutSlot[] {
    const overdue: RolloutSlot[] = []
    const isOver = view.nowMs >= this.#overdueAtMs()
    for (const [key, place] of this.#leaving) {
      const slot = { place, tasks: view.tasksOf(key) }
      if (leavingTasks(slot, view).length === 0) this.#leaving.delete(key)
      else if (isOver && overdue.length < most) {
        overdue.push(slot)
        this.#activate(key, place)
      }
    }
    return overdue
  }

  /** Tasks that have to leave, and have not been told so. */
  #tellWaiting(view: RolloutView, most: number): readonly string[] {
    const ids: string[] = []
    if (this.#leaving.size === 0) return ids
    const queued = this.#queue.map(({ place }) => placeKey(view.service.id, place))
    for (const key of queued) {
      const place = this.#leaving.get(key)
      if (place === undefined) continue
      for (const { id } of leavingTasks({ place, tasks: view.tasksOf(key) }, view)) {
        if (ids.length >= most || this.#told.has(id)) continue
        this.#told.add(id)
        ids.push(id)
      }
    }
    return ids
  }

  /** Lets go of slots that are done; when the next one will be, else Infinity. */
  #settle(view: RolloutView): number {
    for (const [key, doneAtMs] of this.#doneAtMs) if (doneAtMs <= view.nowMs) this.#touched.add(key)
    for (const key of this.#touched) {
      const place = this.#active.get(key)
      if (place !== undefined) this.#settleSlot(key, place, view)
    }
    this.#touched.clear()
    return [...this.#doneAtMs.values()].reduce((a, b) => Math.min(a, b), Infinity)
  }

  #settleSlot(key: string, place: Place, view: RolloutView): void {
    const slot = { place, tasks: view.tasksOf(key) }
    const progress = progressOf(slot, view, this.#failedAtMs.get(key))
    this.#doneAtMs.delete(key)
    if (progress.kind === 'busy') return
    if (progress.kind === 'settling') {
      this.#noteStability(slot.tasks, view)
      if (progress.untilMs > view.nowMs) {
        this.#doneAtMs.set(key, progress.untilMs)
        return
      }
    }
    this.#active.delete(key)
    if (progress.kind === 'dirty') this.#queue.push(slot)
    else this.#progressAtMs = view.nowMs
  }

  /** New tasks are watched for the monitor period after their start. */
  #noteStability(tasks: readonly Task[], { service }: Pick<RolloutView, 'service'>): void {
    const { monitorMs } = updateRules(service)
    for (const task of tasks) {
      if (task.specVersion !== service.specVersion || !isRunning(task)) continue
      this.#stableAtMs = Math.max(this.#stableAtMs, statusTimeMs(task) + monitorMs)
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
  const startedAtMs = service.updateStatus?.startedAtMs
  const rollback = isRollingBack(service)
  return {
    state: rollback ? 'rollback_completed' : 'completed',
    ...(startedAtMs === undefined ? {} : { startedAtMs }),
    completedAtMs: wallMs,
    message: rollback ? 'rollback completed' : 'update completed',
  }
}

/** Whether one of the refused tasks would find its place if the tasks of a slot were gone. */
function makesRoom(old: readonly Task[], refused: readonly Task[], { fitsInsteadOf }: RolloutView): boolean {
  return old.some((task) => refused.some((desired) => isInTheWay(task, desired, fitsInsteadOf)))
}

/** A global service leaves the tasks on a paused node as they are. */
function isPausedNode(place: Place, { nodeOf }: RolloutView): boolean {
  return 'nodeId' in place && nodeOf(place.nodeId)?.spec.Availability === 'pause'
}
