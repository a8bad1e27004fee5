import type { FastifyInstance } from 'fastify'
import type { EngineResponse } from '../../client/transport.js'
import { wrongState } from '../../model/errors.js'
import { taskName } from '../../model/objects.js'
import { isDesired } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { argv, inline } from '../../model/text/shell.js'
import { listTaskMounts, replicaName, volumeKey } from '../../model/volumes/local-volumes.js'
import { EngineApi } from '../../worker/engine/api.js'
import type { Backend, NodeTask } from '../backend.js'
import type { RouteContext } from '../context.js'
import { forwardToEngine } from '../engine.js'
import { relay } from '../http/engine.js'
import { parseQuery } from '../http/query.js'
import { relayedRoutes } from '../schema/engine/routes.js'
import { splitRoute } from '../schema/route-name.js'
import { intercept } from '../serve.js'

const actions = ['start', 'restart', 'stop', 'kill', 'rename', 'removeContainer'] as const
type Action = (typeof actions)[number]

/**
 * Handles the requests that start, stop, rename or remove a container. The agent must know of those for a task, and the
 * managers of those that change a container's addresses or names in swarm networks.
 */
export function lifeCycleRoutes(app: FastifyInstance, { backend, remote, names }: RouteContext): void {
  const { engine, swarm } = backend
  for (const action of actions) {
    const definition = relayedRoutes[action]
    const [method] = splitRoute(definition.route)
    const starts = action === 'start' || action === 'restart'
    intercept(app, definition, async (request, reply) => {
      const { access, params, url: path, apiVersion } = request
      const call = action === 'kill' ? remote.find(access, method, path) : undefined
      if (call !== undefined) return remote.forward(call, reply)
      if (action === 'rename') names.mustBeFree(access, parseQuery(path.split('?')[1] ?? '')['name'] ?? '')

      const send = () => engine.call({ method, path, apiVersion })
      const local = starts || action === 'stop' ? await findLocalTask(backend, params.id) : undefined
      if (local !== undefined && starts) refuseEndedTask(local, [...(swarm.tasks ?? [])], params.id)
      if (local === undefined && starts) await names.mustNotBeLeftover(params.id)
      if (local?.canStayStopped === true) return relay(reply, await operateTask(local, action, send))
      const response = await swarm.attachments?.[starts ? 'start' : 'update'](params.id, send)
      return response === undefined ? forwardToEngine(engine, request, reply) : relay(reply, response)
    })
  }
}

/** @param reference a container's name, or a prefix of its ID. */
async function findLocalTask({ engine, swarm }: Backend, reference: string): Promise<NodeTask | undefined> {
  const tasks = [...(swarm.tasks ?? [])]
  const named = tasks.find(({ task }) => taskName(task) === reference.replace(/^\//, ''))
  if (named !== undefined) return named
  const matching = tasks.filter(({ status }) => status.container?.containerId.startsWith(reference))
  if (matching.length === 0) return undefined
  // Another container's name, such as `db`, can look like a prefix of the ID.
  const container = await new EngineApi(engine).findContainer(reference)
  return matching.find(({ status }) => status.container?.containerId === container?.Id)
}

/** Stops or starts a task's container, and keeps the task. If a start fails, the task ends, and is replaced. */
async function operateTask(
  local: NodeTask,
  action: Action,
  send: () => Promise<EngineResponse>,
): Promise<EngineResponse> {
  try {
    return await (action === 'start' ? send() : local.keepStopped(send))
  } finally {
    if (action !== 'stop') local.endStop()
  }
}

/**
 * Refuses to start the container of an ended task while its successor has the same data. The agent would stop that
 * container again, but a database needs only a moment to damage its files. Also refuses if the task gets no successor
 * on this node, because the caller would believe that the service is back.
 * @param tasks all tasks of this node.
 * @throws {SwarmError} FailedPrecondition.
 */
function refuseEndedTask(
  { task: ended, status }: NodeTask,
  tasks: readonly NodeTask[],
  reference: string,
): void {
  if (status.state <= TaskState.Running) return
  const ofReplica = tasks.filter(({ task }) => replicaName(task) === replicaName(ended))
  const written = listTaskMounts(ended).flatMap((mount) => (mount.isReadOnly ? [] : volumeKey(mount)))
  const successor = ofReplica.find(
    ({ task, status: { state } }) =>
      (state === TaskState.Starting || state === TaskState.Running) &&
      listTaskMounts(task).some(
        (mount) =>
          written.includes(volumeKey(mount)) &&
          task.data?.expected?.some(({ index }) => index === mount.index),
      ),
  )?.task
  const condition = ended.spec.RestartPolicy?.Condition
  const staysDown =
    condition === 'none' ||
    (condition === 'on-failure' && status.state === TaskState.Complete) ||
    (status.state === TaskState.Shutdown && !ofReplica.some(({ task }) => isDesired(task)))
  if (successor === undefined && !staysDown) return
  const reason = successor
    ? `was replaced by ${taskName(successor)}, and both would write to the same data`
    : 'belongs to a task that has ended, so Skep would stop it again'
  throw wrongState(
    `container ${reference} ${reason}: to restart the service, run ${inline(argv('skep restart', ended.serviceAnnotations.name))}`,
  )
}
