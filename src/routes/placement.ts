import type { FastifyInstance } from 'fastify'
import { findNode, findService, findTask } from '../manager/control/lookup.js'
import { nodeArgument } from '../manager/policy/node-argument.js'
import { wrongState } from '../model/errors.js'
import { explainStrandedTasks } from '../model/nodes/drain.js'
import { taskName, type Node } from '../model/objects.js'
import { taskStateName } from '../model/tasks/task-state.js'
import type { CalleeOf } from '../wire/rpc/index.js'
import type { CallerManager } from './access/request-access.js'
import type { RouteContext } from './context.js'
import { sendJson } from './http/response.js'
import { drainOperation, drainPlanOperation, placementOperations as operations } from './schema/placement.js'
import { serve, serveWithPlan } from './serve.js'

/** Skep's own routes that explain and rebalance task placement. They work on any manager. */
export function registerPlacementRoutes(app: FastifyInstance, context: RouteContext): void {
  const { env, closing } = context

  async function createPlanner(manager: CallerManager, node: Node, getCallee?: CalleeOf) {
    const { DrainPlanner } = await import('../manager/drain-plan.js')
    return new DrainPlanner(env, manager, node, closing, getCallee)
  }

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
    const manager = await access.manager()
    const getCallee = query.askNodes ? (id: string) => context.backend.swarm.getCallee(id) : undefined
    const planner = await createPlanner(manager, findNode(manager.view, params.id), getCallee)
    return sendJson(reply, await planner.plan(query.moveData))
  })
  serve(app, drainOperation, async ({ access, params, query: { moveData } }, reply) => {
    const manager = await access.manager()
    const node = findNode(manager.view, params.id)
    if (node.spec.Availability !== 'drain') {
      const { tasks } = await (await createPlanner(manager, node)).plan(moveData)
      const refusal = explainStrandedTasks(nodeArgument(manager.view, node), tasks)
      if (refusal !== undefined) throw wrongState(refusal)
    }
    const { id } = await manager.control.drainNode({
      id: node.id,
      movesData: moveData,
      author: access.caller.name,
    })
    return sendJson(reply, { operationId: id })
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
