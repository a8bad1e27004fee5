import type { FastifyInstance } from 'fastify'
import type { OperationReport } from '../manager/operations/kind.js'
import { formatTime } from '../model/text/time.js'
import type { CallerManager } from './access/request-access.js'
import type { RouteContext } from './context.js'
import { sendJson } from './http/response.js'
import { awaitOutcome } from './progress/wait.js'
import { longOperations, type OperationResponse } from './schema/long-operations.js'
import { serve } from './serve.js'

/** The routes behind `skep operation`. */
export function registerOperationRoutes(app: FastifyInstance, context: RouteContext): void {
  // Only managers load this code.
  async function list({ parts, view, wholeView }: CallerManager): Promise<readonly OperationReport[]> {
    const { listOperationKinds } = await import('../manager/operation-kinds.js')
    const { listOperations } = await import('../manager/operations/operations.js')
    const kinds = listOperationKinds(parts).filter((kind) => view === wholeView || !('isForAdmins' in kind))
    return listOperations(kinds, view, context.env.nowMs())
  }

  async function find(manager: CallerManager, id: string): Promise<OperationReport> {
    const { findOperation } = await import('../manager/operations/operations.js')
    return findOperation(await list(manager), id)
  }

  serve(app, longOperations.list, async ({ access }, reply) => {
    const operations = await list(await access.manager())
    const sorted = operations.toSorted((a, b) => b.updatedAtMs - a.updatedAtMs)
    return sendJson(reply, { operations: sorted.map(toResponse) })
  })

  serve(app, longOperations.inspect, async (request, reply) => {
    const { params, query } = request
    const { operation } = await awaitOutcome(context, request, async (manager) => {
      const operation = await find(manager, params.id)
      const { state, step } = operation.status
      return { operation, isPending: state === 'running' && (query.whileStep || step) === step }
    })
    return sendJson(reply, toResponse(operation))
  })

  serve(app, longOperations.cancel, async ({ access, params: { id } }, reply) => {
    await (await access.manager()).control.cancelOperation({ id })
    return sendJson(reply, toResponse(await find(await access.manager(), id)))
  })
}

function toResponse(operation: OperationReport): OperationResponse {
  const { id, kind, subject, author, status, progress, warnings = [], childIds = [], updatedAtMs } = operation
  return {
    id,
    kind,
    subject,
    ...(author !== undefined && { author }),
    ...status,
    warnings,
    doneBytes: progress?.doneBytes ?? 0,
    totalBytes: progress?.totalBytes ?? 0,
    childIds,
    updatedAt: formatTime(updatedAtMs),
  }
}
