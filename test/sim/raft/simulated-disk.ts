import type { RaftBatch, LogState, LogStorage, SnapshotMetadata } from '../../../src/raft/index.js'
import { applyBatch, compactState } from '../../../src/raft/log/memory-log.js'
import type { MachineState } from './register-machine.js'
import type { SimulatedClock } from './simulated-clock.js'

/** The log and the state machine's objects. They share one database, so their writes are ordered. */
export interface DiskState {
  readonly log: LogState
  readonly machine: MachineState
}

interface PendingWrite {
  readonly change: (state: DiskState) => DiskState
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

export interface DiskOptions {
  /** Returns the duration of the next sync. */
  readonly syncMs: () => number
  /** Whether the next sync fails. The disk then stays broken until a restart. */
  readonly fails: () => boolean
  /** For mutation tests: acknowledges writes before they are synced. */
  readonly skipFsync: boolean
  /** Called just before the disk settles promises. */
  readonly onSettle: () => void
}

/** A disk that loses unsynced writes in a crash. Writes that arrive during a sync share the next one. */
export class SimulatedDisk {
  readonly #clock: SimulatedClock
  readonly #options: DiskOptions
  #durable: DiskState
  #pending: PendingWrite[] = []
  #syncing = 0
  #generation = 0
  #failed = false

  constructor(clock: SimulatedClock, initial: DiskState, options: DiskOptions) {
    this.#clock = clock
    this.#durable = initial
    this.#options = options
  }

  get durable(): DiskState {
    return this.#durable
  }

  write(change: (state: DiskState) => DiskState): Promise<void> {
    const generation = this.#generation
    return new Promise((resolve, reject) => {
      if (this.#failed) {
        this.#options.onSettle()
        reject(new Error('disk failed'))
        return
      }
      const alive = (fn: () => void) => () => {
        if (generation === this.#generation) fn()
      }
      this.#pending.push({ change, resolve: alive(resolve), reject: (error) => alive(() => reject(error))() })
      if (this.#options.skipFsync) {
        this.#options.onSettle()
        resolve()
      }
      if (this.#syncing === 0) this.#sync()
    })
  }

  #sync(): void {
    this.#syncing = this.#pending.length
    if (this.#syncing === 0) return
    const generation = this.#generation
    this.#clock.after(this.#options.syncMs(), () => {
      if (generation !== this.#generation) return
      this.#options.onSettle()
      if (this.#options.fails()) {
        this.#failed = true
        for (const write of this.#pending.splice(0)) write.reject(new Error('disk failed'))
        return
      }
      const group = this.#pending.splice(0, this.#syncing)
      for (const write of group) this.#durable = write.change(this.#durable)
      this.#sync()
      for (const write of group) write.resolve()
    })
  }

  /** Simulates a power loss. @param survive returns how many of the `count` unsynced writes still reach the disk. */
  crash(survive: (count: number) => number): void {
    const kept = this.#options.skipFsync ? 0 : survive(this.#pending.length)
    for (const write of this.#pending.slice(0, kept)) this.#durable = write.change(this.#durable)
    this.#pending = []
    this.#syncing = 0
    this.#failed = false
    this.#generation++
  }
}

/** The Raft log on a simulated disk. It also tracks the log as it will be once all writes are synced. */
export class DiskLog implements LogStorage {
  readonly #disk: SimulatedDisk
  readonly #onSave: (before: LogState, after: LogState, batch: RaftBatch) => void
  #view: LogState

  constructor(disk: SimulatedDisk, onSave: (before: LogState, after: LogState, batch: RaftBatch) => void) {
    this.#disk = disk
    this.#onSave = onSave
    this.#view = disk.durable.log
  }

  get view(): LogState {
    return this.#view
  }

  load(): Promise<LogState> {
    return Promise.resolve(this.#disk.durable.log)
  }

  save(batch: RaftBatch): Promise<void> {
    const before = this.#view
    return this.#write(
      (log) => applyBatch(log, batch),
      () => this.#onSave(before, this.#view, batch),
    )
  }

  stageSnapshot(snapshot: SnapshotMetadata | undefined): Promise<void> {
    return this.#write((log) => ({ ...log, staged: snapshot }))
  }

  compact(snapshot: SnapshotMetadata): Promise<void> {
    return this.#write((log) => compactState(log, snapshot))
  }

  #write(change: (log: LogState) => LogState, check: () => void = () => undefined): Promise<void> {
    this.#view = change(this.#view)
    check()
    return this.#disk.write((state) => ({ ...state, log: change(state.log) }))
  }
}
