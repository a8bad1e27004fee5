import { reservedOn } from '../../manager/scheduler/index.js'
import { hostnameOf, type Node } from '../../model/objects.js'
import { isDead, isDesired, isRunning } from '../../model/task-predicates.js'
import type { View } from '../../store/schema.js'
import type { UsageReport } from '../../wire/calls/usage-call.js'
import type { ResourceUsage, Usage } from '../schema/usage.js'

type TaskRow = Usage['tasks'][number]

export function nodeRow(view: View, node: Node, report: UsageReport | undefined): Usage['nodes'][number] {
  const { NanoCPUs, MemoryBytes } = node.description?.Resources ?? {}
  const reserved = reservedOn(view, node.id)
  return {
    nodeId: node.id,
    hostname: hostnameOf(node),
    nanoCpus: resource(report?.node.nanoCpus, reserved.nanoCpus, NanoCPUs),
    memoryBytes: resource(report?.node.memoryBytes, reserved.memoryBytes, MemoryBytes),
    ...(report?.disk !== undefined && { disk: report.disk }),
  }
}

/**
 * Builds the usage rows of a node's tasks. The task list comes from the store, not from the report, so a node cannot
 * report usage for another node's tasks.
 */
export function taskRows(view: View, node: Node, report: UsageReport | undefined): readonly TaskRow[] {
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
      hostname: hostnameOf(node),
      nanoCpus: resource(use?.nanoCpus, Reservations?.NanoCPUs, Limits?.NanoCPUs),
      memoryBytes: resource(use?.memoryBytes, Reservations?.MemoryBytes, Limits?.MemoryBytes),
    }
  })
}

export function serviceRow(
  view: View,
  serviceId: string,
  tasks: readonly TaskRow[],
): Usage['services'][number] {
  return {
    serviceId,
    serviceName: view.services.get(serviceId)?.spec.Name ?? serviceId,
    tasks: tasks.length,
    nanoCpus: totalOf(tasks.map(({ nanoCpus }) => nanoCpus)),
    memoryBytes: totalOf(tasks.map(({ memoryBytes }) => memoryBytes)),
  }
}

/** Adds up usage, reservations and limits. If any of the inputs has no limit, the total has none either. */
function totalOf(parts: readonly ResourceUsage[]): ResourceUsage {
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
