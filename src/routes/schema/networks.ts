import {
  ipamConfigFields,
  NetworkConfigReferenceSchema,
  networkFields,
  NetworkSpecSchema,
} from '../../model/spec/index.js'
import {
  example,
  flag,
  float64,
  int,
  list,
  stringMap,
  struct,
  text,
  texts,
  uint64,
} from '../../model/spec/schema.js'
import { responseStruct, mapOf, nullable, oneOf, optional, time } from './response.js'
import { EndpointSettingsSchema } from './engine/endpoint.js'
import { filtersArgument, operation } from './operation.js'

export const networkScopes = ['swarm', 'global', 'local'] as const

export const NetworkIPAMConfigSchema = responseStruct(
  'NetworkIPAMConfig',
  {
    Subnet: optional(ipamConfigFields.Subnet),
    IPRange: optional(ipamConfigFields.IPRange),
    Gateway: optional(ipamConfigFields.Gateway),
    AuxiliaryAddresses: optional(ipamConfigFields.AuxiliaryAddresses),
  },
  'A subnet of a network.',
)

export const NetworkIPAMSchema = responseStruct(
  'NetworkIPAM',
  {
    Driver: text('Driver that manages the addresses.'),
    Options: nullable(stringMap('Options of this driver.')),
    Config: nullable(list(NetworkIPAMConfigSchema, 'Subnets of the network.')),
  },
  'Subnets of a network, and how containers get their addresses.',
)

export const EndpointResourceSchema = responseStruct(
  'EndpointResource',
  {
    Name: text('Name of the container.'),
    EndpointID: text('ID of the connection between container and network.'),
    MacAddress: example('02:42:0a:1e:00:03', text('MAC address of the container on this network.')),
    IPv4Address: example('10.30.0.3/24', text('IPv4 address, with the prefix length of the subnet.')),
    IPv6Address: text('IPv6 address, with the prefix length of the subnet. Empty if there is none.'),
  },
  'A container on a network.',
)

const summary = {
  Name: text('Name of the network.'),
  Id: example(
    'eayiysomk9uxnm6to3ktxm67o',
    text('ID of the network: 25 characters for networks of the swarm, 64 hexadecimal digits for others.'),
  ),
  Created: time('Time at which the network was created.'),
  Scope: oneOf(networkScopes, 'Whether the network belongs to the swarm or to this host.'),
  Driver: text('Network driver, such as `overlay` or `bridge`.'),
  EnableIPv4: flag('The network has IPv4 addresses.'),
  EnableIPv6: flag('The network has IPv6 addresses.'),
  IPAM: NetworkIPAMSchema,
  Internal: networkFields.Internal,
  Attachable: networkFields.Attachable,
  Ingress: networkFields.Ingress,
  ConfigFrom: NetworkConfigReferenceSchema,
  ConfigOnly: networkFields.ConfigOnly,
  Options: nullable(stringMap('Options of the network driver.')),
  Labels: nullable(stringMap('Labels of the network.')),
}

export const NetworkSummarySchema = responseStruct('NetworkSummary', summary, 'A network in a list.')

export const PeerInfoSchema = responseStruct(
  'PeerInfo',
  {
    Name: example('kfilofok43d2', text('Beginning of the node’s ID.')),
    IP: example('192.0.2.10', text('IP address of the node for traffic between containers.')),
  },
  'A node with containers on a network of the swarm.',
)

export const NetworkTaskInfoSchema = responseStruct(
  'NetworkTaskInfo',
  {
    Name: text('Name of the task.'),
    EndpointID: text('ID of the connection between the task and the network.'),
    EndpointIP: text('IP address of the task on this network.'),
    Info: stringMap('More about the task, such as the IP address of its node.'),
  },
  'A task on a network.',
)

export const ServiceInfoSchema = responseStruct(
  'ServiceInfo',
  {
    VIP: text('Virtual IP address of the service on this network. Empty in mode `dnsrr`.'),
    Ports: texts('Published ports.'),
    LocalLBIndex: int('Number of the load balancer on this node. For debugging.'),
    Tasks: list(NetworkTaskInfoSchema, 'Running tasks of the service.'),
  },
  'A service on a network.',
)

export const SubnetStatusSchema = responseStruct(
  'SubnetStatus',
  {
    IPsInUse: uint64('Number of addresses in use, including those that are always reserved.'),
    // A float, because a large IPv6 subnet has up to 2^64 - 1 addresses, which overflows an int64.
    DynamicIPsAvailable: float64('Number of addresses left for containers.'),
  },
  'Use of a subnet.',
)

export const IPAMStatusSchema = responseStruct(
  'IPAMStatus',
  { Subnets: optional(mapOf(SubnetStatusSchema, 'Use of each subnet, by its CIDR notation.')) },
  'Use of a network’s addresses.',
)

export const NetworkStatusSchema = responseStruct(
  'NetworkStatus',
  { IPAM: optional(IPAMStatusSchema) },
  'The current state of a network.',
)

export const NetworkInspectSchema = responseStruct(
  'NetworkInspect',
  {
    ...summary,
    Containers: nullable(
      mapOf(
        EndpointResourceSchema,
        'Containers of this host on the network, by their IDs. null if the network does not reach this host.',
      ),
    ),
    Peers: optional(
      list(PeerInfoSchema, 'Nodes that have containers on the network. Only for networks of the swarm.'),
    ),
    Services: optional(
      mapOf(
        ServiceInfoSchema,
        'Services on the network, by name. Only for networks of the swarm, and with `verbose=true`.',
      ),
    ),
    Status: optional(NetworkStatusSchema),
  },
  'A network in detail.',
)

export const NetworkCreateResultSchema = responseStruct(
  'NetworkCreateResult',
  { Id: text('ID of the new network.'), Warning: text('Something that may be unexpected. Usually empty.') },
  'The new network.',
)

export const NetworkPruneResultSchema = responseStruct(
  'NetworkPruneResult',
  { NetworksDeleted: nullable(texts('Names of the removed networks. null if there are none.')) },
  'The networks that have been removed.',
)

export const NetworkConnectRequestSchema = struct(
  'NetworkConnectRequest',
  {
    Container: text('ID or name of the container.'),
    EndpointConfig: EndpointSettingsSchema,
  },
  'The container to connect.',
)

export const NetworkDisconnectRequestSchema = struct(
  'NetworkDisconnectRequest',
  {
    Container: text('ID or name of the container.'),
    Force: flag('Disconnects the container even if it no longer exists or does not respond.'),
  },
  'The container to disconnect.',
)

export const networkOperations = {
  list: operation({
    route: 'GET /networks',
    role: 'discover',
    id: 'NetworkList',
    summary: 'List networks',
    description:
      'Lists the networks of this host. On a manager, the list also contains the networks of the swarm.',
    query: { filters: filtersArgument('`id`, `name`, `driver`, `scope`, `label`, `type`, `dangling`') },
    responses: { 200: { description: 'The networks.', schema: list(NetworkSummarySchema) } },
  }),
  inspect: operation({
    route: 'GET /networks/{id}',
    role: 'view',
    hasSlashes: true,
    id: 'NetworkInspect',
    summary: 'Inspect a network',
    description: 'Finds networks of this host and, on a manager, networks of the swarm.',
    query: {
      verbose: flag('Adds `Services` for a network of the swarm.'),
      scope: text('Only finds networks of this scope: `local` or `swarm`.'),
    },
    responses: { 200: { description: 'The network.', schema: NetworkInspectSchema } },
  }),
  create: operation({
    route: 'POST /networks/create',
    role: 'deploy',
    id: 'NetworkCreate',
    summary: 'Create a network',
    description:
      'A network with the driver `overlay` or the scope `swarm` belongs to the swarm. Only managers can create it. Any other network belongs to this host.',
    body: NetworkSpecSchema,
    responses: { 201: { description: 'The network has been created.', schema: NetworkCreateResultSchema } },
    errors: [404, 409, 501],
  }),
  remove: operation({
    route: 'DELETE /networks/{id}',
    role: 'deploy',
    hasSlashes: true,
    id: 'NetworkDelete',
    summary: 'Remove a network',
    description: 'Refused while containers or services use the network.',
    responses: { 204: 'The network has been removed.' },
  }),
  prune: operation({
    route: 'POST /networks/prune',
    role: 'admin',
    since: '1.25',
    id: 'NetworkPrune',
    summary: 'Remove unused networks',
    description: 'Removes the networks that no container and no service uses.',
    query: { filters: filtersArgument('`until`, `label`, `label!`') },
    responses: { 200: { description: 'The removed networks.', schema: NetworkPruneResultSchema } },
  }),
  connect: operation({
    route: 'POST /networks/{id}/connect',
    role: 'admin',
    id: 'NetworkConnect',
    summary: 'Connect a container to a network',
    description: 'A network of the swarm must be attachable.',
    body: NetworkConnectRequestSchema,
    responses: { 200: 'The container is connected.' },
  }),
  disconnect: operation({
    route: 'POST /networks/{id}/disconnect',
    role: 'admin',
    id: 'NetworkDisconnect',
    summary: 'Disconnect a container from a network',
    description: 'The container keeps its other networks.',
    body: NetworkDisconnectRequestSchema,
    responses: { 200: 'The container is disconnected.' },
  }),
}
