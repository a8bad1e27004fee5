import type { DataPathEndpoint, DataPathService } from '../../../../model/data-path.js'
import type { Zone } from '../config.js'
import { reverseName } from './messages.js'

/** The names of one zone, indexed. All names are in lower case. */
export interface Directory {
  /** IPv4 and IPv6 together. Empty: a service has the name, but no container. */
  readonly addresses: ReadonlyMap<string, readonly string[]>
  /** `5.1.0.10.in-addr.arpa` → `web.1.x8s….mynet` */
  readonly pointers: ReadonlyMap<string, string>
  /** By task ID, the names of its own `dnsrr` service. A task uses them to find its peers, not to balance load. */
  readonly peerNames: ReadonlyMap<string, ReadonlySet<string>>
  /**
   * By task ID, the names that lead a task to itself while no task of its service is healthy. Its health check may
   * connect to them, as in Compose.
   */
  readonly ownNames: ReadonlyMap<string, OwnNames>
}

interface OwnNames {
  readonly names: ReadonlySet<string>
  readonly addresses: readonly string[]
}

const directories = new WeakMap<Zone, Directory>()

/** Caches its result, because zones are immutable. */
export function directoryOf(zone: Zone): Directory {
  const known = directories.get(zone)
  if (known !== undefined) return known
  const directory = { ...namesIn(zone), pointers: pointersIn(zone) }
  directories.set(zone, directory)
  return directory
}

function namesIn({ endpoints, services }: Zone): Omit<Directory, 'pointers'> {
  const ofContainers = new Map<string, DataPathEndpoint[]>()
  const ofServices = new Map<string, DataPathEndpoint[]>()
  for (const endpoint of endpoints) {
    for (const name of namesOf(endpoint)) push(ofContainers, name, endpoint)
    if (endpoint.serviceId !== undefined) push(ofServices, endpoint.serviceId, endpoint)
  }

  const addresses = new Map<string, string[]>()
  const peerNames = new Map<string, ReadonlySet<string>>()
  const ownNames = new Map<string, OwnNames>()
  for (const service of services) {
    const tasks = ofServices.get(service.id) ?? []
    const started = tasks.filter(({ serving, phase }) => serving || phase === 'started')
    const names = namesOf(service)
    for (const name of names) {
      push(addresses, `tasks.${name}`, ...started.flatMap((task) => task.addresses))
      push(addresses, name, ...serviceAddresses(service, tasks, started))
    }
    if (service.virtualIps.length === 0) for (const { id } of started) peerNames.set(id, names)
    for (const task of started.length === 0 ? tasks : [])
      if (task.phase === 'starting') ownNames.set(task.id, { names, addresses: task.addresses })
  }
  // A service's name wins over the same hostname of its containers: that one would lead past the virtual IP, to
  // containers that drain.
  for (const [name, containers] of ofContainers) {
    if ((addresses.get(name) ?? []).length === 0) addresses.set(name, containerAddresses(containers))
  }
  return { addresses, peerNames, ownNames }
}

/**
 * As in libnetwork's `addEndpointNameResolution`: the virtual IP has a name as long as the service has a container in
 * the network, even if none takes connections; names of a `dnsrr` service end with its last started container.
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
 * Containers are found by their own names before they take connections, because members of a clustered database must
 * meet before any of them is healthy. Of several with one name (an alias, a container and its successor), those that
 * serve are preferred.
 */
function containerAddresses(containers: readonly DataPathEndpoint[]): string[] {
  const serving = containers.filter((container) => container.serving)
  return (serving.length > 0 ? serving : containers).flatMap((container) => container.addresses)
}

function pointersIn(zone: Zone) {
  const pointers = new Map<string, string>()
  for (const { names, addresses } of zone.endpoints) {
    const [name] = names
    if (name === undefined) continue
    for (const address of addresses) pointers.set(reverseName(address), `${name}.${zone.name}`)
  }
  return pointers
}

function namesOf({ names }: { readonly names: readonly string[] }): Set<string> {
  return new Set(names.map((name) => name.toLowerCase()))
}

function push<T>(lists: Map<string, T[]>, key: string, ...values: readonly T[]): void {
  const list = lists.get(key)
  if (list === undefined) lists.set(key, [...values])
  else list.push(...values)
}
