import { errorText } from '../../model/errors.js'
import { DaemonError } from '../../client/daemon-client.js'
import type { DeployPlan } from '../../routes/schema/types.js'
import { isInterruption, type DeployTimeout } from './timeout.js'
import { hasChanges } from './text.js'

export interface StackCalls {
  readonly plan: () => Promise<DeployPlan>
  readonly apply: (basis: string) => Promise<Pick<DeployPlan, 'changes'>>
}

/**
 * How many times to try applying a deployment plan. If the swarm is reachable but every attempt fails with a server
 * error, the error is treated as permanent.
 */
const attempts = 3

/**
 * Applies a deployment plan. If the response is lost, requests a new plan to find out whether the stack was stored.
 * @returns the changes, or undefined if the stack now matches neither its previous state nor the plan.
 * @throws {OutOfTime} if the outcome is still unknown at the timeout. After any other error, nothing has changed.
 */
export async function commit(
  calls: StackCalls,
  plan: DeployPlan,
  timeout: DeployTimeout,
): Promise<DeployPlan['changes'] | undefined> {
  for (let attempt = 1; ; attempt++) {
    try {
      return (await calls.apply(plan.basis)).changes
    } catch (error) {
      // If the first attempt is rejected, nothing has changed. A rejected retry does not prove that, because an earlier
      // attempt may have been applied in the meantime.
      if (attempt === 1 && !isInterruption(error)) throw error
      console.error(`! ${errorText(error)}; checking whether the stack was stored`)
      const now = await timeout.ask(calls.plan).catch(undefinedIfRefused)
      if (now?.basis !== plan.basis) return now === undefined || hasChanges(now) ? undefined : now.changes
      if (attempt === attempts) throw error
    }
  }
}

function undefinedIfRefused(error: unknown): undefined {
  if (error instanceof DaemonError) return undefined
  throw error
}
