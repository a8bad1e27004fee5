import { withAnySignal } from '../../env/any-signal.js'
import { backoffMs } from '../../env/backoff.js'
import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { errorText, SwarmError } from '../../model/errors.js'
import type { Volume } from '../../model/objects.js'
import { publishStatusOn } from '../policy/cluster-volumes.js'
import type { Loop, LoopFactory } from '../loop/loop.js'
import type { Commit, Store, View } from '../../store/store.js'
import { csiTimeoutMs } from '../../wire/calls/csi-calls.js'
import { recordFailure, runStep, type CsiAccess, type RecordOutcome } from './run-step.js'
import { stepKey, stepsOf, type CsiStep } from './steps.js'

/** How long a new leader waits before it resumes work on a volume: the old leader may have a CSI call in flight. */
const takeOverMs = csiTimeoutMs + 5000
/** How long a node that is removed while connected may need to stop its containers and unmount (`Agent.leave`). */
const removalMs = 30_000
const retryBackoff = { firstMs: 1000, maxMs: 30_000 }

/** The state of a volume that still needs CSI calls. Times are monotonic. */
interface Progress {
  isRunning: boolean
  readonly notBeforeMs: number
  /**
   * Retry state of the failed CSI calls, by `stepKey`. Each has its own backoff, so that a failing node does not hold
   * up the calls for other nodes.
   */
  readonly retries: Map<string, { readonly failures: number; readonly atMs: number }>
}

/** Creates, attaches, releases and deletes cluster volumes, with one call at a time for each volume. See DESIGN.md. */
class CsiLoop implements Loop {
  readonly name = 'cluster volumes'
  hasWork = false
  readonly #env: Env
  readonly #store: Store
  readonly #wake: () => void
  readonly #access: CsiAccess
  /** The volumes that may need CSI calls, by volume ID. */
  readonly #pending = new Map<string, Progress>()
  /**
   * A node that is removed while it is still up may keep writing to its volumes for a short while. Maps its ID to the
   * time when that period ends.
   */
  readonly #leavingUntilMs = new Map<string, number>()
  #cancelTimer: () => void = () => undefined

  constructor(env: Env, store: Store, wake: () => void, access: CsiAccess) {
    this.#env = env
    this.#store = store
    this.#wake = wake
    this.#access = access
  }

  start(view: View): void {
    for (const volume of view.volumes.list()) {
      if (stepsOf(volume).length > 0) this.#note(volume.id, this.#env.monotonicMs() + takeOverMs)
      // Only the former leader knew when a node was removed, so the wait for its containers starts again.
      for (const { nodeId } of volume.unconfirmed ?? volume.publishStatus ?? [])
        if (view.nodes.get(nodeId) === undefined) this.#noteLeaving(nodeId)
    }
  }

  onCommit({ changes }: Commit): void {
    for (const change of changes) {
      const { table, id } = change
      if (table === 'nodes' && change.after === undefined && change.before?.status.state !== 'down')
        this.#noteLeaving(id)
      if (table === 'volumes') this.#note(id, 0)
    }
  }

  tick(signal: AbortSignal): Promise<void> {
    this.hasWork = false
    this.#cancelTimer()
    let nextMs = Infinity
    for (const [id, progress] of this.#pending)
      if (!progress.isRunning) nextMs = Math.min(nextMs, this.#startDue(id, progress, signal))
    if (nextMs < Infinity) this.#cancelTimer = this.#env.after(nextMs - this.#env.monotonicMs(), this.#wake)
    return Promise.resolve()
  }

  stop(): void {
    this.#cancelTimer()
  }

  #note(id: string, notBeforeMs: number): void {
    this.hasWork = true
    if (!this.#pending.has(id)) this.#pending.set(id, { isRunning: false, notBeforeMs, retries: new Map() })
  }

  #noteLeaving(nodeId: string): void {
    const nowMs = this.#env.monotonicMs()
    for (const [id, untilMs] of this.#leavingUntilMs) if (untilMs <= nowMs) this.#leavingUntilMs.delete(id)
    this.#leavingUntilMs.set(nodeId, nowMs + removalMs)
  }

  /** Starts the volume's next step if it is due. @returns when to try again, or Infinity if no timer is needed. */
  #startDue(id: string, progress: Progress, signal: AbortSignal): number {
    const volume = this.#store.view.volumes.get(id)
    const dueMs = (step: CsiStep) =>
      Math.max(
        progress.retries.get(stepKey(step))?.atMs ?? progress.notBeforeMs,
        this.#leavingUntilMs.get(step.status?.nodeId ?? '') ?? 0,
      )
    const [step] = volume === undefined ? [] : stepsOf(volume).toSorted((a, b) => dueMs(a) - dueMs(b))
    if (volume === undefined || step === undefined) this.#pending.delete(id)
    else if (dueMs(step) > this.#env.monotonicMs()) return dueMs(step)
    else void this.#run(volume, step, progress, signal)
    return Infinity
  }

  async #run(volume: Volume, step: CsiStep, progress: Progress, signal: AbortSignal): Promise<void> {
    const [env, key] = [this.#env, stepKey(step)]
    const fields = { volume: volume.spec.Name, step: step.call, node: step.status?.nodeId }
    progress.isRunning = true
    try {
      await this.#record(volume, step, await this.#call(volume, step, signal), signal)
      progress.retries.delete(key)
      env.log.info(fields, 'cluster volume: step is done')
    } catch (error) {
      if (signal.aborted) return
      const failures = (progress.retries.get(key)?.failures ?? 0) + 1
      progress.retries.set(key, { failures, atMs: env.monotonicMs() + backoffMs(retryBackoff, failures) })
      env.log.warn({ ...fields, err: errorText(error) }, 'cluster volume: step failed; retrying later')
      // A failed write is ignored, because it means lost leadership and the next leader repeats the step.
      await Promise.allSettled([this.#record(volume, step, recordFailure(step, errorText(error)), signal)])
    } finally {
      progress.isRunning = false
      this.#wake()
    }
  }

  #call(volume: Volume, step: CsiStep, signal: AbortSignal): Promise<RecordOutcome> {
    const run = (until: AbortSignal) => runStep(this.#access, this.#store.view, volume, step, until)
    return withDeadline(this.#env, csiTimeoutMs, (deadline) =>
      withAnySignal([signal, deadline], run).catch((error: unknown) => {
        const late = `plugin ${volume.spec.Driver.Name} did not ${step.call} it in ${csiTimeoutMs / 1000} s`
        throw deadline.aborted ? new SwarmError('DeadlineExceeded', late) : error
      }),
    )
  }

  /**
   * Stores the result of a CSI call, unless the volume's publish status on that node changed during the call. This
   * compares object identity rather than values: if a task mounted the volume and exited during the call, the status
   * changed and then changed back.
   */
  async #record(
    volume: Volume,
    { status }: CsiStep,
    write: RecordOutcome,
    signal: AbortSignal,
  ): Promise<void> {
    signal.throwIfAborted()
    const before = publishStatusOn(volume, status?.nodeId)
    await this.#store.update((tx) => {
      const current = tx.volumes.get(volume.id)
      if (current !== undefined && publishStatusOn(current, status?.nodeId) === before) write(tx, current)
    })
  }
}

export function csiLoop(access: CsiAccess): LoopFactory {
  return (env, store, wake) => new CsiLoop(env, store, wake, access)
}
