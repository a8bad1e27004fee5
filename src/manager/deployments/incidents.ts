import { createdClusterMs, type Task } from '../../model/objects.js'
import type { Attempt } from '../../model/stacks/deployment.js'
import { describeTaskEnd } from '../../model/tasks/task-end.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { View } from '../../store/schema.js'
import { isSameExceptPlacement } from '../policy/same-spec.js'
import { statusTimeMs } from '../orchestrator/spec.js'
import type { Attempted } from '../policy/deployments.js'
import { isCrowdedOut } from './verdict.js'

/** Something that went wrong during a deployment, even if the deployment has worked. */
export interface Incident {
  readonly kind: 'stopped-first' | 'died'
  readonly serviceName: string
  readonly text: string
}

/** Lists the downtime that a deployment has caused, and the tasks that died during it. Equal incidents appear once. */
export function listIncidents(view: View, { stack, attempt }: Attempted): Incident[] {
  const incidents = new Map<string, Incident>()
  function add(kind: Incident['kind'], task: Task, text: string): void {
    const serviceName = task.serviceAnnotations.name
    incidents.set(`${serviceName} ${text}`, { kind, serviceName, text })
  }

  const stackTasks = view.services.by('stack', stack).flatMap(({ id }) => view.tasks.by('service', id))
  const newTasks = stackTasks.filter((task) => isDuring(attempt, createdClusterMs(task)))
  for (const task of newTasks) {
    const obstacle = task.rollout?.overlap?.obstacle
    if (obstacle) add('stopped-first', task, `the old task stopped first, because ${obstacle}`)
  }

  const deadTasks = stackTasks.filter(
    (task) => diedDuring(attempt, task) && !isExpectedDeath(view, attempt, task),
  )
  // A new task can also exhaust its node's memory, so that the kernel kills a task of another stack.
  for (const nodeId of new Set(newTasks.map((task) => task.nodeId))) {
    if (nodeId === undefined) continue
    for (const task of view.tasks.by('node', nodeId)) {
      if (diedDuring(attempt, task) && isCrowdedOut(task, attempt.startedAtMs)) deadTasks.push(task)
    }
  }
  for (const task of deadTasks) {
    add(
      'died',
      task,
      `a task died during this deployment: it ${describeTaskEnd(task, view.nodes.get(task.nodeId))}`,
    )
  }
  return [...incidents.values()]
}

function isDuring({ startedAtMs, durationMs = Infinity }: Attempt, atMs: number): boolean {
  return atMs >= startedAtMs && atMs <= startedAtMs + durationMs
}

function diedDuring(attempt: Attempt, task: Task): boolean {
  return task.status.state === TaskState.Failed && isDuring(attempt, statusTimeMs(task))
}

/** Whether a task's failure need not be reported, because the user already knows about it. */
function isExpectedDeath(view: View, attempt: Attempt, task: Task): boolean {
  // The cause of a failed deployment already explains why its new tasks died.
  if (attempt.state === 'failed') return createdClusterMs(task) >= attempt.startedAtMs
  if (task.status.failure === 'memory') return false
  // The task has the old release, which the user may be replacing because it crashes.
  return !isSameExceptPlacement(task.spec, view.services.get(task.serviceId)?.spec.TaskTemplate ?? {})
}
