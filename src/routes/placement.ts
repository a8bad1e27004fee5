import type { FastifyInstance } from 'fastify'
import { findNode, findService, findTask } from '../manager/control/lookup.js'
import { taskName } from '../model/objects.js'
import { taskStateName } from '../model/tasks/task-state.js'
import type { RouteContext } from './context.js'
import { sendJson } from './http/response.js'
import { drainPlanOperation, placementOperations as operations } from './schema/placement.js'
import { serve, serveWithPlan } from './serve.js'

/** Skep's own routes that explain and rebalance task placement. They work on any manager. */
export function registerPlacementRoutes(app: FastifyInstance, context: RouteContext): void {
  const { env, closing } = context

  serve(app, operations.explain, async ({ access, params }, reply) => {
    const { view, wholeView, clock } = await access.manager()
    const task = findTask(view, params.id)
    const { explainTask } = await import('../manager/scheduler/index.js')
    const { visibility } = access
    const explanation = await explainTask(env, { view: wholeView, clock }, task, closing, {
      visibility,
    })
    return sendJson(reply, {
      taskId: task.id,
      taskName: taskName(task),
      serviceId: task.serviceId,
      nodeId: task.nodeId,
      state: taskStateName(task.status.state),
      desiredState: taskStateName(task.desiredState),
      message: task.status.message,
      error: task.status.err ?? '',
      ...explanation,
    })
  })
  serve(app, drainPlanOperation, async ({ access, params, query }, reply) => {
    const getCallee = query.askNodes ? (id: string) => context.backend.swarm.getCallee(id) : undefined
    const { view, clock, parts } = await access.manager()
    const { DrainPlanner } = await import('../manager/drain-plan.js')
    const planner = new DrainPlanner(
      env,
      { view, clock, parts },
      findNode(view, params.id),
      closing,
      getCallee,
    )
    return sendJson(reply, await planner.plan(query.moveData))
  })
  serveWithPlan(
    app,
    operations.rebalance,
    operations.planRebalance,
    async ({ access, definition, query }, reply) => {
      const { view, clock, control } = await access.manager()
      const { service: ref = '' } = query
      const services = ref === '' ? view.services.list() : [findService(view, ref)]
      const { previewRebalance } = await import('../manager/scheduler/index.js')
      const preview = await previewRebalance(env, { view, clock }, services, closing)
      if (!definition.isReadOnly) {
        // If the user named a service, request a rebalance even if a temporary obstacle keeps its tasks from moving now.
        const blocked = ref === '' ? [] : preview.obstacles.filter(({ temporary }) => temporary)
        const ids = new Set([...preview.moves, ...blocked].map(({ serviceId }) => serviceId))
        if (ids.size > 0) await control.requestRebalance({ ids: [...ids] })
      }
      return sendJson(reply, preview)
    },
  )
}
