import { ResourcesSchema } from './resources.js'
import { base64, example, int64, list, stringMap, struct, text, word, type Spec } from './schema.js'
import { PlatformSchema } from './task-spec.js'
import { TopologySchema } from './volume-spec.js'

const availabilityText =
  'Whether the node runs tasks: `active` accepts new ones, `pause` keeps only those that it has, `drain` moves them to other nodes.'

/** Schema of the `Availability` field in swarm init and join requests, which sets the node's initial availability. */
export const firstAvailability = word(
  ['active', 'pause', 'drain'],
  `${availabilityText} If empty, \`active\`.`,
)

export const NodeSpecSchema = struct(
  'NodeSpec',
  {
    Name: text('Optional name besides the host name. The CLI does not show it.'),
    Labels: stringMap(
      'Labels for placement constraints: `node.labels.NAME`. Only managers can set them.',
      'always',
    ),
    Role: word(['worker', 'manager'], 'Desired role. Changing it promotes or demotes the node.'),
    Availability: word(['active', 'pause', 'drain'], availabilityText),
  },
  'The settings of a node that users can change.',
)
export type NodeSpec = Spec<typeof NodeSpecSchema>

export const PluginDescriptionSchema = struct(
  'PluginDescription',
  {
    Type: example('Network', text('`Network`, `Volume`, `Log`, `Authorization`, `Csi` or `Runtime`.')),
    Name: example('overlay', text('Name of the driver or plugin.')),
  },
  'A driver or plugin of a node’s engine.',
)

export const EngineDescriptionSchema = struct(
  'EngineDescription',
  {
    EngineVersion: text('Version of the engine.'),
    Labels: stringMap(
      'Labels for placement constraints: `engine.labels.NAME`. Set with the flag `--label` of the daemon.',
    ),
    Plugins: list(PluginDescriptionSchema, 'Drivers and plugins that tasks on this node can use.'),
  },
  'The engine that runs the containers of a node.',
)

export const TLSInfoSchema = struct(
  'TLSInfo',
  {
    TrustRoot: text('Root certificates that the node trusts, in PEM format.'),
    CertIssuerSubject: base64('Subject of the CA that issued the certificate: DER, in base64.'),
    CertIssuerPublicKey: base64('Public key of this CA: DER, in base64.'),
  },
  'The certification authority of the swarm, as a node knows it.',
)
export type TLSInfo = Spec<typeof TLSInfoSchema>

export const NodeCSIInfoSchema = struct(
  'NodeCSIInfo',
  {
    PluginName: text('Name of the CSI plugin.'),
    NodeID: text('ID that the plugin uses for this node. It is not the ID in the swarm.'),
    MaxVolumesPerNode: int64('Maximum number of volumes of this plugin on the node. 0 means no limit.'),
    AccessibleTopology: TopologySchema,
  },
  'A CSI plugin on a node, which mounts volumes of the swarm.',
)

export const NodeDescriptionSchema = struct(
  'NodeDescription',
  {
    Hostname: text('Host name. It serves as name of the node in the API.'),
    Platform: PlatformSchema,
    Resources: ResourcesSchema,
    Engine: EngineDescriptionSchema,
    TLSInfo: TLSInfoSchema,
    CSIInfo: list(NodeCSIInfoSchema, 'CSI plugins on the node.'),
  },
  'What a node reports about itself.',
)
export type NodeDescription = Spec<typeof NodeDescriptionSchema>
