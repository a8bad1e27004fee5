import { isDeepStrictEqual } from 'node:util'
import { abortable } from '../../env/abortable.js'
import { inTime, withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { describeMismatch, findBlockingDifference, formatWriter } from '../../model/volumes/data-check.js'
import { isDatabaseDirectory } from '../../model/volumes/database-directories.js'
import { errorText } from '../../model/errors.js'
import {
  listTaskMounts,
  volumeKey,
  expandVolumeName,
  type LocalMount,
  type VolumeName,
} from '../../model/volumes/local-volumes.js'
import {
  taskName,
  type DataFault,
  type DataReport,
  type ExpectedData,
  type MountFiles,
  type MountMarker,
  type TaskData,
  type TaskReport,
} from '../../model/objects.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { TaskError, type AssignedTask, type Dependencies } from '../executor/interface.js'
import type { DataInspector, InspectedData } from './inspector.js'

type Markers = readonly MountMarker[]

/** Holds a task back until someone repairs its data, or accepts it. */
export class DataError extends TaskError {
  readonly fault: DataFault

  constructor(message: string, fault: DataFault) {
    super(message, { temporary: true })
    this.fault = fault
  }
}

export type Inspector = Pick<
  DataInspector,
  'inspect' | 'updateWriters' | 'fingerprint' | 'isBlank' | 'createDirectory' | 'mark' | 'renew'
>

/**
 * Each marker costs a log entry, so the interval grows with the time that the task has run. A restored disk snapshot
 * that is younger than the interval goes undetected.
 */
const markerInterval = { firstMs: 5000, maxMs: 300_000, fractionOfRun: 1 / 8 }
/** Limits how long a hanging disk delays the report that a task has ended. */
const lastMarkerMs = 5000
/** Limits how long the fingerprints delay a task's start, or the report of its end. */
const fingerprintMs = 5000
/** A database that has no port after this time probably serves on a Unix socket. */
const longestInitMs = 3600_000

/** Keeps one task from starting on the wrong data, and renews the data's markers while it runs. See DESIGN.md. */
export class DataChecker {
  readonly #env: Env
  readonly #inspector: Inspector
  readonly #node: Dependencies['node']
  #task: AssignedTask
  readonly #hasEnded: (taskId: string) => boolean
  readonly #mounts: readonly LocalMount[]
  /** The facts about each mount, from a time when the task was using it. Empty until then. */
  #used: readonly InspectedData[] = []
  /** The facts from before the container was created. Empty if this process has not seen them. */
  #unprepared: readonly InspectedData[] = []
  readonly #assignedAtMs: number
  #cancelTimer: (() => void) | undefined
  /** The expected data at the last call of `watch`. */
  #watched: TaskData['expected']
  #isStopped = false

  /** @param hasEnded whether another task of this node has ended. */
  constructor(
    env: Env,
    inspector: Inspector,
    node: Dependencies['node'],
    task: AssignedTask,
    hasEnded: (taskId: string) => boolean,
  ) {
    this.#env = env
    this.#inspector = inspector
    this.#node = node
    this.#task = task
    this.#hasEnded = hasEnded
    this.#mounts = listTaskMounts(task)
    this.#assignedAtMs = env.nowMs()
  }

  /** Accepts a newer version of the task. The expected data changes with labels, and when a predecessor has ended. */
  update(task: AssignedTask): void {
    this.#task = task
  }

  /** Whether `checkBeforePrepare` can find a fault: the task has data, or writes to a path that may be on a share. */
  get needsEarlyCheck(): boolean {
    if (this.#task.data?.expected !== undefined) return true
    return this.#mounts.some(({ type, isReadOnly }) => type === 'bind' && !isReadOnly)
  }

  /**
   * Checks the data before the container is created, because the engine then creates missing volumes, and fills empty
   * ones from the image.
   * @throws {DataError} with the remedy; a temporary `TaskError` if the node cannot look.
   */
  async checkBeforePrepare(signal: AbortSignal): Promise<void> {
    this.#unprepared = await this.#inspect(signal)
    this.#check(this.#unprepared, { isPrepared: false })
  }

  /** Refuses any other writer. A move or a backup needs only that, because it checks the files itself. */
  async checkWriters(signal: AbortSignal): Promise<void> {
    const error = this.#writerError(await this.#inspect(signal), () => true)
    if (error !== undefined) throw error
  }

  /** Checks the data once more, and writes its markers. @throws like `checkBeforePrepare`. */
  async checkBeforeStart(signal: AbortSignal): Promise<DataReport> {
    const { spec } = this.#task
    const expectedData = this.#task.data?.expected ?? []
    let found = await this.#inspect(signal).catch((error: unknown) => {
      if (expectedData.length > 0 || signal.aborted) throw error
      return this.#mounts.map((): InspectedData => ({ isLocal: true, exists: true }))
    })
    // A new marker identifies such files as other data. The task's successor would take them for the user's will.
    for (const { mount, data, expected } of this.#data(found))
      if (
        data.isBlank === false &&
        this.#mayBeFromImage(mount) &&
        findBlockingDifference({ ...data, isBlank: true }, expected.marker)
      )
        await this.#step(signal, this.#inspector.mark(data))
    this.#check(found, { isPrepared: true })
    const missing = this.#data(found).filter(
      ({ mount, data }) =>
        !data.exists && spec.ContainerSpec?.Mounts?.[mount.index]?.BindOptions?.CreateMountpoint,
    )
    for (const { mount } of missing)
      await this.#step(signal, this.#inspector.createDirectory(expandVolumeName(mount, this.#node).source))
    if (missing.length > 0) found = await this.#inspect(signal)
    const markers = await this.#step(signal, this.#firstMarkers(found))
    const files = await this.#step(signal, this.#takeFingerprints(found))
    this.#used = found
    const localMounts = this.#mounts.flatMap(({ index }, at) =>
      found[at]?.isLocal || found[at]?.medium === 'memory' ? index : [],
    )
    const shareMounts = this.#mounts.flatMap(({ index }, at) => (found[at]?.medium === 'share' ? index : []))
    return {
      localMounts,
      ...(shareMounts.length > 0 && { shareMounts }),
      ...(expectedData.length > 0 && { markers }),
      ...(files.length > 0 && { files }),
    }
  }

  /**
   * Renews the markers from time to time, and looks for other writers and changed files, until `stop`. Call it again
   * after `update`.
   * @param task.isRunning must come from the engine: after a restore of a snapshot, the stored status says RUNNING.
   */
  watch(task: {
    status(): TaskReport
    isRunning(): Promise<boolean>
    report(report: DataReport): void
  }): void {
    const expectedData = this.#task.data?.expected
    if (isDeepStrictEqual(expectedData, this.#watched)) return
    this.#watched = expectedData
    this.#cancelTimer?.()
    const beganMs = this.#env.monotonicMs()
    const renew = async () => {
      if (!(await task.isRunning())) return
      const found = await this.#inspectWhileRunning(task.status())
      const { markers: known = [] } = task.status().data ?? {}
      // A directory with a marker stays the one that the container has mounted, even if its path now leads elsewhere.
      const hasMarker = (at: number) => known.some(({ index }) => index === this.#mounts[at]?.index)
      this.#used = found.map((data, at) => (hasMarker(at) ? (this.#used[at] ?? data) : data))
      const markers = await this.#markers(this.#used, known)
      const fault = this.#writerError(found, () => true)?.fault
      const files = await this.#compareFiles(task.status())
      if (!this.#isStopped) task.report({ markers, ...(files && { files }), ...(fault && { fault }) })
    }
    const later = (delayMs: number) => {
      if (this.#isStopped || this.#watched !== expectedData) return
      this.#cancelTimer = this.#env.after(delayMs, () => void this.#logged(renew()).then(again))
    }
    const again = () => {
      const { firstMs, maxMs, fractionOfRun } = markerInterval
      const usualMs = Math.min(maxMs, Math.max(firstMs, (this.#env.monotonicMs() - beganMs) * fractionOfRun))
      const { markers = [], fault, localMounts } = task.status().data ?? {}
      const hasData = expectedData?.some(({ index }) => localMounts?.includes(index) !== false) === true
      // A user who has stopped the other writer expects the status to recover soon.
      if (hasData || markers.length > 0) later(fault === undefined ? usualMs : firstMs)
    }
    // The first marker of a mount that has become data must not wait, because a backup may follow at once.
    const { state, data: { markers = [] } = {} } = task.status()
    if (state === TaskState.Running && markers.length !== expectedData?.length) later(0)
    else again()
  }

  /** Returns the last report on the data of a task that has ended. */
  async finish(status: TaskReport, { hasFailed = false } = {}): Promise<DataReport> {
    this.stop()
    const [markers, files] = await Promise.all([
      this.#finishMarkers(status, hasFailed),
      this.#compareFiles(status),
    ])
    return { ...(markers && { markers }), ...(files && { files }) }
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelTimer?.()
  }

  /** The markers are renewed only if this process has seen the task use its data. */
  async #finishMarkers(status: TaskReport, hasFailed: boolean): Promise<Markers | undefined> {
    const known = status.data?.markers ?? []
    if (known.length === 0) return undefined
    const last =
      hasFailed && known.some(({ init }) => init)
        ? this.#markersAfterFailure(status, known)
        : this.#lastMarkers(known)
    return inTime(this.#env, lastMarkerMs, this.#logged(last))
  }

  /** Records the state of the files that a new image may write to, before its container starts. */
  async #takeFingerprints(found: readonly InspectedData[]): Promise<readonly MountFiles[]> {
    if (this.#task.data?.hasNewImage !== true) return []
    const indexes = this.#data(found)
      .filter(({ mount }) => !mount.isReadOnly)
      .map(({ mount }) => mount.index)
    // If skepd has restarted since `prepare`, the container may have run already.
    const fingerprints = await this.#fingerprint(this.#unprepared.length > 0 ? indexes : [], found)
    return indexes.map((index) => {
      const fingerprint = fingerprints.get(index)
      return fingerprint === undefined
        ? { index, state: 'unknown' }
        : { index, state: 'unchanged', fingerprint }
    })
  }

  /** Compares the files that were unchanged so far with their fingerprints. */
  async #compareFiles({ data: { files } = {} }: TaskReport): Promise<readonly MountFiles[] | undefined> {
    if (files === undefined) return undefined
    const indexes = files.filter(({ state }) => state === 'unchanged').map(({ index }) => index)
    const fingerprints = await this.#fingerprint(indexes, this.#used)
    return files.map((known) => {
      const { index, state } = known
      const fingerprint = fingerprints.get(index)
      if (state !== 'unchanged' || fingerprint === known.fingerprint) return known
      return { index, state: fingerprint === undefined ? 'unknown' : 'changed' }
    })
  }

  /**
   * Returns the fingerprints of these mounts by index, without those that take too long. Never rejects.
   * @param known the facts about all mounts. Empty after a restart of skepd.
   */
  async #fingerprint(indexes: readonly number[], known: readonly InspectedData[]) {
    const fingerprints = new Map<number, string | undefined>()
    if (indexes.length === 0) return fingerprints
    const work = withDeadline(this.#env, fingerprintMs, async (signal) => {
      const found = known.length > 0 ? known : await this.#inspect(signal)
      for (const { mount, data } of this.#data(found))
        if (indexes.includes(mount.index))
          fingerprints.set(mount.index, await this.#inspector.fingerprint(data, mount.subpath, signal))
    })
    // A call to a hanging disk ignores the signal.
    await inTime(this.#env, fingerprintMs, this.#logged(work))
    return fingerprints
  }

  #expected(mount: LocalMount): ExpectedData | undefined {
    return this.#task.data?.expected?.find(({ index }) => index === mount.index)
  }

  /** Pairs each data mount on a local disk with its facts and what the managers expect. Scratch is never looked at. */
  #data(found: readonly InspectedData[]) {
    return this.#mounts.flatMap((mount, at) => {
      const [data, expected] = [found[at], this.#expected(mount)]
      return data?.isLocal === true && expected !== undefined ? { mount, data, expected } : []
    })
  }

  #inspect(signal: AbortSignal): Promise<readonly InspectedData[]> {
    return this.#step(signal, this.#inspector.inspect(this.#names(), this.#hasEnded))
  }

  /** Once all data has its marker, only the writers can change, because a running container keeps its mounts. */
  #inspectWhileRunning(status: TaskReport): Promise<readonly InspectedData[]> {
    const { markers = [], localMounts } = status.data ?? {}
    const lacksMarker = ({ index }: { readonly index: number }) =>
      localMounts?.includes(index) !== false && !markers.some((marker) => marker.index === index)
    if (this.#used.length > 0 && this.#task.data?.expected?.some(lacksMarker) !== true)
      return this.#inspector.updateWriters(this.#names(), this.#used, this.#hasEnded)
    return this.#inspect(new AbortController().signal)
  }

  #names(): readonly VolumeName[] {
    return this.#mounts.map((mount) => expandVolumeName(mount, this.#node))
  }

  #check(found: readonly InspectedData[], { isPrepared }: { readonly isPrepared: boolean }): void {
    // Scratch waits too if it is writable, because its files would fill the disk beneath the mount point.
    const needsShare = (mount: LocalMount) => !mount.isReadOnly || this.#expected(mount) !== undefined
    const unmounted = this.#mounts.find(
      (mount, at) => found[at]?.medium === 'unmounted share' && needsShare(mount),
    )
    if (unmounted !== undefined)
      throw new DataError(
        `${volumeKey(unmounted)} on ${this.#node.hostname} is on a network share that is not mounted: mount the share, or remove it from /etc/fstab`,
        { index: unmounted.index, isUnmounted: true },
      )
    const isOwnSlot = (name: string) => name.startsWith(taskName({ ...this.#task, id: '' }))
    const writerError = this.#writerError(
      found,
      (name, { isFirstStart }) => isFirstStart === true || isOwnSlot(name),
    )
    if (writerError !== undefined) throw writerError
    for (const { mount, data, expected } of this.#data(found)) {
      const oldSinceMs = this.#oldSinceMs(data, expected)
      // The engine has filled an empty volume from the image by now.
      if (isPrepared && oldSinceMs !== undefined) continue
      const text = describeMismatch(
        mount,
        this.#node.hostname,
        isPrepared && this.#mayBeFromImage(mount) ? { ...data, isBlank: true } : data,
        oldSinceMs === undefined ? expected : { oldSinceMs },
      )
      if (text !== undefined) throw new DataError(text, { index: mount.index })
    }
  }

  /** A prune may have struck during the pull. So files are the user's will only if they were there before `prepare`. */
  #mayBeFromImage(mount: LocalMount): boolean {
    return mount.type === 'volume' && this.#unprepared[this.#mounts.indexOf(mount)]?.isBlank !== false
  }

  /** Says since when a directory is an old copy, by the managers' record or by its own marker. */
  #oldSinceMs({ marker }: InspectedData, expected: ExpectedData): number | undefined {
    if (expected.marker !== undefined) return undefined
    // A newer marker comes from a task that was placed here at the same time.
    const isLeftOver = expected.mustBeNew === true && marker !== undefined && marker.atMs < this.#assignedAtMs
    return expected.oldSinceMs ?? marker?.oldSinceMs ?? (isLeftOver ? marker.atMs : undefined)
  }

  #writerError(
    found: readonly InspectedData[],
    counts: (container: string, expected: ExpectedData) => boolean,
  ): DataError | undefined {
    for (const { mount, data, expected } of this.#data(found)) {
      const writer = mount.isReadOnly ? undefined : data.writers?.find((name) => counts(name, expected))
      if (writer !== undefined)
        return new DataError(formatWriter(mount, this.#node.hostname, writer), { index: mount.index, writer })
    }
    return undefined
  }

  /** Renews the markers in `known`, and gives the other data its first. */
  async #markers(found: readonly InspectedData[], known: Markers): Promise<Markers> {
    const markers = []
    for (const {
      mount: { index },
      data,
      expected,
    } of this.#data(found)) {
      const last = known.find((mount) => mount.index === index)
      if (last !== undefined)
        markers.push({ ...last, marker: await this.#inspector.renew(data, last.marker) })
      // A path that only the engine can see gets no marker, or it would count as missing at the next start.
      else if (data.exists) markers.push({ index, marker: await this.#inspector.mark(data, expected.marker) })
    }
    return markers
  }

  async #lastMarkers(known: Markers): Promise<Markers> {
    return this.#used.length === 0 ? known : this.#markers(this.#used, known)
  }

  async #firstMarkers(found: readonly InspectedData[]): Promise<Markers> {
    const blank = new Set<number>()
    if (this.#task.origin?.fromCompose)
      for (const { mount, data } of this.#data(found))
        if (!mount.isReadOnly && isDatabaseDirectory(mount.target) && (await this.#inspector.isBlank(data)))
          blank.add(mount.index)
    const markers = await this.#markers(found, [])
    return markers.map((mount) => (blank.has(mount.index) ? { ...mount, init: 'begun' } : mount))
  }

  /**
   * Returns a failed task's markers, and flags the mounts that it wrote to while starting. Takes its last status before
   * the failure.
   */
  async #markersAfterFailure(status: TaskReport, known: Markers): Promise<Markers> {
    const { state, portWait, failure, timestampMs } = status
    const isStarting = state < TaskState.Running || portWait?.kind === 'starting'
    // Init scripts may outlast the wait for a port or a health check. But a database may also serve for days after
    // that.
    const isOverdue = portWait?.kind === 'timed-out' || failure === 'unhealthy'
    const mayRunScripts = isOverdue ? this.#env.nowMs() - timestampMs < longestInitMs : isStarting
    if (!mayRunScripts) return this.#lastMarkers(known)
    const written = new Set<number>()
    // A reboot may have ended the start.
    const found =
      this.#used.length > 0 || !isStarting ? this.#used : await this.#inspect(new AbortController().signal)
    for (const { mount, data } of this.#data(found))
      if ((await this.#inspector.isBlank(data)) === false) written.add(mount.index)
    const markers = await this.#lastMarkers(known)
    return markers.map((mount) =>
      mount.init && written.has(mount.index) ? { ...mount, init: 'failed' } : mount,
    )
  }

  /** Makes a step abortable, because a path on a dead file server can block forever. A failure delays the task. */
  #step<T>(signal: AbortSignal, step: Promise<T>): Promise<T> {
    return abortable(signal, step).catch((cause: unknown) => {
      throw new TaskError(`cannot inspect the task's data: ${errorText(cause)}`, { cause, temporary: true })
    })
  }

  #logged<T>(work: Promise<T>): Promise<T | undefined> {
    return work.catch((error: unknown) => {
      this.#env.log.warn({ task: this.#task.id, err: error }, "could not check the task's data")
      return undefined
    })
  }
}
