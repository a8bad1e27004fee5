import type { Env } from '../../env/env.js'
import type { Tx } from '../../store/transaction.js'
import type { Work } from '../../store/work.js'
import { TaskWriter } from './write.js'

/** A transaction accepts no more steps once their total cost reaches this value. */
export const costPerTransaction = 1000

/**
 * One write of an orchestrator's plan. It may run after the state has changed, so it must check that it is still
 * needed.
 */
export interface PlanStep {
  /** The approximate number of tasks that the step reads. */
  readonly cost: number
  readonly run: (tx: Tx, write: TaskWriter) => void
}

export interface OwnedStep<Owner> {
  /** The service or slot that the step belongs to. */
  readonly owner: Owner
  readonly step: PlanStep
}

/**
 * Runs steps in as few transactions as possible. Reads each step from the iterator only after the previous one has run.
 * @param retry called with the owner of each step that was read but not committed.
 */
export async function writeSteps<Owner>(
  env: Env,
  work: Work,
  steps: Iterator<OwnedStep<Owner>>,
  retry: (owner: Owner) => void,
): Promise<void> {
  let next = steps.next()
  const writeBatch = () => {
    const owners = new Set<Owner>()
    let cost = 0
    const write = (tx: Tx) => {
      const writer = new TaskWriter(env, tx)
      for (; next.done !== true && !writer.isFull && cost < costPerTransaction; next = steps.next()) {
        const { owner, step } = next.value
        owners.add(owner)
        cost += step.cost
        step.run(tx, writer)
      }
    }
    work.update(write, () => {
      for (const owner of owners) retry(owner)
    })
    return cost
  }
  await work.inBatches(() => next.done !== true, writeBatch)
  if (next.done !== true) retry(next.value.owner)
}
