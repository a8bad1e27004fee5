// Limits how many tasks a deployer (a user who is limited to its stacks) can ask for in one stack and its copies.

import type { ServiceSpec } from '../../model/spec/index.js'
import type { View } from '../../store/store.js'
import { findOriginal, listGranted, howToGrant, refuse, type Violation, type StackScope } from './rule.js'

/** The default limit. An administrator can change it with a grant such as `tasks=500`. */
const defaultTasks = 100

/** Returns the most tasks that these specs ask for together. */
function countRequestedTasks(view: View, specs: readonly ServiceSpec[]): number {
  let total = 0
  for (const { Mode } of specs) {
    const job = Mode?.ReplicatedJob
    if (job !== undefined) total += Math.max(job.MaxConcurrent ?? 1, job.TotalCompletions ?? 1)
    // A global service has a task on each node.
    else total += Mode?.Replicated?.Replicas ?? view.nodes.size
  }
  return total
}

/**
 * Returns a violation if the new specs give a stack too many tasks. A stack that is above its limit, because of an
 * administrator or a lower grant, may still make changes that add no tasks.
 * @param scope its view may have either the old or the new specs.
 */
export function tooManyTasks(
  scope: StackScope,
  before: readonly ServiceSpec[],
  after: readonly ServiceSpec[],
): Violation | undefined {
  const { view, stack } = scope
  if (countRequestedTasks(view, after) <= countRequestedTasks(view, before)) return undefined
  const replaced = new Set([...before, ...after].map(({ Name }) => Name))
  const specs = view.services.by('stack', stack).map(({ spec }) => spec)
  const others = specs.filter(({ Name }) => !replaced.has(Name))
  return judgeTasks(scope, countRequestedTasks(view, [...others, ...after]))
}

/**
 * Returns a violation if a stack cannot have this many tasks. A stack shares its limit with its copies. Each of them
 * counts as at least one task, because its data or its variables take space even without services.
 */
export function judgeTasks(scope: StackScope, tasks: number): Violation | undefined {
  const { view, stack } = scope
  const original = findOriginal(scope) ?? stack
  const copies = view.stackCopies
    .by('original', original)
    .filter(({ isDrill, state }) => !isDrill && state !== 'removing')
    .filter(({ id, state }) => state !== 'removed' || view.variables.countBy('stack', id) > 0)
    .map(({ id }) => id)
  let total = tasks
  for (const other of [original, ...copies].filter((name) => name !== stack)) {
    const specs = view.services.by('stack', other).map(({ spec }) => spec)
    total += Math.max(1, countRequestedTasks(view, specs))
  }
  const owner = { ...scope, stack: original, original: undefined }
  const limit = Number(listGranted(owner, 'tasks')[0] ?? defaultTasks)
  if (total <= limit) return undefined
  const subject =
    copies.length === 0 ? 'the stack' : `stack ${original} with its copies (${copies.toSorted().join(', ')})`
  return refuse(
    `${subject} would have ${total} tasks, but may have ${limit}`,
    howToGrant(owner, 'tasks', total),
  )
}
