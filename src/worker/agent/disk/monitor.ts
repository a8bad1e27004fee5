import { isDeepStrictEqual } from 'node:util'
import type { Env } from '../../../env/env.js'
import { tryOr } from '../../../env/expected-errors.js'
import type { IoEnv } from '../../../env/io.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import {
  isFull,
  findWorstPressure,
  formatPressure,
  usedPercent,
  type DiskPressure,
  type MeasuredDisk,
} from '../../../model/nodes/disk.js'
import { handle, type Handler } from '../../../wire/rpc/index.js'
import { pruneCall, type PruneReport } from '../../../wire/calls/prune-call.js'
import type { EngineDisk } from '../../executor/engine-disk.js'
import { Cleaner, type CleanerHost } from './cleaner.js'

const checkEveryMs = 5000
/** The minimum time between two cleanings. A new image, or a change of the pressure or the threshold, ends it early. */
const cleanAgainMs = 60_000
/** Cleaning stops at this fraction of the disk usage that triggers it: at 70 % for a threshold of 80 %. */
const cleanedFraction = 7 / 8

/** This node's access to the disk with Skep's own data. */
export interface OwnDisk extends Pick<IoEnv, 'files' | 'refillBallast'> {
  readonly dataRoot: string
}

export interface DiskMonitorHost extends Pick<CleanerHost, 'session' | 'tasks' | 'stored'> {
  readonly own: OwnDisk
  readonly engine: EngineDisk | undefined
  /** Called when `pressure` has changed. */
  readonly onPressure: () => void
}

/**
 * Checks the free space on this node periodically. It reports disk pressure (a nearly full disk) to the managers, and
 * runs the `Cleaner` when the usage exceeds a threshold. It also refills the ballast: files that only reserve space,
 * and that skepd deletes when one of its own writes finds the disk full.
 */
export class DiskMonitor {
  /**
   * The disk usage at which cleaning starts, a setting of the swarm. Undefined if cleaning is off, or no manager has
   * sent the setting yet.
   */
  cleanAbovePercent: number | undefined
  readonly #env: Env
  readonly #host: DiskMonitorHost
  readonly #cleaner: Cleaner | undefined
  readonly #cleanings = new SerialQueue()
  readonly #stopped = new AbortController()
  #pressure: DiskPressure | undefined
  #cancelCheck: () => void = () => undefined
  #refill: Promise<void> | undefined
  #isCleaning = false
  /** When the last uninterrupted cleaning ended, with the pull count, pressure and threshold that it started with. */
  #cleaned: { readonly atMs: number; readonly inputs: unknown } | undefined

  constructor(env: Env, host: DiskMonitorHost) {
    this.#env = env
    this.#host = host
    this.#cleaner =
      host.engine &&
      new Cleaner(env, {
        ...host,
        engine: host.engine,
        measure: () => this.#measureImageDisk(),
        isUnderPressure: () => this.#pressure !== undefined,
        stopped: this.#stopped.signal,
      })
  }

  get pressure(): DiskPressure | undefined {
    return this.#pressure
  }

  /** Pull images through this object, so that a later cleaning may remove them. */
  get images(): Pick<EngineDisk, 'pullImage'> | undefined {
    return this.#host.engine
  }

  get engineDirectories(): readonly string[] {
    const directories = this.#host.engine?.directories
    return directories === undefined ? [] : [directories.root, directories.images]
  }

  /** Handles the managers' requests to prune. */
  get handler(): Handler {
    return handle(pruneCall, ({ dryRun }) => this.prune(dryRun))
  }

  start(): void {
    this.#cancelCheck = this.#env.after(checkEveryMs, () => this.start())
    this.check()
    this.#refillBallast()
  }

  /** Stops the checks and the cleaning. Does not wait for a removal that the engine has already begun. */
  async stop(): Promise<void> {
    this.#stopped.abort()
    this.#cancelCheck()
    await this.#refill
  }

  /** Measures the disks now, and begins to clean if that is due. */
  check(): void {
    if (this.#stopped.signal.aborted) return
    this.#notePressure()
    const cleaner = this.#cleaner
    const above = this.cleanAbovePercent
    if (cleaner === undefined || above === undefined || this.#isCleaning || this.#isBelow(above)) return
    if (this.#host.engine?.isPulling === true && this.#pressure === undefined) return
    const inputs = [this.#host.engine?.pulls, this.#pressure, above]
    const isFresh = this.#env.monotonicMs() - (this.#cleaned?.atMs ?? -Infinity) < cleanAgainMs
    if (isFresh && isDeepStrictEqual(inputs, this.#cleaned?.inputs)) return
    void this.#clean(cleaner, above * cleanedFraction, inputs)
  }

  /** See `Cleaner.onNeeded`. */
  onNeeded(query: number, names: readonly string[]): void {
    this.#cleaner?.onNeeded(query, names)
  }

  /**
   * Removes all images that Skep has pulled or stored and no service needs, regardless of the free space.
   * @throws {SwarmError} Unavailable if the engine or the managers do not respond.
   */
  prune(dryRun: boolean): Promise<PruneReport> {
    return this.#cleanings.run(async () => {
      this.#notePressure()
      const report = await this.#cleaner?.prune(dryRun)
      this.#notePressure()
      return report ?? { images: [], builds: [], storedBytes: 0, containers: 0, freedBytes: 0, warnings: [] }
    })
  }

  async #clean(cleaner: Cleaner, targetPercent: number, inputs: unknown): Promise<void> {
    this.#isCleaning = true
    try {
      const { warnings, isInterrupted } = await this.#cleanings.run(() =>
        cleaner.clean(() => this.#isBelow(targetPercent)),
      )
      for (const text of warnings) this.#env.log.warn({}, text)
      if (isInterrupted) return
    } catch (error) {
      this.#env.log.warn({ err: error }, 'could not remove old images')
    } finally {
      this.#isCleaning = false
    }
    this.#cleaned = { atMs: this.#env.monotonicMs(), inputs }
    this.check()
  }

  /** Whether the image disk's usage is below `percent`, and none of the engine's disks is under pressure. */
  #isBelow(percent: number): boolean {
    const disk = this.#measureImageDisk()
    if (disk !== undefined && usedPercent(disk) >= percent) return false
    return findWorstPressure(this.#measure(...this.engineDirectories), this.#pressure) === undefined
  }

  #measureImageDisk(): MeasuredDisk | undefined {
    return this.#measure(this.#host.engine?.directories?.images)[0]
  }

  #notePressure(): void {
    const disks = this.#measure(this.#host.own.dataRoot, ...this.engineDirectories)
    const pressure = findWorstPressure(disks, this.#pressure)
    if (isDeepStrictEqual(pressure, this.#pressure)) return
    this.#pressure = pressure
    if (pressure === undefined) this.#env.log.info({}, 'the disks of this node have enough free space again')
    else this.#env.log.warn({}, formatPressure(pressure))
    this.#host.onPressure()
  }

  #refillBallast(): void {
    const { refillBallast, dataRoot } = this.#host.own
    // Refill the ballast only if the disk would not count as full even with a third of its free space. Otherwise the
    // ballast itself could fill the disk.
    const hasFreeSpace = () =>
      !this.#stopped.signal.aborted &&
      this.#measure(dataRoot).some(
        (disk) => !isFull({ ...disk, freeBytes: disk.freeBytes / 3, freeInodes: disk.freeInodes / 3 }),
      )
    this.#refill ??= refillBallast?.(hasFreeSpace)
      .catch((error: unknown) => this.#env.log.warn({ err: error }, 'could not refill the ballast'))
      .finally(() => (this.#refill = undefined))
  }

  /** Measures the disk of each path. Skips paths that this host does not have, because the engine may run in a VM. */
  #measure(...paths: readonly (string | undefined)[]): readonly MeasuredDisk[] {
    const disks: MeasuredDisk[] = []
    for (const path of new Set(paths)) {
      if (path === undefined) continue
      const space = tryOr(undefined, () => this.#host.own.files.space(path))
      if (space !== undefined) disks.push({ ...space, path })
    }
    return disks
  }
}
