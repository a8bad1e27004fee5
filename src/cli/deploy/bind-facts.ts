import { existsSync } from 'node:fs'
import type { ComparePath, DeployedService } from '../compose/files/on-node.js'
import { directoryLabel, type BindFacts } from '../compose/files/place.js'
import { fileIdentity } from '../../env/file-identity.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackLabel } from '../../model/stack.js'
import type { DaemonClient } from '../daemon-client.js'
import { readPath } from './read-path.js'

interface ListedTask {
  readonly ServiceID: string
  readonly NodeID?: string
  readonly CreatedAt: string
  readonly Status: { readonly ContainerStatus?: { readonly ContainerID?: string } }
}

/** Fetches the deployed services of a stack, each with the node of its newest container. */
export async function deployedServices(
  api: DaemonClient,
  stack: string,
): Promise<readonly DeployedService[]> {
  const query = (filters: object) => `filters=${encodeURIComponent(JSON.stringify(filters))}`
  const services = (await api.json(
    'GET',
    `/services?${query({ label: [`${stackLabel}=${stack}`] })}`,
  )) as readonly {
    readonly ID: string
    readonly Spec: ServiceSpec
  }[]
  if (services.length === 0) return []
  const tasks = (await api.json(
    'GET',
    `/tasks?${query({ service: services.map(({ ID }) => ID) })}`,
  )) as readonly ListedTask[]
  const started = tasks
    .filter(({ Status }) => Boolean(Status.ContainerStatus?.ContainerID))
    .sort((a, b) => Date.parse(b.CreatedAt) - Date.parse(a.CreatedAt))
  return services.map(({ ID, Spec }) => ({
    spec: Spec,
    nodeId: started.find(({ ServiceID }) => ServiceID === ID)?.NodeID,
  }))
}

/**
 * Returns what `skep deploy` needs to handle bind mounts: access to this machine's files, and a way to check whether
 * the manager has the same files.
 */
export function bindFacts(api: DaemonClient, services: readonly DeployedService[]): BindFacts {
  return {
    read: readPath,
    exists: existsSync,
    compare: async (path) => {
      const query = new URLSearchParams({ path, identity: (await fileIdentity(path)) ?? '' })
      return (await api.json('GET', `/skep/v1/path?${query.toString()}`)) as Awaited<ReturnType<ComparePath>>
    },
    // An existing service's bind mounts are taken as a sign that the paths exist on a node. That only holds if the
    // service has started or Skep deployed it, because `docker stack deploy` accepts paths that exist nowhere.
    deployed: services.filter(
      ({ spec, nodeId }) => nodeId !== undefined || spec.Labels?.[directoryLabel] !== undefined,
    ),
  }
}
