import { Type, type Static } from 'typebox'
import {
  maxClientRoutes,
  maxRouterClients,
  type DataPathDescription,
  type DataPathEndpoint,
  type DataPathNetwork,
  type DataPathNode,
  type DataPathService,
} from '../model/networks/data-path.js'
import { encryptionPhases } from '../model/networks/encryption.js'
import { movePhases } from '../model/networks/tunnel-port.js'
import { schemes } from '../model/labels/http.js'
import type { Sites } from '../model/services/sites.js'
import { PortConfigSchema } from '../model/spec/index.js'
import { Id, Lines, WholeNumber } from './bounds.js'

/** The messages in which managers and agents exchange overlay network state. `model/networks/data-path.ts` defines the types. */

/** Size limits for the strings and warnings in a `DataPathDescription`. Agents truncate their reports to fit. */
export const maxDataPathTextLength = 1024
export const maxDataPathWarnings = 20
export const maxHostAddresses = 32
export const advertiseAddrPattern = /^[0-9a-fA-F.:[\]]{1,53}$/

/** Validated strictly, because nodes write addresses into commands and packet filters. */
const AddressSchema = Type.Union([Type.String({ format: 'ipv4' }), Type.String({ format: 'ipv6' })])
const PublicKeySchema = Type.Optional(Type.String({ pattern: '^[A-Za-z0-9+/]{43}=$' }))
const FlagSchema = Type.Optional(Type.Literal(true))
const Ipv4Schema = Type.String({ format: 'ipv4' })
const Ipv4SubnetSchema = Type.String({ pattern: '^[0-9./]{9,18}$' })

const RouterClientsSchema = Type.Optional(
  Type.Array(
    Type.Object({
      networkId: Id,
      address: Ipv4Schema,
      routes: Type.Array(Type.Object({ destination: Ipv4SubnetSchema, router: Type.Optional(Ipv4Schema) }), {
        maxItems: maxClientRoutes,
      }),
    }),
    { maxItems: maxRouterClients },
  ),
)

export const DataPathDescriptionSchema = Type.Unsafe<DataPathDescription>(
  Type.Object({
    addr: Type.Union([Type.Literal(''), AddressSchema]),
    localAddr: Type.Optional(AddressSchema),
    advertiseAddr: Type.Optional(Type.String({ pattern: advertiseAddrPattern.source })),
    gateway: Type.Optional(Type.String({ format: 'ipv4' })),
    hostAddresses: Type.Optional(Type.Array(AddressSchema, { maxItems: maxHostAddresses })),
    routedSubnets: Type.Optional(Type.Array(Ipv4SubnetSchema, { maxItems: maxHostAddresses })),
    routerClients: RouterClientsSchema,
    problem: Type.Optional(Lines(maxDataPathTextLength)),
    cause: Type.Optional(Type.Enum(['not-root', 'untried'])),
    ipv6: FlagSchema,
    publicKey: PublicKeySchema,
    encryption: Type.Optional(
      Type.Object({
        phase: Type.Enum([...encryptionPhases, ...movePhases]),
        unreachable: Type.Array(Id, { maxItems: maxDataPathWarnings }),
      }),
    ),
    simulated: FlagSchema,
    warnings: Type.Optional(Type.Array(Lines(maxDataPathTextLength), { maxItems: maxDataPathWarnings })),
    faults: Type.Optional(
      Type.Array(Type.Object({ text: Lines(maxDataPathTextLength), peerId: Type.Optional(Id) }), {
        maxItems: maxDataPathWarnings,
      }),
    ),
  }),
)

const NodeSchema = Type.Unsafe<DataPathNode>(
  Type.Object({
    id: Type.String(),
    index: Type.Integer({ minimum: 1, maximum: 65535 }),
    addr: AddressSchema,
    localAddr: Type.Optional(AddressSchema),
    ipv6: FlagSchema,
    publicKey: PublicKeySchema,
    routerClients: RouterClientsSchema,
    isKeyRetired: FlagSchema,
    simulated: FlagSchema,
  }),
)

const NetworkSchema = Type.Unsafe<DataPathNetwork>(
  Type.Object({
    id: Type.String(),
    name: Type.String(),
    vxlanId: Type.Integer({ minimum: 1, maximum: 2 ** 24 - 1 }),
    subnets: Type.Array(Type.Object({ subnet: Type.String(), gateway: AddressSchema })),
    ingress: Type.Boolean(),
    internal: Type.Boolean(),
    encrypted: Type.Boolean(),
    mtu: Type.Optional(Type.Integer()),
  }),
)

const prefix = { host: Type.String(), path: Type.String() }

const EndpointSchema = Type.Unsafe<DataPathEndpoint>(
  Type.Object({
    id: Type.String(),
    nodeId: Type.String(),
    serviceId: Type.Optional(Type.String()),
    addresses: Type.Array(AddressSchema),
    names: Type.Array(Type.String()),
    serving: Type.Boolean(),
    phase: Type.Optional(Type.Enum(['starting', 'started'])),
    isGivenUp: FlagSchema,
    ports: Type.Optional(Type.Array(PortConfigSchema)),
    publishOptions: Type.Optional(
      Type.Object({ ingress: Type.String(), publishAddr: Type.Array(Type.String()) }),
    ),
    missingAliases: Type.Optional(Type.Array(Type.String())),
    routes: Type.Optional(
      Type.Array(Type.Object({ ...prefix, port: Type.Integer(), scheme: Type.Optional(Type.Enum(schemes)) })),
    ),
    accessRules: Type.Optional(Type.Array(Type.String())),
    isAwaited: FlagSchema,
    createdMs: Type.Optional(Type.Number()),
    staleSinceMs: Type.Optional(Type.Number()),
    isProxy: FlagSchema,
  }),
)

const ServiceSchema = Type.Unsafe<DataPathService>(
  Type.Object({
    id: Type.String(),
    names: Type.Array(Type.String()),
    stack: Type.Optional(Type.String()),
    forcedUpdates: Type.Optional(Type.Number()),
    isOneContainer: Type.Optional(Type.Literal(true)),
    virtualIps: Type.Array(AddressSchema),
    ports: Type.Array(PortConfigSchema),
    options: Type.Object({
      balancing: Type.String(),
      idleMs: Type.Optional(Type.Number()),
      ingress: Type.String(),
      publishAddr: Type.Array(Type.String()),
    }),
  }),
)

/** The changes to one network's table, which lists the network's services and task endpoints. */
const NetworkChangeSchema = Type.Object({
  id: Type.String(),
  /** If present, the node discards its table for this network and starts a new one. */
  network: Type.Optional(NetworkSchema),
  endpoints: Type.Array(EndpointSchema),
  services: Type.Array(ServiceSchema),
  /** The IDs of the removed endpoints and services. */
  removed: Type.Array(Type.String()),
})
export type NetworkChange = Static<typeof NetworkChangeSchema>

const NetworkTablesSchema = Type.Object({
  type: Type.Literal('network-tables'),
  /**
   * A `complete` message replaces all of the node's network state. An `incremental` one is a delta against the revision
   * `appliesTo`.
   */
  kind: Type.Union([Type.Literal('complete'), Type.Literal('incremental')]),
  appliesTo: Type.Integer(),
  /** The Raft log index that the tables reflect. */
  revision: Type.Integer(),
  /** UDP port of the data path. */
  port: Type.Integer(),
  /** Only in a `complete` message. Absent means `off`. */
  encryption: Type.Optional(Type.Enum(encryptionPhases)),
  /** Only in a `complete` message, like `tunnelMove`. See `NetworkTables`. */
  tunnelPort: Type.Optional(Type.Integer()),
  tunnelMove: Type.Optional(Type.Enum(movePhases)),
  nodes: Type.Array(NodeSchema),
  removedNodes: Type.Array(Type.String()),
  networks: Type.Array(NetworkChangeSchema),
  removedNetworks: Type.Array(Type.String()),
})
export type NetworkTablesMessage = Static<typeof NetworkTablesSchema>

const SitesSchema = Type.Unsafe<Sites>(
  Type.Object({
    services: Type.Array(
      Type.Object({
        serviceId: Type.String(),
        name: Type.String(),
        prefixes: Type.Array(Type.Object({ ...prefix, redirectTo: Type.Optional(Type.String()) })),
        tls: Type.String(),
        allow: Type.Optional(Type.Array(Type.String())),
        auth: Type.Optional(Type.Array(Type.String())),
        accessRules: Type.Optional(Type.Array(Type.String())),
        balancing: Type.String(),
      }),
    ),
    trusted: Type.Array(Type.String()),
    protections: Type.Array(Type.String()),
    certificates: Type.Array(Type.Object({ chainPem: Type.String(), keyPem: Type.String() })),
    thumbprint: Type.String(),
    dashboard: Type.Optional(Type.Object({ host: Type.String(), cookiePrefixes: Type.Array(Type.String()) })),
  }),
)

/** The network messages from a manager to an agent. */
export const networkManagerSchemas = {
  'network-tables': NetworkTablesSchema,
  /**
   * Replaces the HTTP routes and TLS certificates for Skep's reverse proxies on this node. `sites` is absent once the
   * node's last proxy has stopped.
   */
  sites: Type.Object({ type: Type.Literal('sites'), sites: Type.Optional(SitesSchema) }),
}

/** The network messages from an agent to a manager. */
export const networkAgentSchemas = {
  /** Confirms that the node has applied this revision of the overlay network state to its kernel. */
  'network-ack': Type.Object({ type: Type.Literal('network-ack'), revision: WholeNumber }),
}
