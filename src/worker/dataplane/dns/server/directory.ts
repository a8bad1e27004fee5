import { getOrInsert } from '../../../../env/maps.js'
import { memoize } from '../../../../env/memoize.js'
import type { DataPathEndpoint, DataPathService } from '../../../../model/networks/data-path.js'
import type { Zone } from '../config.js'
import { reverseName } from './messages.js'

/** An index of the names in one DNS zone. All names are in lower case. */
export interface Directory {
  /** IPv4 and IPv6 addresses by name. An empty list means that the name belongs to a service without containers. */
  readonly addresses: ReadonlyMap<string, readonly string[]>
  /** PTR records, such as `5.1.0.10.in-addr.arpa` → `web.1.x8s….mynet`. */
  readonly pointers: ReadonlyMap<string, string>
  /**
   * For each started task of a `dnsrr` service, the names of that service, by task ID. When a task looks up its own
   * service, we assume that it wants to discover its peers, and answer as for `tasks.<name>`.
   */
  readonly peerNames: ReadonlyMap<string, ReadonlySet<string>>
  /**
   * The names that a task resolves to its own addresses, by task ID. There are two cases:
   * - The service stands for one Compose container. Its application may bind to the service's name, which would fail
   *   for a virtual IP.
   * - The task is starting, and no task of its service has started yet. Its health check may call the service's name.
   */
  readonly ownNames: ReadonlyMap<string, OwnNames>
}

interface OwnNames {
  readonly names: ReadonlySet<string>
  readonly addresses: readonly string[]
}

/** Builds the DNS lookup tables for a zone. The result is cached, because zones are immutable. */
export const buildDirectory = memoize((zone: Zone): Directory => ({
  ...indexNames(zone),
  pointers: indexPointers(zone),
}))

function indexNames({ endpoints, services }: Zone): Omit<Directory, 'pointers'> {
  const ofContainers = new Map<string, DataPathEndpoint[]>()
  const ofServices = new Map<string, DataPathEndpoint[]>()
  for (const endpoint of endpoints) {
    for (const name of listNames(endpoint)) push(ofContainers, name, endpoint)
    if (endpoint.serviceId !== undefined) push(ofServices, endpoint.serviceId, endpoint)
  }

  const addresses = new Map<string, string[]>()
  const peerNames = new Map<string, ReadonlySet<string>>()
  const ownNames = new Map<string, OwnNames>()
  for (const service of services) {
    const tasks = ofServices.get(service.id) ?? []
    const started = tasks.filter(({ serving, phase }) => serving || phase === 'started')
    const names = listNames(service)
    for (const name of names) {
      const named = started.filter((task) => hasAlias(task, name))
      push(addresses, `tasks.${name}`, ...named.flatMap((task) => task.addresses))
      // If only some tasks have this alias, as during an update, return their addresses. The virtual IP would lead to
      // the others too.
      if (named.length < started.length) push(addresses, name, ...containerAddresses(named))
      else
        push(
          addresses,
          name,
          ...serviceAddresses(
            service,
            tasks.filter((task) => hasAlias(task, name)),
            started,
          ),
        )
    }
    if (service.virtualIps.length === 0) for (const { id } of started) peerNames.set(id, names)
    for (const task of tasks) {
      if (service.isOneContainer === true || (started.length === 0 && task.phase === 'starting'))
        ownNames.set(task.id, { names, addresses: task.addresses })
    }
  }
  // If a service and a container have the same name, the service wins. Otherwise clients would bypass the virtual IP,
  // and could reach containers that are shutting down.
  for (const [name, containers] of ofContainers) {
    if ((addresses.get(name) ?? []).length === 0) addresses.set(name, containerAddresses(containers))
  }
  return { addresses, peerNames, ownNames }
}

/**
 * Returns the addresses for a service's name, as libnetwork's `addEndpointNameResolution` does. A virtual IP resolves
 * while the service has any container in the network, even if none accepts connections. A `dnsrr` service resolves only
 * to started containers.
 */
function serviceAddresses(
  service: DataPathService,
  tasks: readonly DataPathEndpoint[],
  started: readonly DataPathEndpoint[],
): readonly string[] {
  if (service.virtualIps.length === 0) return containerAddresses(started)
  return tasks.length > 0 ? service.virtualIps : []
}

/**
 * Returns the addresses for a container name. Names resolve before the container accepts connections, because members
 * of a clustered database must find each other to become healthy. If containers share a name (an alias, or a container
 * and its replacement), serving ones are preferred.
 */
function containerAddresses(containers: readonly DataPathEndpoint[]): string[] {
  const serving = containers.filter((container) => container.serving)
  return (serving.length > 0 ? serving : containers).flatMap((container) => container.addresses)
}

function indexPointers(zone: Zone) {
  const pointers = new Map<string, string>()
  for (const { names, addresses } of zone.endpoints) {
    const [name] = names
    if (name === undefined) continue
    for (const address of addresses) pointers.set(reverseName(address), `${name}.${zone.name}`)
  }
  return pointers
}

function hasAlias({ missingAliases = [] }: DataPathEndpoint, name: string): boolean {
  return !missingAliases.some((alias) => alias.toLowerCase() === name)
}

function listNames({ names }: { readonly names: readonly string[] }): Set<string> {
  return new Set(names.map((name) => name.toLowerCase()))
}

function push<T>(lists: Map<string, T[]>, key: string, ...values: readonly T[]): void {
  getOrInsert(lists, key, () => []).push(...values)
}
