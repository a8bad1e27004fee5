import { createdClusterMs, type Task } from '../../model/objects.js'
import { howItEnded } from '../../model/tasks/task-end.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { View } from '../../store/schema.js'
import { sameButPlacement } from '../policy/same-spec.js'
import { statusTimeMs } from '../orchestrator/spec.js'
import type { Attempted } from '../policy/deployments.js'
import { isCrowdedOut } from './verdict.js'

/** Lists what a deployment has cost besides its verdict: downtime, and tasks that died. */
export function listIncidents(view: View, { stack, attempt }: Attempted) {
  const { state, startedAtMs, durationMs = Infinity } = attempt
  const isDuring = (atMs: number) => atMs >= startedAtMs && atMs <= startedAtMs + durationMs
  const own = view.services.by('stack', stack).flatMap(({ id }) => view.tasks.by('service', id))
  const created = own.filter((task) => isDuring(createdClusterMs(task)))
  const hasDied = (task: Task) => task.status.state === TaskState.Failed && isDuring(statusTimeMs(task))
  // The cause explains the new tasks of a failed deployment, and a release is often replaced because it crashes.
  const isExpected = (task: Task) =>
    state === 'failed'
      ? createdClusterMs(task) >= startedAtMs
      : task.status.failure !== 'memory' &&
        !sameButPlacement(task.spec, view.services.get(task.serviceId)?.spec.TaskTemplate ?? {})
  const neighbours = [...new Set(created.flatMap(({ nodeId }) => nodeId ?? []))]
    .flatMap((nodeId) => view.tasks.by('node', nodeId))
    .filter((task) => hasDied(task) && isCrowdedOut(task, startedAtMs))
  const all = [
    ...created.flatMap((task) => {
      const obstacle = task.rollout?.overlap?.obstacle
      return obstacle
        ? incident('stopped-first', task, `the old task stopped first, because ${obstacle}`)
        : []
    }),
    ...[...own.filter((task) => hasDied(task) && !isExpected(task)), ...neighbours].map((task) =>
      incident(
        'died',
        task,
        `a task died during this deployment: it ${howItEnded(task, view.nodes.get(task.nodeId))}`,
      ),
    ),
  ]
  return [...new Map(all.map((incident) => [`${incident.serviceName} ${incident.text}`, incident])).values()]
}

function incident(kind: 'stopped-first' | 'died', { serviceAnnotations }: Task, text: string) {
  return { kind, serviceName: serviceAnnotations.name, text }
}
