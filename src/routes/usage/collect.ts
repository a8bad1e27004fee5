import { groupBy } from '../../env/group-by.js'
import { errorText } from '../../model/errors.js'
import { hostnameOf, type Node } from '../../model/objects.js'
import type { View } from '../../store/schema.js'
import { sumOfSeries, usageCall, usageStepMs, type UsageReport } from '../../wire/calls/usage-call.js'
import type { SwarmBackend } from '../backend.js'
import { inTurns } from '../../env/in-turns.js'
import type { Usage } from '../schema/usage.js'
import { nodeRow, serviceRow, taskRows } from './rows.js'

/** How many nodes to query at once. More concurrent TLS handshakes would delay each other until they time out. */
const nodesAtOnce = 32

type NodeAccess = Pick<SwarmBackend, 'calleeOf'>

export interface UsageSelection {
  /** The services to report on. Defaults to all. */
  readonly serviceIds?: string[]
  /** The only node to query. Defaults to all nodes. */
  readonly node?: Node
}

/** Collects resource usage from the nodes, and adds reservations and limits. Warns about nodes that send no report. */
export async function collectUsage(
  swarm: NodeAccess,
  view: View,
  { serviceIds, node: only }: UsageSelection,
): Promise<Usage> {
  const nodes = (only === undefined ? view.nodes.list() : [only]).filter(({ witness }) => witness !== true)
  const selected = serviceIds && new Set(serviceIds)
  const parts = await Promise.all(
    inTurns(nodes, nodesAtOnce, async (node) => {
      const { report, warning } = await ask(swarm, node, serviceIds)
      const all = taskRows(view, node, report)
      const tasks = all.filter(({ serviceId }) => selected?.has(serviceId) ?? true)
      return { row: nodeRow(view, node, report), tasks, history: report?.history, warning }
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
  const name = hostnameOf(node)
  if (node.status.state !== 'ready') return { warning: `${name} is ${node.status.state}` }
  try {
    // The call names no purpose, because an open dashboard would flood the node's log with its polling.
    return {
      report: await swarm.calleeOf(node.id).call(usageCall, serviceIds === undefined ? {} : { serviceIds }),
    }
  } catch (error) {
    return { warning: errorText(error) }
  }
}
