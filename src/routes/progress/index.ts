import type { FastifyInstance, FastifyReply } from 'fastify'
import { SwarmError } from '../../model/errors.js'
import type { CallerManager } from '../access/request-access.js'
import type { RouteContext } from '../context.js'
import { stackNames, summariseStack } from '../convert/deployment.js'
import { stringifyExact } from '../convert/json.js'
import { heartbeatMs, sendJson } from '../http/response.js'
import { ResponseStream } from '../http/stream.js'
import { writeOnce } from '../repeats.js'
import { lifecycleOperations, serviceActions } from '../schema/lifecycle.js'
import { deploymentOperations, type ProgressReport } from '../schema/progress.js'
import { serve, type RequestOf } from '../serve.js'
import { awaitOutcome, type WaitingRequest } from './wait.js'

const loadReaders = () => import('./read.js')

async function readRouted(context: RouteContext, manager: CallerManager, id: string) {
  const { readDeployment, untilRouted } = await loadReaders()
  const deployment = readDeployment(context.env, manager, id)
  const { status, services = [] } = deployment
  if (status === 'converged') await untilRouted(context, manager, { outcome: status, services })
  return deployment
}

async function readRoutedProgress(context: RouteContext, manager: CallerManager, id: string) {
  const { readDeploymentProgress, untilRouted } = await loadReaders()
  const progress = readDeploymentProgress(context.env, manager, id)
  await untilRouted(context, manager, progress.stack, progress.reached)
  return progress
}

/** Reads a deployment, after its verdict if the request has `wait`. @throws as `awaitOutcome`. */
export function awaitDeployment(context: RouteContext, request: WaitingRequest, id: string) {
  return awaitOutcome(context, request, (manager) => readRouted(context, manager, id))
}

/** The routes that read deployments, stacks and services, and that stop, start and restart the last two. */
export function progressRoutes(app: FastifyInstance, context: RouteContext): void {
  const { env } = context
  type Request = WaitingRequest & { readonly params: { readonly id: string } }
  type Readers = Awaited<ReturnType<typeof loadReaders>>
  const awaitProgress = <T extends ProgressReport>(
    request: Request,
    read: (readers: Readers, manager: CallerManager) => T,
  ) =>
    awaitOutcome(context, request, async (manager) => {
      const readers = await loadReaders()
      const report = read(readers, manager)
      await readers.untilRouted(context, manager, report)
      return readers.withLog(env, manager, report)
    })
  const awaitStack = (request: Request, { anyRelease = false }) =>
    awaitProgress(request, ({ readStack }, manager) => readStack(env, manager, request.params.id, anyRelease))
  const awaitService = (request: Request, { anyRelease = false }) =>
    awaitProgress(request, ({ readService }, manager) =>
      readService(env, manager, request.params.id, anyRelease),
    )
  const awaitRestart = (request: Request) =>
    awaitProgress(request, ({ readRestart }, manager) => readRestart(env, manager, request.params.id))

  serve(app, lifecycleOperations.list, async ({ access }, reply) => {
    const manager = await access.manager()
    return sendJson(reply, { stacks: stackNames(manager.view).map((name) => summariseStack(manager, name)) })
  })
  serve(app, lifecycleOperations.inspect, async (request, reply) =>
    sendJson(reply, await awaitStack(request, request.query)),
  )
  serve(app, lifecycleOperations.inspectService, async (request, reply) =>
    sendJson(reply, await awaitService(request, request.query)),
  )

  for (const { action, stack, service, planStack, planService } of serviceActions) {
    serve(app, stack, async (request, reply) => {
      const args = { name: request.params.id, action, stopSeconds: request.query.stopSeconds }
      await writeOnce(request, ({ control }) => control.operateStack(args))
      return sendJson(reply, await awaitStack(request, { anyRelease: true }))
    })
    serve(app, service, async (request, reply) => {
      const args = { id: request.params.id, action, stopSeconds: request.query.stopSeconds }
      await writeOnce(request, ({ control }) => control.operateService(args))
      const report =
        action === 'restart' ? awaitRestart(request) : awaitService(request, { anyRelease: true })
      return sendJson(reply, await report)
    })
    serve(app, planStack, async ({ access, params: { id: name } }, reply) => {
      const { control } = await access.manager()
      const { effects = [] } = await control.operateStack({ name, action, dryRun: true })
      return sendJson(reply, { effects })
    })
    serve(app, planService, async ({ access, params: { id } }, reply) => {
      const { control } = await access.manager()
      const { effects = [] } = await control.operateService({ id, action, dryRun: true })
      return sendJson(reply, { effects })
    })
  }

  serve(app, deploymentOperations.inspect, async (request, reply) =>
    sendJson(reply, await awaitDeployment(context, request, request.params.id)),
  )

  serve(app, deploymentOperations.watch, (request, reply) =>
    streamDeployment(context, request, reply, readRouted),
  )
  serve(app, deploymentOperations.watchProgress, (request, reply) =>
    streamDeployment(context, request, reply, readRoutedProgress),
  )
}

/** Sends a line whenever the result of `read` changes, until that is no longer running. */
async function streamDeployment(
  context: RouteContext,
  request: RequestOf<(typeof deploymentOperations)['watch' | 'watchProgress']>,
  reply: FastifyReply,
  read: typeof readRouted | typeof readRoutedProgress,
): Promise<FastifyReply> {
  const { env, closing } = context
  const { access, socket, params, query } = request
  let stream: ResponseStream | undefined
  let sent = { line: '', atMs: 0 }
  try {
    await awaitOutcome(context, { access, socket, query: { ...query, wait: true } }, async (manager) => {
      const deployment = await read(context, manager, params.id)
      const line = `${stringifyExact(deployment)}\n`
      stream ??= new ResponseStream(request, reply, 'application/jsonl', closing)
      if (line !== sent.line || env.monotonicMs() - sent.atMs >= heartbeatMs) {
        await stream.write(line)
        sent = { line, atMs: env.monotonicMs() }
      }
      return deployment
    })
  } catch (error) {
    // The last line says `running`, so the client asks again, and then gets this error.
    if (stream === undefined || !(error instanceof SwarmError)) throw error
  } finally {
    stream?.end()
  }
  return reply
}
