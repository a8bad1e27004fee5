// Docker's CLI reports that a service has converged once it has seen its tasks run for the monitor period, by its own
// clock. It ignores the state of the update, so only the list of tasks can keep it from reporting success too early.
import { sleep, type Env } from '../env/env.js'
import { statusTimeMs } from '../manager/orchestrator/spec.js'
import { awaitsFirstTask } from '../manager/orchestrator/status/stage.js'
import type { Task } from '../model/objects.js'
import { isUpdating } from '../model/services/update-state.js'
import { isUndecided, runsAsDesired, servesAsDesired } from '../model/tasks/task-predicates.js'
import { TaskState } from '../model/tasks/task-state.js'
import type { View } from '../store/store.js'

/** A request that comes this long before the end of the monitor period may be the CLI's last. It asks every 200 ms. */
const lastRequestMs = 750
/** How long after the monitor period a node's report may take before the CLI is told. */
const reportGraceMs = 1500
const pollMs = 25

/**
 * Returns the tasks as a CLI that waits for their service must see them. Those that may yet fail their update are
 * STARTING. Other lists show them as RUNNING, because they receive requests.
 *
 * The answer waits for reports that are about to arrive, because a working update must not show STARTING again.
 * @param select reads the tasks from the view.
 */
export async function listForConvergence(
  env: Env,
  view: View,
  clock: { nowMs(): number },
  select: () => readonly Task[],
): Promise<readonly Task[]> {
  const isAwaited = (task: Task | undefined) => {
    const lateMs = task && getReportDelayMs(view, task, clock.nowMs())
    return lateMs !== undefined && lateMs < reportGraceMs
  }
  const untilMs = env.monotonicMs() + lastRequestMs + reportGraceMs
  const awaited = select().filter(isAwaited)
  while (awaited.some(({ id }) => isAwaited(view.tasks.get(id))) && env.monotonicMs() < untilMs)
    await sleep(env, pollMs)

  const tasks = select()
  const nowMs = clock.nowMs()
  const undecided = new Set<string | undefined>()
  for (const serviceId of new Set(tasks.map((task) => task.serviceId))) {
    const service = view.services.get(serviceId)
    if (service !== undefined && awaitsFirstTask(view, service, nowMs)) undecided.add(serviceId)
  }
  return tasks.map((task) => {
    const isOverdue = (getReportDelayMs(view, task, nowMs) ?? 0) >= reportGraceMs
    if (!runsAsDesired(task) || !(isOverdue || undecided.has(task.serviceId))) return task
    return { ...task, status: { ...task.status, state: TaskState.Starting } }
  })
}

/**
 * Returns how long ago the node should have reported that an update's task has passed its monitor period. That is
 * negative during `lastRequestMs`, and undefined if no report is due.
 */
function getReportDelayMs(view: View, task: Task, nowMs: number): number | undefined {
  const service = view.services.get(task.serviceId)
  if (service === undefined || !isUpdating(service) || !isUndecided(task)) return undefined
  // A node counts the period only for a task without an error.
  if (!servesAsDesired(task) || task.status.isHealthy || task.status.err !== undefined) return undefined
  const lateMs = nowMs - statusTimeMs(task) - (task.origin?.monitorMs ?? 0)
  return lateMs < -lastRequestMs ? undefined : lateMs
}
