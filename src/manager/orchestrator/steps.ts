// Packs the orchestrator's planned changes into transactions of limited size. Many small services share one
// transaction, and a large service is spread over several.
import type { Env } from '../../env/env.js'
import type { WorkQueue } from '../../env/work-queue.js'
import type { Tx } from '../../store/transaction.js'
import type { Work } from '../loop/work.js'
import { TaskWriter } from './write.js'

/** Limits the work in one transaction: no more steps are added once the sum of their `PlanStep.cost` reaches this. */
export const costPerTransaction = 1000

/**
 * One store update that an orchestrator has planned. The state may change before the step runs, so the step must check
 * that it is still needed.
 */
export interface PlanStep {
  /** An estimate of the work in this step: roughly the number of tasks that it reads. */
  readonly cost: number
  readonly run: (tx: Tx, write: TaskWriter) => void
}

export interface OwnedStep {
  /** The key of the service or slot that the step belongs to. */
  readonly owner: string
  readonly step: PlanStep
}

/**
 * Runs the steps in as few transactions as possible. The iterator is advanced only after the previous step has run, so
 * a step can decide which steps follow.
 * @param queue receives the owner of each step that was taken from the iterator but not committed, for a retry.
 */
export async function writeSteps(
  env: Env,
  work: Work,
  steps: Iterator<OwnedStep>,
  queue: WorkQueue,
): Promise<void> {
  const { errors } = queue
  let next = steps.next()
  /** The owner of a step that has thrown. Its remaining steps are skipped, because they depend on that one. */
  let failed: string | undefined
  const writeBatch = () => {
    const owners = new Set<string>()
    let cost = 0
    let hasSuspect = false
    work.update(queue, owners, (tx) => {
      const writer = new TaskWriter(env, tx)
      for (; next.done !== true && !writer.isFull && cost < costPerTransaction; next = steps.next()) {
        const { owner, step } = next.value
        if (errors.isBackingOff(owner)) {
          queue.delete(owner)
          continue
        }
        if (owner === failed) continue

        // An owner that has failed before gets a transaction to itself, so that it cannot fail the steps of other
        // owners.
        hasSuspect ||= errors.isSuspect(owner)
        if (hasSuspect && owners.size > 0 && !owners.has(owner)) return
        owners.add(owner)
        cost += step.cost
        // `failed` stays set if the step throws.
        failed = owner
        step.run(tx, writer)
        failed = undefined
      }
    })
    return cost
  }
  await work.inBatches(() => next.done !== true, writeBatch)
  if (next.done !== true) queue.add(next.value.owner)
}
