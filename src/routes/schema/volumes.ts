import { Type } from 'typebox'
import {
  ClusterVolumeSpecSchema,
  TopologySchema,
  VolumeCreateOptionsSchema,
  VolumeUpdateOptionsSchema,
} from '../../model/spec/index.js'
import { flag, int64, list, stringMap, text, texts } from '../../model/spec/schema.js'
import { responseStruct, nullable, oneOf, optional, time } from './response.js'
import { head, nodeId } from './objects.js'
import { filtersArgument, operation, versionArgument } from './operation.js'

const VolumePublishStatusSchema = responseStruct(
  'PublishStatus',
  {
    NodeID: nodeId,
    State: oneOf(
      ['pending-publish', 'published', 'pending-node-unpublish', 'pending-controller-unpublish'],
      'Progress of the connection: requested, established, or being removed, first on the node and then in the storage system.',
    ),
    PublishContext: optional(stringMap('What the CSI plugin tells the node about the connection.')),
  },
  'Connection of a volume to a node.',
)

const ClusterVolumeInfoSchema = responseStruct(
  'ClusterVolumeInfo',
  {
    CapacityBytes: optional(int64('Size in bytes. Absent if the plugin does not know it.')),
    VolumeContext: optional(stringMap('What the CSI plugin tells the nodes about the volume.')),
    VolumeID: optional(text('ID that the plugin uses for the volume. It is not the ID in the swarm.')),
    AccessibleTopology: optional(
      list(TopologySchema, 'From where the volume is reachable. If absent, from everywhere.'),
    ),
  },
  'What the CSI plugin reports about a volume that it has created.',
)

export const ClusterVolumeSchema = responseStruct(
  'ClusterVolume',
  {
    ...head,
    Spec: ClusterVolumeSpecSchema,
    PublishStatus: optional(
      list(VolumePublishStatusSchema, 'Nodes that use the volume, or are about to start or stop using it.'),
    ),
    Info: optional(ClusterVolumeInfoSchema),
  },
  'What the swarm knows about one of its volumes.',
)

const VolumeUsageDataSchema = responseStruct(
  'VolumeUsageData',
  {
    Size: int64('Disk space that the volume uses, in bytes. -1 means not known.'),
    RefCount: int64('Number of containers that mount the volume. -1 means not known.'),
  },
  'How much of this host a volume uses.',
)

export const VolumeSchema = responseStruct(
  'Volume',
  {
    ClusterVolume: optional(ClusterVolumeSchema),
    CreatedAt: optional(time('Time at which the volume was created.')),
    Driver: text('Volume driver, or the CSI plugin of a volume of the swarm.'),
    Labels: nullable(stringMap('Labels of the volume.')),
    Mountpoint: text('Path of the volume on this host. Empty for volumes of the swarm.'),
    Name: text('Name of the volume.'),
    Options: nullable(stringMap('Options of the driver.')),
    Scope: oneOf(['local', 'global'], 'Whether the volume belongs to this host or to the swarm.'),
    Status: optional(
      Type.Record(Type.String(), Type.Unknown(), {
        description:
          'What the volume driver reports. A volume of the swarm has `Errors` while calls of its CSI plugin fail.',
      }),
    ),
    UsageData: optional(nullable(VolumeUsageDataSchema)),
  },
  'A volume of this host or of the swarm.',
)

const VolumeListResultSchema = responseStruct(
  'VolumeListResult',
  {
    Volumes: list(VolumeSchema, 'The volumes.'),
    Warnings: nullable(texts('Why volumes may be missing from the list. null if it is complete.')),
  },
  'A list of volumes.',
)

export const volumeOperations = {
  list: operation({
    route: 'GET /volumes',
    role: 'view',
    id: 'VolumeList',
    summary: 'List volumes',
    description:
      'Lists the volumes of this host. On a manager, the list also contains the volumes of the swarm.',
    query: { filters: filtersArgument('`name`, `driver`, `label`, `dangling`') },
    responses: { 200: { description: 'The volumes.', schema: VolumeListResultSchema } },
  }),
  inspect: operation({
    route: 'GET /volumes/{id}',
    role: 'view',
    hasSlashes: true,
    id: 'VolumeInspect',
    summary: 'Inspect a volume',
    description: 'Finds volumes of this host and, on a manager, volumes of the swarm.',
    responses: { 200: { description: 'The volume.', schema: VolumeSchema } },
  }),
  create: operation({
    route: 'POST /volumes/create',
    role: 'admin',
    id: 'VolumeCreate',
    summary: 'Create a volume',
    description:
      'Creates a volume of this host or, with `ClusterVolumeSpec`, of the swarm. A CSI plugin creates the storage of such a volume afterwards.',
    body: VolumeCreateOptionsSchema,
    responses: { 201: { description: 'The volume has been created.', schema: VolumeSchema } },
    errors: [404, 409, 503],
  }),
  update: operation({
    route: 'PUT /volumes/{id}',
    role: 'admin',
    hasSlashes: true,
    since: '1.42',
    id: 'VolumeUpdate',
    summary: 'Update a volume of the swarm',
    description: 'Changes the availability. Other members of the body are ignored.',
    query: { version: versionArgument },
    required: ['version'],
    body: VolumeUpdateOptionsSchema,
    responses: { 200: 'The volume has been updated.' },
    errors: [503],
  }),
  remove: operation({
    route: 'DELETE /volumes/{id}',
    role: 'admin',
    hasSlashes: true,
    id: 'VolumeDelete',
    summary: 'Remove a volume',
    description:
      'Deletes the data of the volume. Refused while a container uses it, or while it has the data of a service.',
    query: {
      force: flag(
        'Does not fail if the volume does not exist. Also removes a volume of the swarm that is in use.',
      ),
    },
    responses: { 204: 'The volume has been removed.' },
    errors: [409],
  }),
}
