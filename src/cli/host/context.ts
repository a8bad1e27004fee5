import { DaemonClient } from '../../client/daemon-client.js'
import { readContextHosts, writeContextHosts } from '../../client/contexts.js'
import { endpointOfContext } from '../../client/endpoint.js'
import { readNodeInfo, type KnownManager } from '../../client/ssh-endpoint.js'
import { isSameHost } from '../../client/ssh.js'
import { systemSkepdSocket } from '../../model/services/docker-socket.js'
import { call } from '../../routes/call.js'
import { isDestination } from './ssh-host.js'
import { isManager, type NodeInventory } from './swarm.js'

/** A Docker context that reaches a node over SSH. */
export interface SshContext extends KnownManager {
  readonly name: string
  readonly swarmId: string
}

/** Older docker CLIs refuse a path, so the URL has none if skepd serves Docker's socket. */
export const formatContextUrl = (destination: string, servesSocket: boolean): string =>
  `ssh://${destination}${servesSocket ? '' : systemSkepdSocket}`

export const fetchNodeId = async (api: DaemonClient): Promise<string> => (await readNodeInfo(api)).NodeID

/** Finds the node of a context, also if that node is dead. Returns undefined unless the context uses SSH. */
export async function examineContext(name: string | undefined): Promise<SshContext | undefined> {
  if (name === undefined) return undefined
  const { url, swarm } = readContextHosts(name, process.env)
  if (!url.startsWith('ssh:')) return undefined
  const api = new DaemonClient(endpointOfContext(name, process.env))
  const responding = await fetchNodeId(api)
  const nodeId =
    api.url === url ? responding : swarm?.managers.find((manager) => isSameHost(manager.url, url))?.nodeId
  return nodeId === undefined ? undefined : { name, url, nodeId, swarmId: (await call(api, 'GET /swarm')).ID }
}

/** Saves a context with its swarm's ID, and the managers that `skep` tries if the context's own host is dead. */
export function saveContext(
  { name, url, nodeId, swarmId }: SshContext,
  nodes: readonly NodeInventory[],
): void {
  const others = nodes
    .filter((node) => isManager(node) && node.id !== nodeId && isDestination(node.destination))
    .map(({ id, destination }) => ({ nodeId: id, url: formatContextUrl(destination, false) }))
  writeContextHosts(
    name,
    { url, swarm: { id: swarmId, managers: [{ nodeId, url }, ...others] } },
    process.env,
  )
}
