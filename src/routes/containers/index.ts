import type { FastifyInstance } from 'fastify'
import { wrongState } from '../../model/errors.js'
import { listTaskMounts, replicaName, volumeKey } from '../../model/volumes/local-volumes.js'
import { taskName } from '../../model/objects.js'
import { argv, inline } from '../../model/text/shell.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { EngineApi } from '../../worker/engine/api.js'
import type { CreateBody } from '../../worker/engine/types.js'
import type { Backend } from '../backend.js'
import type { RouteContext } from '../context.js'
import { forwardToEngine, forwardWithBody } from '../engine.js'
import { parseForEngine, readBody, maxValuesWithPorts } from '../http/body.js'
import { relay } from '../http/engine.js'
import { hostPortRewriter } from './host-ports.js'
import { inspectRoutes } from './inspect.js'
import { networkRewriter } from './networks.js'
import { createContainer, needsEmulation } from './old-engines.js'
import { rewrite, type ContainerRewriter } from './rewriter.js'
import { secretVariableRewriter } from './secret-variables.js'
import { socketMountRewriter } from './socket-mounts.js'
import { splitRoute } from '../schema/route-name.js'
import { intercept } from '../serve.js'
import { relayedRoutes } from '../schema/engine/routes.js'

/** Registers the container routes whose requests or responses Skep modifies. */
export function containerRoutes(app: FastifyInstance, context: RouteContext): void {
  // Order matters: the host port rewriter needs the addresses that the network rewriter adds.
  const rewriters = [
    networkRewriter(context),
    hostPortRewriter(context),
    socketMountRewriter(context),
    secretVariableRewriter(context),
  ]
  createRoute(app, context, rewriters)
  inspectRoutes(app, context, rewriters)
  lifeCycleRoutes(app, context)
}

/** Handles `docker create`: passes the request body through each `ContainerRewriter`, then sends it to the engine. */
function createRoute(
  app: FastifyInstance,
  { env, backend: { engine, swarm } }: RouteContext,
  rewriters: readonly ContainerRewriter[],
): void {
  intercept(app, relayedRoutes.createContainer, async (request, reply) => {
    const bytes = await readBody(env, request.raw, request.routeOptions.bodyLimit, maxValuesWithPorts)
    const asked = parseForEngine<CreateBody>(bytes)
    const body = await rewrite(rewriters, asked, (rewriter, value) => rewriter.create?.(value) ?? value)
    const create = (final: CreateBody) => createContainer(engine, request, final)
    const response = await swarm.attachments?.create(body, create)
    if (response !== undefined) return relay(reply, response)
    if (body === asked && !needsEmulation(engine, body)) return forwardWithBody(engine, request, reply, bytes)
    return relay(reply, await create(body))
  })
}

/** The routes to intercept, each with the method of `ContainerAttachments` that wraps the engine call. */
const routes = [
  [relayedRoutes.start, 'start'],
  [relayedRoutes.restart, 'start'],
  [relayedRoutes.stop, 'update'],
  [relayedRoutes.kill, 'update'],
  [relayedRoutes.rename, 'update'],
  [relayedRoutes.removeContainer, 'update'],
] as const

/**
 * Handles requests that change a container's addresses or names in swarm networks. Requests for containers outside
 * these networks go straight to the engine.
 */
function lifeCycleRoutes(app: FastifyInstance, { backend: { engine, swarm }, remote }: RouteContext): void {
  for (const [definition, around] of routes) {
    const [method] = splitRoute(definition.route)
    intercept(app, definition, async (request, reply) => {
      const { params, url: path, apiVersion } = request
      const call = definition === relayedRoutes.kill ? remote.find(request.access, method, path) : undefined
      if (call !== undefined) return remote.forward(call, reply)
      if (around === 'start') await refuseEndedTask({ engine, swarm }, params.id)
      const response = await swarm.attachments?.[around](params.id, () =>
        engine.call({ method, path, apiVersion }),
      )
      return response === undefined ? forwardToEngine(engine, request, reply) : relay(reply, response)
    })
  }
}

/**
 * Refuses to start the container of an ended task while its successor has the same data. The agent would stop that
 * container again, but a database needs only a moment to damage its files. Also refuses if the task
 * gets no successor, because the caller would believe that the service is back.
 * @param reference the container's name, or a prefix of its ID.
 * @throws {SwarmError} FailedPrecondition.
 */
async function refuseEndedTask(
  { engine, swarm }: Pick<Backend, 'engine' | 'swarm'>,
  reference: string,
): Promise<void> {
  const tasks = [...(swarm.tasks ?? [])]
  const ended = tasks.find(
    ({ task, status: { state, container } }) =>
      state > TaskState.Running &&
      (taskName(task) === reference.replace(/^\//, '') || container?.containerId.startsWith(reference)),
  )
  if (ended === undefined) return
  const written = listTaskMounts(ended.task).flatMap((mount) => (mount.isReadOnly ? [] : volumeKey(mount)))
  const successor = tasks.find(
    ({ task, status: { state } }) =>
      (state === TaskState.Starting || state === TaskState.Running) &&
      replicaName(task) === replicaName(ended.task) &&
      listTaskMounts(task).some(
        (mount) =>
          written.includes(volumeKey(mount)) &&
          task.data?.expected?.some(({ index }) => index === mount.index),
      ),
  )?.task
  const condition = ended.task.spec.RestartPolicy?.Condition
  const staysDown =
    condition === 'none' || (condition === 'on-failure' && ended.status.state === TaskState.Complete)
  if (successor === undefined && !staysDown) return
  // Another container's name, such as `db`, can look like a prefix of the ID.
  const named = await new EngineApi(engine).findContainer(reference)
  if (named === undefined || named.Id !== ended.status.container?.containerId) return
  const reason = successor
    ? `was replaced by ${taskName(successor)}, and both would write to the same data`
    : 'belongs to a task that has ended, so Skep would stop it again'
  throw wrongState(
    `container ${reference} ${reason}: to restart the service, run ${inline(argv('skep restart', ended.task.serviceAnnotations.name))}`,
  )
}
