import { example, flag, list, stringMap, struct, text, type Spec } from './schema.js'

/** The IPAM configuration fields that API requests and responses share. */
export const ipamConfigFields = {
  Subnet: example('10.30.0.0/24', text('Subnet in CIDR notation.')),
  IPRange: example(
    '10.30.0.128/25',
    text('Part of the subnet, in CIDR notation, from which containers get their addresses.'),
  ),
  Gateway: example('10.30.0.1', text('IP address of the gateway.')),
  AuxiliaryAddresses: example(
    { printer: '10.30.0.5' },
    stringMap('Addresses that no container gets because other devices use them, by name.'),
  ),
}

export const IPAMConfigSchema = struct(
  'IPAMConfig',
  ipamConfigFields,
  'One subnet of a network. An empty `Subnet` takes a free one from the address pools.',
)
export type IPAMConfig = Spec<typeof IPAMConfigSchema>

export const IPAMSchema = struct(
  'IPAM',
  {
    Driver: text('Driver that manages the addresses. If empty, `default`.'),
    Options: stringMap('Options of this driver.'),
    Config: list(
      IPAMConfigSchema,
      'Subnets of the network. If empty, the network gets a free subnet from the address pools.',
    ),
  },
  'How a network gets its subnets and addresses (IP address management).',
)
export type IPAM = Spec<typeof IPAMSchema>

export const NetworkConfigReferenceSchema = struct(
  'ConfigReference',
  { Network: text('Name of a network that was created with `ConfigOnly`. Empty if there is none.') },
  'The configuration-only network that a network takes its settings from.',
  { componentName: 'NetworkConfigReference' },
)

/** The fields that requests and responses have in common. */
export const networkFields = {
  Internal: flag('Isolates the network from the outside: containers only reach each other.'),
  Attachable: flag('Allows containers that belong to no service to join a network of the swarm.'),
  Ingress: flag('Makes the network the routing mesh, which carries published ports. A swarm has only one.'),
  ConfigOnly: flag(
    'The network only holds settings for others, which name it in `ConfigFrom`. Containers cannot join it.',
  ),
}

export const NetworkSpecSchema = struct(
  'CreateRequest',
  {
    Name: text('Name of the network. Networks of the swarm need a unique one.'),
    Driver: example(
      'overlay',
      text(
        'Network driver. `overlay` creates a network of the swarm. If empty, `bridge`, which creates a network of this host.',
      ),
    ),
    Scope: example(
      'swarm',
      text(
        '`swarm` creates a network of the swarm with a driver that is local by default, such as `macvlan`.',
      ),
    ),
    ...networkFields,
    ConfigFrom: NetworkConfigReferenceSchema,
    EnableIPv4: flag('Gives the network IPv4 addresses. If absent, true.', 'pointer'),
    EnableIPv6: flag('Gives the network IPv6 addresses. If absent, false.', 'pointer'),
    IPAM: IPAMSchema,
    Options: stringMap('Options of the network driver.'),
    Labels: stringMap('Labels of the network.'),
  },
  'A network to create.',
  { componentName: 'NetworkCreateRequest' },
)
export type NetworkSpec = Spec<typeof NetworkSpecSchema>
