import { formatPublishedPort } from '../model/networks/host-ports.js'
import { listTaskMounts, volumeKey } from '../model/volumes/local-volumes.js'
import { listCommonVolumeKeys } from '../model/volumes/mount-kinds.js'
import type {
  AuditRecord,
  Cluster,
  Config,
  Crash,
  Deployment,
  LocalVolume,
  Network,
  Node,
  Revision,
  StackVariable,
  Secret,
  Service,
  StackCopy,
  TableName,
  Tables,
  Task,
  Volume,
} from '../model/objects.js'
import type { Labels } from '../model/labels/index.js'
import { listFixedAddresses } from '../model/networks/fixed-addresses.js'
import { listLiveReleases, hasSameReleases } from '../model/services/releases.js'
import { isProxy, isSite } from '../model/services/sites.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { getStackName } from '../model/stacks/stack.js'
import { isAssigned, isDesired, isLive, isServing, isStopping } from '../model/tasks/task-predicates.js'
import { referencesOf, slotKey } from './index-keys.js'
import { indexBy, Table, type IndexRule, type ReadTable } from './table.js'
import { getOwner } from '../model/services/sidecars.js'

const lowerCase = (value: string | undefined) => value?.toLowerCase()
const byName = <T extends { readonly spec: { readonly Name?: string } }>() =>
  indexBy(({ spec }: T) => spec.Name, lowerCase)

/** Indexes a value that is its own key, or list of keys. */
const byValue = <T>(valueOf: (object: T) => string | readonly string[] | undefined) =>
  indexBy(valueOf, (keys) => keys)
const byStack = <T extends Parameters<typeof getStackName>[0]>() =>
  byValue((object: T) => getStackName(object))

/** Indexes a service by the keys of its current spec, and of the earlier specs (releases) that are still in use. */
const byReleases = (keysOf: (spec: ServiceSpec) => readonly string[]): IndexRule<Service> => ({
  hasSameKeys: hasSameReleases,
  keysOf: (service) => [...new Set(listLiveReleases(service).flatMap(({ spec }) => keysOf(spec)))],
})

/** Returns a service's published ports, both those requested in its spec and those assigned by the allocator. */
const publishedPorts = ({ spec, endpoint }: Service) =>
  [...(spec.EndpointSpec?.Ports ?? []), ...(endpoint?.ports ?? [])]
    .filter(({ PublishedPort: port }) => (port ?? 0) !== 0)
    .map(formatPublishedPort)

function getPhase(task: Task): 'stopping' | 'unassigned' | undefined {
  if (isStopping(task)) return 'stopping'
  return isDesired(task) && !isAssigned(task) ? 'unassigned' : undefined
}

const fixedAddresses = (labels: Labels) => listFixedAddresses(labels).map(({ address }) => address)

/**
 * The indexes of secrets and configs. A retired one, which an update has replaced, is not indexed by name or stack. The
 * index `state` finds it under the key `retired`.
 */
const fileIndexes = {
  name: indexBy((file: Secret | Config) => (file.isRetired ? undefined : file.spec.Name), lowerCase),
  stack: byValue((file: Secret | Config) => (file.isRetired ? undefined : getStackName(file))),
  state: byValue((file: Secret | Config) => (file.isRetired ? 'retired' : 'current')),
}

/**
 * The secondary indexes of each table. Names are indexed in lower case, because they must be unique regardless of case.
 * Nodes are the exception: their name is the host name, which need not be unique.
 */
const indexes = {
  clusters: { name: byName<Cluster>() },
  nodes: {
    name: indexBy(({ description }: Node) => description?.Hostname, lowerCase),
    /** Finds a node by its certificate signing request. */
    csr: byValue(({ certificate }: Node) => certificate?.csrPem),
  },
  networks: { name: byName<Network>(), stack: byStack<Network>() },
  secrets: fileIndexes,
  configs: fileIndexes,
  volumes: { name: byName<Volume>() },
  localVolumes: {
    /** Finds every node's instance of a local volume. The key is a `volumeKey`, such as `volume db_data`. */
    volume: byValue((copy: LocalVolume) => volumeKey(copy)),
    replica: byValue(({ users }: LocalVolume) => users),
    /** Finds the volume instances that a backup job or a move has locked, by the ID of that job or move. */
    lockOwner: byValue(({ lock }: LocalVolume) => lock?.ownerId),
    /** Finds the volume instances that a service has mounted as data, by the service's name. */
    service: indexBy(
      ({ mountedBy }: LocalVolume) => mountedBy,
      (mounts) => [...new Set(mounts.map(({ serviceName }) => serviceName))],
    ),
  },
  volumeMoves: {},
  operations: {},
  backups: {},
  drills: {},
  standbyPairs: {},
  localImages: {},
  certificates: {},
  services: {
    name: byName<Service>(),
    stack: byStack<Service>(),
    /** Finds the services that are attached to a network, by network ID. */
    network: byReleases(referencesOf.network),
    /** Finds the services that keep data in a local volume or host path, by `volumeKey`. Templated mounts are not indexed. */
    localVolume: indexBy(({ spec }: Service) => spec, listCommonVolumeKeys),
    /** Finds the services with the label `skep.http` by the key `site`, and the proxies by `proxy`. */
    http: indexBy(
      ({ spec }: Service) => spec.Labels,
      (labels) => [...(isSite(labels) ? ['site'] : []), ...(isProxy(labels) ? ['proxy'] : [])],
    ),
    /**
     * Finds the services that depend on another one, by that service's name and the condition, such as `shop_db
     * healthy`.
     */
    dependency: indexBy(
      ({ dependsOn }: Service) => dependsOn,
      (dependencies) => dependencies?.map(({ dependsOn, condition }) => `${dependsOn} ${condition}`),
    ),
    /** Finds the sidecars of a service, by its name in lower case. */
    networkOwner: byReleases(({ Labels }) => [getOwner(Labels)?.name.toLowerCase() ?? []].flat()),
    /** Finds the services that publish a port, such as `8080/tcp`. */
    publishedPort: indexBy((service: Service) => service, publishedPorts),
    /** Finds the services that have a fixed address in any network, such as `172.20.0.53`. */
    fixedAddress: byReleases(({ Labels }) => fixedAddresses(Labels)),
    /** Finds the services that use a secret, by secret ID. */
    secret: byReleases(referencesOf.secret),
    config: byReleases(referencesOf.config),
  },
  revisions: { service: byValue(({ serviceId }: Revision) => serviceId) },
  crashes: { service: byValue(({ serviceId }: Crash) => serviceId) },
  deployments: { stack: byValue(({ stack }: Deployment) => stack) },
  removedServices: {},
  removedStacks: {},
  variables: { stack: byValue(({ stack }: StackVariable) => stack) },
  stackCopies: { original: byValue(({ original }: StackCopy) => original) },
  users: {},
  logins: {},
  writeParts: {},
  stacks: {},
  audit: { log: byValue(({ log }: AuditRecord) => log) },
  tasks: {
    service: byValue(({ serviceId }: Task) => serviceId),
    node: byValue(({ nodeId }: Task) => nodeId),
    /**
     * Finds the tasks that were told to stop and may still run, by the key `stopping`, and those that wait for a node,
     * by `unassigned`.
     */
    phase: byValue(getPhase),
    /** Finds the tasks that are meant to serve and do not, by service ID. */
    notServing: byValue((task: Task) => (isLive(task) && !isServing(task) ? task.serviceId : undefined)),
    /** Finds the tasks of one replica, by `slotKey`. */
    slot: {
      hasSameKeys: (a: Task, b: Task) =>
        a.slot === b.slot && a.nodeId === b.nodeId && a.serviceId === b.serviceId,
      keysOf: (task: Task) => {
        const key = slotKey(task)
        return key === undefined ? [] : [key]
      },
    },
    network: indexBy(
      ({ networks }: Task) => networks,
      (networks) => networks.map(({ networkId }) => networkId),
    ),
    fixedAddress: indexBy(({ serviceAnnotations }: Task) => serviceAnnotations.labels, fixedAddresses),
    /** Finds the sidecars that run in the network namespace of a task, by its ID. */
    networkOwner: byValue(({ assignment }: Task) => assignment?.networkOwnerId),
    /** Finds the tasks that mount a local volume or host path, by `volumeKey`, such as `volume db_data`. */
    localVolume: {
      hasSameKeys: (a: Task, b: Task) => a.spec === b.spec,
      keysOf: (task: Task) => listTaskMounts(task).map(volumeKey),
    },
    /** Finds the tasks that a cluster volume is assigned to, by volume ID. */
    volume: indexBy(
      ({ assignment }: Task) => assignment?.volumes,
      (volumes) => volumes?.map(({ id }) => id),
    ),
  },
} as const satisfies { readonly [K in TableName]: Readonly<Record<string, IndexRule<Tables[K]>>> }

export type IndexName<K extends TableName> = keyof (typeof indexes)[K] & string

/** Read-only access to all tables. */
export type View = { readonly [K in TableName]: ReadTable<Tables[K], IndexName<K>> }

export type TableSet = { readonly [K in TableName]: Table<Tables[K], IndexName<K>> }

const uniquelyNamed = ['clusters', 'networks', 'secrets', 'configs', 'volumes', 'services'] as const

/** Whether names in this table must be unique, ignoring case. */
export function isUniquelyNamed(table: TableName): table is (typeof uniquelyNamed)[number] {
  return uniquelyNamed.some((name) => name === table)
}

export function emptyTables(): TableSet {
  const tables = Object.entries(indexes).map(([name, rules]) => [name, new Table<never, string>(rules)])
  return Object.fromEntries(tables) as TableSet
}
