import type { FastifyReply } from 'fastify'
import { memoize } from '../../env/memoize.js'
import { byText } from '../../env/order.js'
import type { NodeOf } from '../../manager/orchestrator/node.js'
import { isOlderThan } from '../../model/api-version.js'
import { runsNoTasks } from '../../model/services/releases.js'
import type { Node, Service, Task } from '../../model/objects.js'
import { isGlobal, getServiceMode } from '../../model/services/service-mode.js'
import { awaitsPorts, hasCompleted } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { isSeenRunning } from '../../manager/orchestrator/status/slot-state.js'
import type { View } from '../../store/store.js'
import { encodeService, encodeServiceWithStatus, type ServiceStatus } from '../convert/service.js'
import { sendList } from '../http/response.js'
import { Filters } from '../../model/filters.js'
import { ListResponseCache } from '../http/whole-list.js'
import { parseStrictBoolean } from '../http/query.js'
import type { serviceOperations } from '../schema/services.js'
import type { RequestOf } from '../serve.js'
import { checkStackDeploy, findStackFilter } from '../stack-deploy.js'

const filterKeys = ['id', 'label', 'mode', 'name', 'runtime']
const statusSince = '1.41'
const listCache = new ListResponseCache()

/** `GET /services`. Behaviour: moby daemon/cluster/services.go, GetServices. */
export async function listServices(
  request: RequestOf<typeof serviceOperations.list>,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const { access, query, apiVersion } = request
  const filters = Filters.parse(query, filterKeys)
  const withStatus = !isOlderThan(apiVersion, statusSince) && parseStrictBoolean(query, 'status')
  const { view } = await access.read()
  checkStackDeploy(request, view, filters)
  const stack = findStackFilter(filters)
  const services = stack === undefined ? view.services.list() : view.services.by('stack', stack)
  if (!withStatus && filters.isEmpty)
    return listCache.send(reply, [services], () => selectServices(services, filters), encodeService)
  const selected = selectServices(services, filters)
  if (!withStatus) return sendList(reply, selected, encodeService)
  return sendList(reply, selected, (service) => encodeWithStatus(service, view))
}

/** Caches each service's JSON, keyed by its task list, which stays the same array until one of the tasks changes. */
const encodeOnce = memoize((tasks: readonly Task[], service: Service, view: View, _nodes: readonly Node[]) =>
  encodeServiceWithStatus(service, countTasks(service, tasks, view)),
)

function encodeWithStatus(service: Service, view: View): Buffer {
  return encodeOnce(view.tasks.by('service', service.id), service, view, view.nodes.list())
}

function selectServices(services: readonly Service[], filters: Filters): readonly Service[] {
  const runtimes = filters.has('runtime') ? filters.get('runtime') : ['container']
  const selected = services.filter(
    ({ id, spec }) =>
      filters.allowsPrefix('id', id) &&
      filters.allowsPrefix('name', spec.Name) &&
      filters.allows('mode', getServiceMode(spec)) &&
      runtimes.includes(spec.TaskTemplate?.Runtime ?? 'container') &&
      filters.allowsLabels('label', spec.Labels),
  )
  return filters.has('name') ? selected.sort(byText(({ spec }) => spec.Name)) : selected
}

/**
 * Counts a service's running, desired and completed tasks. Jobs count only their current iteration. Unlike in Docker, a
 * task on a node that is down does not count as running.
 * Behaviour: moby/swarmkit manager/controlapi/service.go, ListServiceStatuses.
 */
function countTasks(service: Service, tasks: readonly Task[], view: View): ServiceStatus {
  const getNode: NodeOf = (id) => view.nodes.get(id)
  const mode = service.spec.Mode ?? {}
  const iteration = service.jobStatus?.iteration
  let running = 0
  let completed = 0
  let desiredGlobal = 0
  for (const task of tasks) {
    const { jobIteration, desiredState } = task
    if (iteration !== undefined && jobIteration !== iteration) continue
    if (isSeenRunning(task, getNode) && !awaitsPorts(task) && !task.status.isStopped) running++
    if (hasCompleted(task)) completed++
    if (desiredState === TaskState.Running) desiredGlobal++
    if (desiredState === TaskState.Complete && !hasCompleted(task)) desiredGlobal++
  }
  let desired = mode.ReplicatedJob?.MaxConcurrent ?? mode.Replicated?.Replicas ?? 0
  if (isGlobal(service.spec)) desired = desiredGlobal
  if (runsNoTasks(service)) desired = 0
  return { RunningTasks: running, DesiredTasks: desired, CompletedTasks: completed }
}
