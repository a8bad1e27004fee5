// Viewers and deployers must not learn the names in other stacks. Nothing edits a text for them later, so code that
// finds an object in the whole store asks the audience before it names that object.
import { taskName, type Task } from '../objects.js'
import { stackLabel } from '../stacks/stack.js'

/** Whether all readers of a text may see a stack. Undefined stands for the objects that belong to no stack. */
export type Audience = (stack: string | undefined) => boolean

/** Stands for a name or a value that the reader may not see. */
export const hidden = '(hidden)'

export const administrators: Audience = () => true

/**
 * The audience of a text that is stored with an object of this stack. The stack may get users later. Without a stack,
 * only those who see everything see the object.
 */
export function readersOfStack(own: string | undefined): Audience {
  return (stack) => own === undefined || stack === own
}

const stackOfTask = ({ serviceAnnotations }: Task) => serviceAnnotations.labels[stackLabel]

/** The audience of a task's status. */
export const readersOfTask = (task: Task): Audience => readersOfStack(stackOfTask(task))

export const seesTask = (audience: Audience, task: Task): boolean => audience(stackOfTask(task))

export const foreignService = 'a service outside the stack'
export const foreignTask = 'a task outside the stack'

export function taskNameFor(audience: Audience, task: Task): string {
  return seesTask(audience, task) ? taskName(task) : foreignTask
}
