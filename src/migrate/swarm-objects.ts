// Schemas of the swarm objects that the Engine API returns. They are the same for Docker and Skep.
import Type, { type Static, type TProperties, type TSchema } from 'typebox'
import { filtersQuery, type ListFilters } from '../model/filters.js'
import { joinedNetworks } from '../model/networks/joined-networks.js'
import { parseServiceName, parseSlot } from '../model/volumes/local-volumes.js'
import { Shape } from '../model/validation/shape.js'
import {
  ConfigSpecSchema,
  EndpointSpecSchema,
  GenericResourceSchema,
  NetworkSpecSchema,
  NodeDescriptionSchema,
  NodeSpecSchema,
  PortConfigSchema,
  SecretSpecSchema,
  ServiceSpecSchema,
  SwarmSpecSchema,
  TaskSpecSchema,
  type Spec,
} from '../model/spec/index.js'
import { stringMap } from '../model/spec/schema.js'
import { parseTime } from '../model/text/time.js'
import { tolerating } from '../client/client.js'
import type { DockerApi } from './docker-api.js'

const text = Type.String()
const integer = Type.Integer({ format: 'int64' })
/** A struct whose fields Go omits if they are empty. */
const partial = <P extends TProperties>(fields: P) => Type.Partial(Type.Object(fields))
const optional = <P extends TProperties>(fields: P) => partial(fields).properties
const VersionSchema = partial({ Index: integer })
const head = { ID: text, Version: VersionSchema, CreatedAt: text, UpdatedAt: text }

const SwarmSchema = Type.Object({
  ...head,
  Spec: SwarmSpecSchema,
  TLSInfo: Type.Object({ TrustRoot: text }),
  RootRotationInProgress: Type.Boolean(),
  JoinTokens: Type.Object({ Worker: text, Manager: text }),
  ...optional({ DefaultAddrPool: Type.Array(text), SubnetSize: integer, DataPathPort: integer }),
})

const NodeSchema = Type.Object({
  ...head,
  Spec: NodeSpecSchema,
  Description: NodeDescriptionSchema,
  Status: partial({ State: text, Addr: text }),
  ManagerStatus: Type.Optional(partial({ Reachability: text, Addr: text })),
})

const ServiceSchema = Type.Object({
  ...head,
  Spec: ServiceSpecSchema,
  ...optional({
    PreviousSpec: ServiceSpecSchema,
    Endpoint: partial({
      Spec: EndpointSpecSchema,
      Ports: Type.Array(PortConfigSchema),
      VirtualIPs: Type.Array(partial({ NetworkID: text, Addr: text })),
    }),
    UpdateStatus: partial({ State: text, StartedAt: text, CompletedAt: text, Message: text }),
    JobStatus: partial({ JobIteration: VersionSchema, LastExecution: text }),
  }),
})

const AttachedNetworkSchema = Type.Object({
  ID: text,
  Spec: partial({
    DriverConfiguration: partial({ Options: stringMap() }),
    IPAMOptions: partial({ Configs: Type.Array(partial({ Subnet: text, Range: text, Gateway: text })) }),
  }),
})

const TaskSchema = Type.Object({
  ...head,
  Spec: TaskSpecSchema,
  DesiredState: text,
  Status: Type.Object({
    State: text,
    Timestamp: text,
    ...optional({
      Message: text,
      Err: text,
      ContainerStatus: partial({ ContainerID: text, PID: integer, ExitCode: integer }),
    }),
  }),
  ...optional({
    ServiceID: text,
    Slot: integer,
    NodeID: text,
    NetworksAttachments: Type.Array(
      Type.Object({ Network: AttachedNetworkSchema, Addresses: Type.Optional(Type.Array(text)) }),
    ),
    GenericResources: Type.Array(GenericResourceSchema),
    JobIteration: VersionSchema,
  }),
})

const NetworkSchema = Type.Object({ Id: text, Created: text, ...NetworkSpecSchema.properties })
const SecretSchema = Type.Object({ ...head, Spec: SecretSpecSchema })
const ConfigSchema = Type.Object({ ...head, Spec: ConfigSpecSchema })

export type ApiNode = Spec<typeof NodeSchema>
export type ApiService = Spec<typeof ServiceSchema>
export type ApiTask = Spec<typeof TaskSchema>
export type ApiNetwork = Spec<typeof NetworkSchema>

export interface SwarmObjects {
  readonly swarm: Spec<typeof SwarmSchema>
  /** `SWMKEY-1-…`, or empty without autolock. */
  readonly unlockKey: string
  readonly nodes: readonly ApiNode[]
  readonly services: readonly ApiService[]
  readonly tasks: readonly ApiTask[]
  readonly networks: readonly ApiNetwork[]
  /** The swarm-scoped `host` and `bridge` networks, if a current or previous spec names them. Lists omit them. */
  readonly predefinedNetworks: readonly ApiNetwork[]
  readonly secrets: readonly Spec<typeof SecretSchema>[]
  readonly configs: readonly Spec<typeof ConfigSchema>[]
}

/** Records which node holds the local volumes of a service's replica. */
export interface ReplicaData {
  readonly service: string
  readonly slot: number
  readonly nodeId: string
}

export interface SkepSwarm {
  readonly objects: SwarmObjects
  /** Sorted by slot number, lowest first. */
  readonly replicaData: readonly ReplicaData[]
}

const arrayShape = <S extends TSchema>(schema: S) => new Shape(Type.Array(schema))
const shapes = {
  swarm: new Shape(SwarmSchema),
  unlockKey: new Shape(Type.Object({ UnlockKey: text })),
  node: new Shape(NodeSchema),
  nodes: arrayShape(NodeSchema),
  services: arrayShape(ServiceSchema),
  tasks: arrayShape(TaskSchema),
  network: new Shape(NetworkSchema),
  networks: arrayShape(NetworkSchema),
  secrets: arrayShape(SecretSchema),
  configs: arrayShape(ConfigSchema),
  nodeVolumes: new Shape(
    partial({ volumes: Type.Array(Type.Object({ nodeId: text, users: Type.Array(text) })) }),
  ),
}

export const readNode = (api: DockerApi, id: string): Promise<ApiNode> => api.get(`/nodes/${id}`, shapes.node)

export const readNodes = (api: DockerApi): Promise<readonly ApiNode[]> => api.get('/nodes', shapes.nodes)

export const readServices = (api: DockerApi, filters: ListFilters = {}): Promise<readonly ApiService[]> =>
  api.get(`/services?${filtersQuery(filters)}`, shapes.services)

export const readTasks = (api: DockerApi, filters: ListFilters = {}): Promise<readonly ApiTask[]> =>
  api.get(`/tasks?${filtersQuery(filters)}`, shapes.tasks)

export const readUnlockKey = async (api: DockerApi): Promise<string> =>
  (await api.get('/swarm/unlockkey', shapes.unlockKey)).UnlockKey

/** Reads all swarm objects from a manager. Throws the same errors as `DockerApi.get`. */
export async function readSwarmObjects(api: DockerApi): Promise<SwarmObjects> {
  const swarm = await api.get('/swarm', shapes.swarm)
  const [unlockKey, nodes, services, tasks, allNetworks, secrets, configs] = await Promise.all([
    readUnlockKey(api),
    readNodes(api),
    readServices(api),
    readTasks(api),
    api.get('/networks', shapes.networks),
    api.get('/secrets', shapes.secrets),
    api.get('/configs', shapes.configs),
  ])
  const networks = allNetworks.filter(({ Scope }) => Scope === 'swarm')
  const specs = services.flatMap(({ Spec, PreviousSpec = {} }) => [Spec, PreviousSpec])
  const unlisted = new Set(specs.flatMap(joinedNetworks).flatMap(({ Target }) => Target ?? []))
  for (const { Id } of networks) unlisted.delete(Id)
  const inspected: (Static<typeof NetworkSchema> | undefined)[] = await Promise.all(
    // Ignore a 404, because a service's `PreviousSpec` may refer to a network that has since been removed.
    [...unlisted].map((id) => tolerating([404], api.get(`/networks/${id}?scope=swarm`, shapes.network))),
  )
  const predefinedNetworks = inspected.filter((network) => network !== undefined)
  return { swarm, unlockKey, nodes, services, tasks, networks, predefinedNetworks, secrets, configs }
}

/**
 * Asks skepd which node holds each replica's volumes. This can take many seconds, because the nodes also measure the
 * volumes.
 */
export async function readReplicaData(skepd: DockerApi): Promise<readonly ReplicaData[]> {
  const { volumes = [] } = await skepd.get('/skep/v1/volumes', shapes.nodeVolumes)
  const nodeIds = new Map(volumes.flatMap(({ nodeId, users }) => users.map((replica) => [replica, nodeId])))
  const replicas: ReplicaData[] = []
  for (const [replica, nodeId] of nodeIds) {
    const slot = parseSlot(replica)
    if (slot !== undefined) replicas.push({ service: parseServiceName(replica), slot, nodeId })
  }
  return replicas.sort((a, b) => a.slot - b.slot)
}

export const getHostname = ({ ID, Description }: ApiNode): string => Description.Hostname ?? ID

export const isDesired = ({ DesiredState }: ApiTask): boolean => ['ready', 'running'].includes(DesiredState)

/** Whether a node has the task, and has not reported its end. */
export const isActive = ({ Status }: ApiTask): boolean =>
  /^(assigned|accepted|preparing|ready|starting|running)$/.test(Status.State)

export const isRunning = ({ Status, DesiredState }: ApiTask): boolean =>
  Status.State === 'running' && ['running', 'complete'].includes(DesiredState)

/** Sorts tasks, oldest first. */
export const byAge = (tasks: readonly ApiTask[]): readonly ApiTask[] =>
  tasks.toSorted((a, b) => (parseTime(a.CreatedAt) ?? 0) - (parseTime(b.CreatedAt) ?? 0))

/** Sets the availability of the given nodes to `to`. Skips nodes whose current availability is not `from`. */
export async function setAvailability(
  api: DockerApi,
  nodeIds: readonly string[] | 'all',
  [from, to]: readonly ['active', 'pause'] | readonly ['pause', 'active'],
): Promise<void> {
  const chosen = (await readNodes(api)).filter(
    ({ ID, Spec }) => Spec.Availability === from && (nodeIds === 'all' || nodeIds.includes(ID)),
  )
  await Promise.all(
    chosen.map(({ ID, Version, Spec }) =>
      api.send('POST', `/nodes/${ID}/update?version=${Version.Index}`, { ...Spec, Availability: to }),
    ),
  )
}
