import { example, int64, list, stringMap, struct, text, texts, word, type Spec } from './schema.js'

export const TopologySchema = struct(
  'Topology',
  {
    Segments: example(
      { 'com.example/zone': 'eu-1' },
      stringMap('Segments by domain, as the CSI plugin defines them.'),
    ),
  },
  'A part of the infrastructure from which a volume is reachable, such as a zone.',
)

export const TopologyRequirementSchema = struct(
  'TopologyRequirement',
  {
    Requisite: list(TopologySchema, 'The volume must be reachable from at least one of these.'),
    Preferred: list(TopologySchema, 'Where the volume should be reachable from, the most important first.'),
  },
  'From where a volume must be reachable.',
)

export const CapacityRangeSchema = struct(
  'CapacityRange',
  {
    RequiredBytes: int64('Minimum size in bytes. 0 means no minimum.'),
    LimitBytes: int64('Maximum size in bytes. 0 means no maximum.'),
  },
  'Size of the volume to create.',
)

export const VolumeSecretSchema = struct(
  'Secret',
  {
    Key: text('Name under which the plugin expects the secret.'),
    Secret: text('Name or ID of the secret. Responses have the ID.'),
  },
  'A secret that the CSI plugin needs for a volume.',
  { componentName: 'ClusterVolumeSecret' },
)

export const TypeMountSchema = struct(
  'TypeMount',
  {
    FsType: example('ext4', text('File system. If empty, the plugin chooses.')),
    MountFlags: example(['noatime'], texts('Mount options.')),
  },
  'Access to the volume as a file system.',
)

export const TypeBlockSchema = struct('TypeBlock', {}, 'Access to the volume as a block device.')

export const AccessModeSchema = struct(
  'AccessMode',
  {
    Scope: word(
      ['single', 'multi'],
      'Whether one node or several can use the volume at the same time. If empty, `single`.',
    ),
    Sharing: word(
      ['none', 'readonly', 'onewriter', 'all'],
      'Which tasks can share the volume: only one, several that read, several of which one writes, or all. If empty, `none`.',
    ),
    MountVolume: TypeMountSchema,
    BlockVolume: TypeBlockSchema,
  },
  'How tasks use the volume. Either `MountVolume` or `BlockVolume` is required.',
)

export const ClusterVolumeSpecSchema = struct(
  'ClusterVolumeSpec',
  {
    Group: text('Group of interchangeable volumes. Mounts select any of them with the source `group:NAME`.'),
    AccessMode: AccessModeSchema,
    AccessibilityRequirements: TopologyRequirementSchema,
    CapacityRange: CapacityRangeSchema,
    Secrets: list(VolumeSecretSchema, 'Secrets that the CSI plugin needs.'),
    Availability: word(
      ['active', 'pause', 'drain'],
      '`active` accepts new tasks, `pause` keeps only those that use the volume already, `drain` moves them away from it. If empty, `active`.',
    ),
  },
  'A volume of the swarm, which a CSI plugin creates and connects to the node of each task.',
)
export type ClusterVolumeSpec = Spec<typeof ClusterVolumeSpecSchema>
export type Topology = Spec<typeof TopologySchema>

export const VolumeCreateOptionsSchema = struct(
  'VolumeCreateOptions',
  {
    Name: text('Name of the volume. If absent, the engine generates one. Volumes of the swarm need one.'),
    Driver: text('Volume driver, or the CSI plugin of a volume of the swarm. If empty, `local`.'),
    DriverOpts: example(
      { type: 'nfs', o: 'addr=192.0.2.30,rw', device: ':/exports/data' },
      stringMap('Options of the driver.'),
    ),
    Labels: stringMap('Labels of the volume.'),
    ClusterVolumeSpec: ClusterVolumeSpecSchema,
  },
  'A volume to create.',
)
export type VolumeCreateOptions = Spec<typeof VolumeCreateOptionsSchema>

export const VolumeUpdateOptionsSchema = struct(
  'VolumeUpdateOptions',
  { Spec: ClusterVolumeSpecSchema },
  'The new settings of a volume of the swarm.',
)
