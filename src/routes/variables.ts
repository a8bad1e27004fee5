import type { FastifyInstance } from 'fastify'
import { stackNotFound } from '../manager/control/lookup.js'
import { listExpandedVariables } from '../manager/policy/stored-values.js'
import { formatTime } from '../model/text/time.js'
import { sendJson } from './http/response.js'
import { variableOperations } from './schema/variables.js'
import { serve } from './serve.js'

/** The route from which each deployment reads a stack's stored variables. The feature `team` changes them. */
export function registerVariableRoute(app: FastifyInstance): void {
  serve(app, variableOperations.list, async ({ access, params }, reply) => {
    const { view } = await access.manager()
    if (access.restriction?.seesVariables(params.id) === false) throw stackNotFound(params.id)
    const variables = listExpandedVariables(view, params.id).map(
      ({ name, value, template, stack, updatedAtMs }) => ({
        name,
        ...(access.role !== 'view' && { value, template }),
        stackName: stack,
        updatedAt: formatTime(updatedAtMs),
      }),
    )
    return sendJson(reply, { variables })
  })
}
