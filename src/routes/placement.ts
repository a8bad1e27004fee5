import type { FastifyInstance } from 'fastify'
import { findService, findTask } from '../manager/control/lookup.js'
import { taskName, type Task } from '../model/objects.js'
import { isRunning } from '../model/task-predicates.js'
import { taskStateName } from '../model/task-state.js'
import type { View } from '../store/store.js'
import type { Plain, RouteContext, WithId } from './context.js'
import { sendJson } from './http/response.js'
import { strictBoolean } from './http/query.js'
import { placementOperations as operations } from './schema/placement.js'

/** Skep's own routes that explain and rebalance task placement. They work on any manager. */
export function placementRoutes(app: FastifyInstance, context: RouteContext): void {
  const { env, backend, closing } = context

  app.get<WithId>('/skep/v1/tasks/:id/explain', { schema: operations.explain }, async ({ params }, reply) => {
    const { view } = await backend.swarm.manager()
    const task = findTask(view, params.id)
    const { explainTask } = await import('../manager/scheduler/index.js')
    const explanation = await explainTask(env, view, withCurrentPlacement(view, task), closing)
    return sendJson(reply, {
      taskId: task.id,
      taskName: taskName(task),
      ...(task.serviceId !== undefined && { serviceId: task.serviceId }),
      ...(task.nodeId !== undefined && { nodeId: task.nodeId }),
      state: taskStateName(task.status.state),
      desiredState: taskStateName(task.desiredState),
      message: task.status.message,
      err: task.status.err ?? '',
      ...explanation,
    })
  })
  app.post<Plain>('/skep/v1/rebalance', { schema: operations.rebalance }, async ({ query }, reply) => {
    const isDryRun = strictBoolean(query, 'dryRun')
    const { view, control } = await backend.swarm.manager()
    const { service: ref = '' } = query
    const services = ref === '' ? view.services.list() : [findService(view, ref)]
    const { previewRebalance } = await import('../manager/scheduler/index.js')
    const preview = await previewRebalance(env, view, services, closing)
    if (!isDryRun) {
      // If the user named a service, request a rebalance even if a temporary obstacle keeps its tasks from moving now.
      const soon = ref === '' ? [] : preview.obstacles.filter(({ passes }) => passes)
      const ids = new Set([...preview.moves, ...soon].map(({ serviceId }) => serviceId))
      if (ids.size > 0) await control.requestRebalance({ ids: [...ids] })
    }
    return sendJson(reply, { dryRun: isDryRun, ...preview })
  })
}

/**
 * Returns a copy of a running task with its service's current `Placement`. A placement change does not restart the
 * task, but the new placement decides where it could move.
 */
function withCurrentPlacement(view: View, task: Task): Task {
  const template = view.services.get(task.serviceId ?? '')?.spec.TaskTemplate
  if (template === undefined || !isRunning(task)) return task
  return { ...task, spec: { ...task.spec, Placement: template.Placement ?? {} } }
}
