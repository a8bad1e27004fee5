import { groupBy } from '../../../env/group-by.js'
import { sumReservations } from '../../../manager/scheduler/index.js'
import { errorText } from '../../../model/errors.js'
import { getHostname, type Node } from '../../../model/objects.js'
import { splitIntoRuns, totalOfSeries } from '../../series.js'
import { isDead, isDesired, isRunning } from '../../../model/tasks/task-predicates.js'
import type { View } from '../../../store/schema.js'
import { stepsPerMinute, sumOfSeries, usageCall, usageStepMs, type UsageReport } from '../calls.js'
import type { SwarmBackend } from '../../../routes/backend.js'
import { mapLimit } from '../../../env/map-limit.js'
import type { ResourceUsage, Usage } from '../../../routes/schema/usage.js'

/** How many nodes to query at once. More concurrent TLS handshakes would delay each other until they time out. */
export const nodesAtOnce = 32

type NodeAccess = Pick<SwarmBackend, 'getCallee'>

export interface UsageSelection {
  /** The services to report on. Defaults to all. */
  readonly serviceIds?: string[]
  /** The only node to query. Defaults to all nodes. */
  readonly node?: Node
  /** Adds each node's own history. */
  readonly lastHour?: boolean
}

/** Collects resource usage from the nodes, and adds reservations and limits. Warns about nodes that send no report. */
export async function collectUsage(
  swarm: NodeAccess,
  view: View,
  { serviceIds, node: only, lastHour }: UsageSelection,
): Promise<Usage> {
  const nodes = (only === undefined ? view.nodes.list() : [only]).filter(({ witness }) => witness !== true)
  const selected = serviceIds && new Set(serviceIds)
  const parts = await Promise.all(
    mapLimit(nodes, nodesAtOnce, async (node) => {
      const { report, warning } = await ask(swarm, node, serviceIds)
      const all = taskRows(view, node, report)
      const tasks = all.filter(({ serviceId }) => selected?.has(serviceId) ?? true)
      const row = {
        ...nodeRow(view, node, report),
        ...(lastHour && report && { lastHour: byMinute(report) }),
      }
      return { row, tasks, history: report?.history, warning }
    }),
  )
  const collator = new Intl.Collator('en', { numeric: true })
  const tasks = parts.flatMap((part) => part.tasks)
  const services = Array.from(
    groupBy(tasks, ({ serviceId }) => serviceId),
    ([id, own]) => serviceRow(view, id, own),
  )
  return {
    nodes: parts.map(({ row }) => row).sort((a, b) => collator.compare(a.hostname, b.hostname)),
    services: services.sort((a, b) => collator.compare(a.serviceName, b.serviceName)),
    tasks: (serviceIds ?? only) ? tasks.sort((a, b) => collator.compare(a.taskName, b.taskName)) : [],
    history: {
      stepSeconds: usageStepMs / 1000,
      ...sumOfSeries(parts.flatMap(({ history }) => history ?? [])),
    },
    warnings: parts.flatMap(({ warning }) => warning ?? []).sort(),
  }
}

async function ask(
  swarm: NodeAccess,
  node: Node,
  serviceIds: string[] | undefined,
): Promise<{ readonly report?: UsageReport; readonly warning?: string }> {
  const name = getHostname(node)
  if (node.status.state !== 'ready') return { warning: `${name} is ${node.status.state}` }
  try {
    // The call has no `purpose`, which the node would log. An open dashboard polls so often that it would flood the
    // log.
    return {
      report: await swarm.getCallee(node.id).call(usageCall, serviceIds === undefined ? {} : { serviceIds }),
    }
  } catch (error) {
    return { warning: errorText(error) }
  }
}

function byMinute({ history, diskHistory = [] }: UsageReport) {
  const averages = (series: readonly number[]) =>
    splitIntoRuns(series, stepsPerMinute).map((minute) => Math.round(totalOfSeries(minute) / minute.length))
  return {
    nanoCpus: averages(history.nanoCpus),
    memoryBytes: averages(history.memoryBytes),
    diskBytes: diskHistory,
  }
}

type TaskRow = Usage['tasks'][number]

function nodeRow(view: View, node: Node, report: UsageReport | undefined): Usage['nodes'][number] {
  const { NanoCPUs, MemoryBytes } = node.description?.Resources ?? {}
  const reserved = sumReservations(view, node.id)
  return {
    nodeId: node.id,
    hostname: getHostname(node),
    nanoCpus: resource(report?.node.nanoCpus, reserved.nanoCpus, NanoCPUs),
    memoryBytes: resource(report?.node.memoryBytes, reserved.memoryBytes, MemoryBytes),
    ...(report?.disk !== undefined && { disk: report.disk }),
  }
}

/**
 * Builds the usage rows of a node's tasks. The task list comes from the store, not from the report, so a node cannot
 * report usage for another node's tasks.
 */
function taskRows(view: View, node: Node, report: UsageReport | undefined): readonly TaskRow[] {
  const uses = new Map(report?.tasks.map((use) => [use.id, use]))
  return view.tasks.by('node', node.id).flatMap((task) => {
    const { id, serviceId, slot, spec } = task
    const service = view.services.get(serviceId)
    const use = uses.get(id)
    // Check the desired state too, because a task on an unreachable node stays RUNNING after it was told to shut down.
    const shouldRun = isRunning(task) && isDesired(task)
    if (service === undefined || isDead(task) || (use === undefined && !shouldRun)) return []
    const { Reservations, Limits } = spec.Resources ?? {}
    return {
      taskId: id,
      taskName: `${service.spec.Name}${slot === 0 ? '' : `.${slot}`}`,
      serviceId: service.id,
      nodeId: node.id,
      hostname: getHostname(node),
      nanoCpus: resource(use?.nanoCpus, Reservations?.NanoCPUs, Limits?.NanoCPUs),
      memoryBytes: resource(use?.memoryBytes, Reservations?.MemoryBytes, Limits?.MemoryBytes),
    }
  })
}

function serviceRow(view: View, serviceId: string, tasks: readonly TaskRow[]): Usage['services'][number] {
  return {
    serviceId,
    serviceName: view.services.get(serviceId)?.spec.Name ?? serviceId,
    tasks: tasks.length,
    nanoCpus: sumUsage(tasks.map(({ nanoCpus }) => nanoCpus)),
    memoryBytes: sumUsage(tasks.map(({ memoryBytes }) => memoryBytes)),
  }
}

/** Adds up usage, reservations and limits. If any of the inputs has no limit, the total has none either. */
function sumUsage(parts: readonly ResourceUsage[]): ResourceUsage {
  const sum = (key: keyof ResourceUsage) => parts.reduce((total, part) => total + (part[key] ?? 0), 0)
  return resource(
    parts.some(({ used }) => used !== undefined) ? sum('used') : undefined,
    sum('reserved'),
    parts.every(({ limit }) => limit !== undefined) ? sum('limit') : 0,
  )
}

/** @param limit 0 means no limit, as in a spec. */
function resource(used: number | undefined, reserved = 0, limit = 0): ResourceUsage {
  return { ...(used !== undefined && { used }), reserved, ...(limit > 0 && { limit }) }
}
