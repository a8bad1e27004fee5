// Decides which names an error or status message may contain. Users who are limited to some stacks (viewers and
// deployers) must not learn the names in other stacks. Messages are never redacted afterwards, so code that builds a
// message from the whole store must check the visibility before it names an object.
import { taskName, type Task } from '../objects.js'
import { stackLabel } from '../stacks/stack.js'

/** The stacks that all readers of a message may see. */
export interface Visibility {
  /** @param stack undefined stands for the objects that belong to no stack. */
  readonly includes: (stack: string | undefined) => boolean
}

/** Stands for a name or a value that the reader may not see. */
export const hidden = '(hidden)'

/** The visibility for administrators, who see everything. */
export const fullVisibility: Visibility = { includes: () => true }

/**
 * Returns the visibility for a message that is stored with an object of the stack `own`. It always hides other stacks,
 * because the stack may get users later. For an object without a stack it hides nothing, because only users who see
 * everything can read that object.
 */
export function getStackVisibility(own: string | undefined): Visibility {
  return { includes: (stack) => own === undefined || stack === own }
}

const stackOfTask = ({ serviceAnnotations }: Task) => serviceAnnotations.labels[stackLabel]

/** Returns the visibility for a task's status. */
export const getTaskVisibility = (task: Task): Visibility => getStackVisibility(stackOfTask(task))

export const seesTask = (visibility: Visibility, task: Task): boolean =>
  visibility.includes(stackOfTask(task))

export const foreignService = 'a service outside the stack'
export const foreignTask = 'a task outside the stack'

export function taskNameFor(visibility: Visibility, task: Task): string {
  return seesTask(visibility, task) ? taskName(task) : foreignTask
}
