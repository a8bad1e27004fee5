import type { FastifyInstance } from 'fastify'
import { byText } from '../env/order.js'
import { findNode, findService, findTask } from '../manager/control/lookup.js'
import { taskName, type Task } from '../model/objects.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { taskStateName } from '../model/tasks/task-state.js'
import { isTaskDirty } from '../manager/orchestrator/dirty.js'
import type { View } from '../store/store.js'
import type { RouteContext } from './context.js'
import { listForConvergence } from './convergence.js'
import { hidesPause } from './convert/service.js'
import { encodeTask } from './convert/task.js'
import { sendList, sendObject } from './http/response.js'
import { Filters } from '../model/filters.js'
import { ListResponseCache } from './http/whole-list.js'
import { taskStates } from './schema/objects.js'
import { taskOperations as operations } from './schema/services.js'
import { streamLogs } from './services/logs.js'
import { serve } from './serve.js'

const filterKeys = ['_up-to-date', 'desired-state', 'id', 'label', 'name', 'node', 'runtime', 'service']

/** Behaviour: moby daemon/cluster/tasks.go; moby/swarmkit manager/controlapi/task.go. */
export function registerTaskRoutes(app: FastifyInstance, context: RouteContext): void {
  const listCache = new ListResponseCache()

  serve(app, operations.list, async (request, reply) => {
    const { view, clock } = await request.access.read()
    const filters = Filters.parse(request.query, filterKeys)
    if (filters.isEmpty) {
      // Task JSON embeds networks, so a change to either list must invalidate the cached response.
      const sources = [view.tasks.list(), view.networks.list()] as const
      return listCache.send(reply, sources, () => selectTasks(view, filters), createEncoder(view))
    }
    // For a task with `skep.api=discover`, the view hides the labels that tasks copy from their services. So filter by
    // the service's own labels instead.
    const getServiceLabels = (task: Task) => view.services.get(task.serviceId)?.spec.Labels
    const isDiscovery = request.access.role === 'discover'
    const select = () => selectTasks(view, filters, isDiscovery ? getServiceLabels : undefined)
    // Docker's CLI sends this filter while it waits for a service to converge.
    const isWaiting = clock && filters.has('_up-to-date')
    const tasks = isWaiting ? await listForConvergence(context.env, view, clock, select) : select()
    return sendList(reply, tasks, createEncoder(view))
  })

  serve(app, operations.inspect, async ({ access, params }, reply) => {
    const { view } = await access.manager()
    return sendObject(reply, findTask(view, params.id), createEncoder(view))
  })

  serve(app, operations.logs, (request, reply) =>
    streamLogs(context, request, reply, (view) => ({ task: findTask(view, request.params.id) })),
  )
}

function createEncoder(view: View): (task: Task) => Buffer {
  const findNetwork = (id: string) => view.networks.get(id)
  return (task) => encodeTask(task, findNetwork)
}

/** Returns the tasks that match the filters. @param getLabels returns the labels to match `label` filters against. */
function selectTasks(
  view: View,
  filters: Filters,
  getLabels = (task: Task): ServiceSpec['Labels'] => task.serviceAnnotations.labels,
): readonly Task[] {
  const serviceIds = filters.get('service').map((ref) => findService(view, ref).id)
  const nodeIds = filters.get('node').map((ref) => findNode(view, ref).id)
  const states = filters.words('desired-state', taskStates)
  const runtimes = filters.has('runtime') ? filters.get('runtime') : ['container']
  const isUpToDate = (task: Task) => {
    const service = view.services.get(task.serviceId)
    if (service === undefined) return false
    // `docker service scale` then waits for all replicas, whichever release they have.
    if (hidesPause(service)) return true
    return !isTaskDirty(service, task, view.nodes.get(task.nodeId))
  }
  const selected = lookUpTasks(view, serviceIds, nodeIds).filter(
    (task) =>
      runtimes.includes(task.spec.Runtime ?? 'container') &&
      (states.length === 0 || states.includes(taskStateName(task.desiredState))) &&
      filters.allowsPrefix('id', task.id) &&
      filters.allowsPrefix('name', filters.has('name') ? taskName(task) : '') &&
      filters.allowsLabels('label', getLabels(task)) &&
      (!filters.has('_up-to-date') || isUpToDate(task)),
  )
  if (filters.has('name')) selected.sort(byText(taskName))
  return selected
}

/** Looks up tasks by service or node. Prefers the service index, as a service usually has fewer tasks than a node. */
function lookUpTasks(view: View, serviceIds: readonly string[], nodeIds: readonly string[]): readonly Task[] {
  if (serviceIds.length > 0) {
    const tasks = mergeTasks(serviceIds.map((id) => view.tasks.by('service', id)))
    if (nodeIds.length === 0) return tasks
    return tasks.filter(({ nodeId }) => nodeId !== undefined && nodeIds.includes(nodeId))
  }
  if (nodeIds.length > 0) return mergeTasks(nodeIds.map((id) => view.tasks.by('node', id)))
  return view.tasks.list()
}

/** Merges task lists into one list without duplicates, sorted by ID. */
function mergeTasks(lists: readonly (readonly Task[])[]): readonly Task[] {
  const [only = [], ...others] = lists
  if (others.length === 0) return only
  return [...new Set(lists.flat())].sort((a, b) => (a.id < b.id ? -1 : 1))
}
