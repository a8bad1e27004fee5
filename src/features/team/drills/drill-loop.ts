import { createHash } from 'node:crypto'
import { sleep } from '../../../env/env.js'
import { wholeCluster, type LoopFactory } from '../../../manager/loop/loop.js'
import { getRepository, maxClockStepMs } from '../../../model/backups/backups.js'
import { findNextDrillMs, getDrillCheck } from './labels.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { errorText } from '../../../model/errors.js'
import type { Drill } from '../../../model/objects.js'
import type { Patch } from '../../../store/action.js'
import type { Tx, View } from '../../../store/store.js'
import type { CopyContext } from '../copies/deployed.js'
import { copyNamePattern, removeStackCopy } from '../copies/writes.js'
import { attemptDrill, DrillError, type DrillRun } from './attempt.js'
import { ensureDrill, listCheckedStacks, listChecks, requestDrill } from './requests.js'

/** The wall clock can step, so the loop does not rely on one long timer. */
const recheckMs = 10_000
/** A node that is down keeps the copy's volumes. They are then deleted later, and other drills go on. */
const removal = { pollMs: 200, maxWaitMs: 120_000 }

/**
 * The leader's control loop that starts the drills that are due, and records their results. Only one runs at a time,
 * because each needs the disk space and memory of a whole stack.
 */
export function createDrillLoop(manager: CopyContext): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { view } = store
    const [queue, records, runs] = [newQueue(), newQueue(), newQueue()]
    /** The stack whose drill this leader has started last. */
    let current = ''

    function removeCopies(tx: Tx, stack: string): void {
      for (const { id, isDrill, state } of tx.stackCopies.by('original', stack))
        if (isDrill && state !== 'removing') removeStackCopy(manager.parts, tx, id)
    }

    async function awaitRemoval({ stack, copyName, signal }: DrillRun): Promise<void> {
      const untilMs = env.monotonicMs() + removal.maxWaitMs
      while (isDrillCopy(view, copyName, stack) && env.monotonicMs() < untilMs)
        await sleep(env, removal.pollMs, signal)
    }

    async function runDrill(stack: string, signal: AbortSignal): Promise<void> {
      const copyName = chooseCopyName(view, stack)
      const write = (patch: (tx: Tx) => Patch<Drill>) =>
        store.update((tx) => {
          signal.throwIfAborted()
          tx.update('drills', stack, patch(tx))
        })
      const report: DrillRun['report'] = (step) => write(() => ({ run: { step, copyName } }))
      const run = { stack, copyName, signal, report }
      await write(() => ({ isRequested: undefined, run: { step: 'restoring', copyName } }))
      // An interrupted drill may have left its copy.
      await awaitRemoval(run)
      let result: Patch<Drill>
      try {
        const success = await attemptDrill(manager, run)
        result = { lastSuccess: { ...success, atMs: env.nowMs() }, failure: undefined }
      } catch (error) {
        signal.throwIfAborted()
        env.log.warn({ stack, err: error }, 'drill failed')
        const lastLines = error instanceof DrillError ? error.lastLines : []
        result = { failure: { atMs: env.nowMs(), error: errorText(error), lastLines } }
      }
      await write((tx) => {
        removeCopies(tx, stack)
        return { ...result, run: { step: 'removing', copyName } }
      })
      await awaitRemoval(run)
      await write(() => ({ run: undefined }))
    }

    function update(tx: Tx, stack: string): void {
      const checks = listChecks(tx, stack)
      if (!runs.isRunning(stack)) removeCopies(tx, stack)
      if (checks.length === 0) {
        if (tx.drills.get(stack) !== undefined) tx.remove('drills', stack)
        return
      }
      const { run, scheduledAfterMs, isRequested } = ensureDrill(tx, stack)
      if (run !== undefined && !runs.isRunning(stack)) {
        // An earlier leader has begun this drill. Unless it has a result, it starts again.
        tx.update('drills', stack, { run: undefined, ...(run.step !== 'removing' && { isRequested: true }) })
      } else if (scheduledAfterMs > tx.nowMs + maxClockStepMs) {
        tx.update('drills', stack, { scheduledAfterMs: tx.nowMs })
      } else if (!isRequested && run === undefined && findNextDrillMs(checks, scheduledAfterMs) <= tx.nowMs) {
        // A restored swarm needs its room for the real restores.
        if (getCluster(tx)?.awaitsTakeOver !== true) requestDrill(tx, stack)
      }
    }

    return {
      name: 'drills',
      onChange({ table, before, after }) {
        const isRelevant =
          (table === 'drills' && after?.isRequested === true) ||
          (table === 'stackCopies' && before === undefined) ||
          (table === 'services' && (before && getDrillCheck(before)) !== (after && getDrillCheck(after)))
        if (isRelevant) queue.add(wholeCluster)
      },
      async tick(work) {
        for (const workQueue of [queue, records, runs]) workQueue.take()
        const stacks = new Set([
          ...view.drills.list().map(({ id }) => id),
          ...listCheckedStacks(view),
          ...view.stackCopies.list().flatMap(({ isDrill, original }) => (isDrill ? original : [])),
        ])
        if (stacks.size === 0) return
        queue.addAfter(wholeCluster, recheckMs)
        if (listChecks(view, current).length === 0) runs.forget(current)
        await work.updateInChunks(records, stacks.size, update, stacks)
        await work.end()
        const [next] = view.drills
          .list()
          .filter(({ id, isRequested }) => isRequested && !awaitsFirstBackup(view, id))
          .toSorted((a, b) => a.scheduledAfterMs - b.scheduledAfterMs)
        if (next === undefined || runs.isRunning(current) || !work.canContinue) return
        current = next.id
        runs.run(next.id, (signal) => runDrill(next.id, signal).finally(() => queue.add(wholeCluster)))
      },
    }
  }
}

function isDrillCopy(view: View, name: string, original: string): boolean {
  const copy = view.stackCopies.get(name)
  return copy?.isDrill === true && copy.original === original
}

/** Returns `shop-drill`, unless that is taken, too long, or no valid name of a copy. */
function chooseCopyName(view: View, stack: string): string {
  const name = `${stack}-drill`
  const isTaken = view.stackCopies.get(name) !== undefined || view.services.countBy('stack', name) > 0
  const fits = view.services.by('stack', stack).every(({ spec }) => `${spec.Name}-drill`.length <= 63)
  if (copyNamePattern.test(name) && fits && (!isTaken || isDrillCopy(view, name, stack))) return name
  return `drill-${createHash('sha256').update(stack).digest('hex').slice(0, 6)}`
}

/** Whether a drill would come too early, as when it has the schedule of a new stack's backups. */
function awaitsFirstBackup(view: View, stack: string): boolean {
  return view.backups
    .unsorted()
    .some(
      ({ repository, last, run, isRequested }) =>
        repository === getRepository('', stack) && last === undefined && (run !== undefined || isRequested),
    )
}
