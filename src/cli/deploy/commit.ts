import { errorText } from '../../model/errors.js'
import { DaemonError } from '../daemon-client.js'
import { isInterruption, type DeployTimeout } from './timeout.js'
import { hasChanges, type DeployPlan } from './text.js'

export interface StackCalls {
  readonly plan: () => Promise<DeployPlan>
  readonly apply: (basis: string) => Promise<Pick<DeployPlan, 'changes'>>
}

/** A server error that comes so often, while the swarm answers other requests, is a refusal. */
const attempts = 3

/**
 * Applies a plan. If the answer is lost, a new plan shows whether the swarm has stored the stack.
 * @returns what the deployment did. Undefined if the stack is neither as it was nor as planned.
 * @throws {OutOfTime} if that is still unknown when the time is over. After any other error, nothing has changed.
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
      // An earlier attempt may have arrived late, and then makes this one a conflict.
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
