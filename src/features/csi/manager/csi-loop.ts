import { withAnySignal } from '../../../env/any-signal.js'
import { withDeadline } from '../../../env/deadline.js'
import { errorText, SwarmError } from '../../../model/errors.js'
import type { Volume } from '../../../model/objects.js'
import { findPublishStatus } from '../../../manager/policy/cluster-volumes.js'
import type { LoopFactory } from '../../../manager/loop/loop.js'
import { csiTimeoutMs } from '../calls.js'
import {
  recordFailure,
  runStep,
  stepKey,
  planSteps,
  type CsiAccess,
  type CsiStep,
  type RecordOutcome,
} from './steps.js'

/** How long a new leader waits before it resumes work on a volume: the old leader may have a CSI call in flight. */
const takeOverMs = csiTimeoutMs + 5000
/** How long a node that is removed while connected may need to stop its containers and unmount (`Agent.leave`). */
const removalMs = 30_000

/** Creates, attaches, releases and deletes cluster volumes, with one call at a time for each volume. See DESIGN.md. */
export function createCsiLoop(access: CsiAccess): LoopFactory {
  return ({ env, store, newQueue }) => {
    /** IDs of the volumes that may need a CSI call. */
    const queue = newQueue()
    /**
     * Timers that delay CSI calls. There are three kinds of key:
     * - a volume ID, while a call of the previous leader may be in flight;
     * - the ID of a removed node, while its containers may still write;
     * - the `delayKey` of a failed step. Each step has its own backoff, so a failing node does not delay the others.
     */
    const delays = newQueue()

    /** Returns the volume's next step: among those that no timer delays, the one that has failed least often. */
    function nextStep(volume: Volume): CsiStep | undefined {
      const isDelayed = (key: string | undefined) => key !== undefined && delays.isWaiting(key)
      const failures = (step: CsiStep) => delays.failures(delayKey(volume, step))
      return planSteps(volume)
        .filter((step) => ![volume.id, step.status?.nodeId, delayKey(volume, step)].some(isDelayed))
        .toSorted((a, b) => failures(a) - failures(b))[0]
    }

    async function takeStep(volume: Volume, step: CsiStep, signal: AbortSignal): Promise<void> {
      const { log } = env
      const fields = { volume: volume.spec.Name, step: step.call, node: step.status?.nodeId }
      try {
        await record(volume, step, await call(volume, step, signal), signal)
        delays.forget(delayKey(volume, step))
        log.info(fields, 'cluster volume: step is done')
      } catch (error) {
        if (signal.aborted) return
        delays.retry(delayKey(volume, step))
        log.warn({ ...fields, err: error }, 'cluster volume: step failed; retrying later')
        // A failed write is ignored, because it means lost leadership and the next leader repeats the step.
        await Promise.allSettled([record(volume, step, recordFailure(step, errorText(error)), signal)])
      }
      queue.add(volume.id)
    }

    function call(volume: Volume, step: CsiStep, signal: AbortSignal): Promise<RecordOutcome> {
      const run = (anySignal: AbortSignal) => runStep(access, store.view, volume, step, anySignal)
      return withDeadline(env, csiTimeoutMs, (deadline) =>
        withAnySignal([signal, deadline], run).catch((error: unknown) => {
          const timeoutText = `plugin ${volume.spec.Driver.Name} did not ${step.call} it in ${csiTimeoutMs / 1000} s`
          throw deadline.aborted ? new SwarmError('DeadlineExceeded', timeoutText) : error
        }),
      )
    }

    /**
     * Stores the result of a CSI call, unless the volume's publish status on that node changed during the call. This
     * compares object identity rather than values: if a task mounted the volume and exited during the call, the status
     * changed and then changed back.
     */
    async function record(
      volume: Volume,
      { status }: CsiStep,
      write: RecordOutcome,
      signal: AbortSignal,
    ): Promise<void> {
      signal.throwIfAborted()
      const before = findPublishStatus(volume, status?.nodeId)
      await store.update((tx) => {
        const current = tx.volumes.get(volume.id)
        if (current !== undefined && findPublishStatus(current, status?.nodeId) === before) write(tx, current)
      })
    }

    for (const volume of store.view.volumes.list()) {
      // If the volume has pending steps, or planning them fails, the previous leader may have a call in flight.
      const stepCount = queue.errors.tryKey(volume.id, () => planSteps(volume).length)
      if (stepCount !== 0) delays.addAfter(volume.id, takeOverMs)
      // Only the former leader knew when a node was removed, so the wait for its containers starts again.
      for (const { nodeId } of volume.unconfirmed ?? volume.publishStatus ?? [])
        if (store.view.nodes.get(nodeId) === undefined) delays.addAfter(nodeId, removalMs)
    }
    return {
      name: 'cluster volumes',
      onChange({ table, id, before, after }) {
        if (table === 'nodes' && after === undefined && before?.status.state !== 'down')
          delays.addAfter(id, removalMs)
        if (table === 'volumes') queue.add(id)
      },
      tick() {
        const { volumes } = store.view
        // A delay has expired, which may unblock any volume.
        if (delays.take().length > 0) queue.addAll(volumes.list())
        for (const volume of queue.take().flatMap((id) => volumes.get(id) ?? [])) {
          const step = queue.errors.tryKey(volume.id, () => nextStep(volume))
          if (step !== undefined) queue.run(volume.id, (signal) => takeStep(volume, step, signal))
        }
      },
    }
  }
}

const delayKey = ({ id }: Volume, step: CsiStep) => `${id} ${stepKey(step)}`
