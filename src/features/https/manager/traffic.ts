// Collects the request counts of sites from the nodes that run a proxy, and adds them up.

import { mapLimit } from '../../../env/map-limit.js'
import { statusTimeMs } from '../../../manager/orchestrator/spec.js'
import { errorText } from '../../../model/errors.js'
import { getHostname, type Node } from '../../../model/objects.js'
import { addSeries } from '../../series.js'
import { isSite } from '../../../model/services/sites.js'
import { isRunning } from '../../../model/tasks/task-predicates.js'
import type { View } from '../../../store/store.js'
import type { CalleeOf } from '../../../wire/rpc/index.js'
import {
  noVisits,
  sumVisits,
  trafficCall,
  trafficHourCall,
  visitsCall,
  type SiteHour,
  type TrafficReport,
  type Visits,
} from '../calls.js'
import { failureText } from './plan.js'
import { listProxyNodes, listProxyTasks } from './proxy-state.js'

const nodesAtOnce = 32

const noCountsText = (node: Node, error: unknown) =>
  failureText(`the proxy on ${getHostname(node)} gives no counts: ${errorText(error)}`)

/** Asks a node for the counts of its proxies. @returns them, or the reason why they are missing. */
export async function askProxy(
  getCallee: CalleeOf,
  node: Node,
  serviceIds: readonly string[],
): Promise<TrafficReport | string> {
  try {
    return await getCallee(node.id).call(trafficCall, { serviceIds })
  } catch (error) {
    return noCountsText(node, error)
  }
}

/** Runs `ask` for each node with a proxy. @returns the reasons why some gave no counts. */
async function askProxies(view: View, ask: (node: Node) => Promise<void>): Promise<readonly string[]> {
  const warnings: string[] = []
  await Promise.all(
    mapLimit(listProxyNodes(view), nodesAtOnce, (node) =>
      ask(node).catch((error: unknown) => warnings.push(noCountsText(node, error))),
    ),
  )
  return warnings
}

/** Adds up the recent visits of the sites among these services. `sites` is empty if no proxy has responded. */
export async function readTraffic(view: View, getCallee: CalleeOf, ids: readonly string[], lastMs = 60_000) {
  const serviceIds = ids.filter((id) => isSite(view.services.get(id)?.spec.Labels))
  const sites = new Map<string, Visits>()
  async function addProxy(node: Node): Promise<void> {
    const counted = await getCallee(node.id).call(visitsCall, { serviceIds, lastMs })
    for (const [at, id] of serviceIds.entries())
      sites.set(id, sumVisits([sites.get(id) ?? noVisits, counted[at] ?? noVisits]))
  }
  return { sites, warnings: serviceIds.length > 0 ? await askProxies(view, addProxy) : [] }
}

/**
 * Warns about each proxy that has stopped, or whose skepd has, since `sinceMs` (cluster time). Its counts are then
 * incomplete.
 */
export function warnAboutGaps(view: View, sinceMs: number): readonly string[] {
  const hostnames = listProxyTasks(view).flatMap((task) => {
    const node = view.nodes.get(task.nodeId)
    if (node === undefined) return []
    const { state, sinceMs: readyMs = 0 } = node.status
    const hasGap = isRunning(task)
      ? state === 'disconnected' || readyMs > sinceMs
      : statusTimeMs(task) > sinceMs
    return hasGap ? getHostname(node) : []
  })
  return [...new Set(hostnames)].map((name) => `the proxy on ${name} was not counted all the time`)
}

/** Adds up what all proxies have counted for these sites in each minute of the last hour. */
export async function readTrafficHour(view: View, getCallee: CalleeOf, serviceIds: readonly string[]) {
  const hours = new Map<string, SiteHour>(
    serviceIds.map((serviceId) => [serviceId, { serviceId, requests: [], errors: [] }]),
  )
  async function addProxy(node: Node): Promise<void> {
    const counted = await getCallee(node.id).call(trafficHourCall, { serviceIds })
    // A node counts once for each site, and only for those that it was asked about.
    for (const [serviceId, { requests, errors }] of new Map(
      counted.map((traffic) => [traffic.serviceId, traffic]),
    )) {
      const sum = hours.get(serviceId)
      if (sum === undefined) continue
      hours.set(serviceId, {
        serviceId,
        requests: addSeries([sum.requests, requests]),
        errors: addSeries([sum.errors, errors]),
      })
    }
  }
  return { hours, warnings: serviceIds.length > 0 ? await askProxies(view, addProxy) : [] }
}
