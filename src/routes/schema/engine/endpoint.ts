import { int, list, stringMap, struct, text, texts } from '../../../model/spec/schema.js'
import { mapOf, nullable } from '../response.js'

/** Schemas of a container's network endpoints. Clients send the settings, and engines add the runtime state. */

const EndpointIPAMConfigSchema = struct(
  'EndpointIPAMConfig',
  {
    IPv4Address: text('Fixed IPv4 address, from a subnet that the network defines.'),
    IPv6Address: text('Fixed IPv6 address, from a subnet that the network defines.'),
    LinkLocalIPs: nullable(texts('Additional link-local addresses.')),
  },
  'Addresses that the container asks for. Without it, the network picks them.',
)

export const EndpointSettingsSchema = struct(
  'EndpointSettings',
  {
    IPAMConfig: nullable(EndpointIPAMConfigSchema),
    Links: nullable(texts('Legacy links to other containers, each `container:alias`.')),
    MacAddress: text('MAC address of the interface. Engines pick one if it is empty.'),
    Aliases: nullable(texts('Additional DNS names of the container in this network.')),
    DriverOpts: nullable(stringMap('Options for the network driver.')),
    GwPriority: int(
      'The network with the highest value provides the default gateway of the container. Since API 1.48.',
    ),
    NetworkID: text('ID of the network. Empty until the container has started.'),
    EndpointID: text('ID of the endpoint. Empty while the container is not running.'),
    Gateway: text('IPv4 gateway.'),
    IPAddress: text('IPv4 address. Empty while the container is not running.'),
    IPPrefixLen: int('Prefix length of the IPv4 subnet.'),
    IPv6Gateway: text('IPv6 gateway.'),
    GlobalIPv6Address: text('IPv6 address.'),
    GlobalIPv6PrefixLen: int('Prefix length of the IPv6 subnet.'),
    DNSNames: nullable(texts('All DNS names of the container in this network. Since API 1.44.')),
  },
  'The connection between one container and one network.',
)

export const NetworkingConfigSchema = struct(
  'NetworkingConfig',
  { EndpointsConfig: mapOf(EndpointSettingsSchema, 'Settings by the name of the network.') },
  'The networks that a new container joins.',
)

export const PortBindingSchema = struct(
  'PortBinding',
  {
    HostIp: text('Address on the host. Empty means all addresses.'),
    HostPort: text('Port on the host, as text. Empty means that the engine picks a free one.'),
  },
  'A port of the host that leads to a port of the container.',
)

export const portMap = (description: string) => mapOf(nullable(list(PortBindingSchema)), description)
