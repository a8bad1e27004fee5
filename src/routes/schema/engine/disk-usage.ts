import { Type } from 'typebox'
import { int64, texts } from '../../../model/spec/schema.js'
import { responseStruct, nullable, optional } from '../response.js'
import { filtersArgument, operation } from '../operation.js'
import { relayedRoutes } from './routes.js'

const usageSchema = (kind: string, title: string) =>
  optional(
    responseStruct(
      title,
      {
        ActiveCount: int64(`Number of ${kind} in use.`),
        TotalCount: int64(`Number of ${kind}.`),
        Reclaimable: int64('Disk space that a prune would free, in bytes.'),
        TotalSize: int64('Disk space in use, in bytes.'),
      },
      `Disk usage of ${kind}.`,
    ),
  )

const DiskUsageSchema = responseStruct(
  'DiskUsage',
  {
    ImageUsage: usageSchema('images', 'ImageDiskUsage'),
    ContainerUsage: usageSchema('containers', 'ContainerDiskUsage'),
    VolumeUsage: usageSchema('volumes', 'VolumeDiskUsage'),
    BuildCacheUsage: usageSchema('build cache records', 'BuildCacheDiskUsage'),
  },
  'Disk usage of the engine, by kind. Contains only the kinds that the request names.',
)

const VolumePruneResultSchema = responseStruct(
  'VolumePruneResult',
  {
    VolumesDeleted: nullable(texts('Names of the deleted volumes.')),
    SpaceReclaimed: int64('Freed disk space, in bytes.'),
  },
  'The volumes that a prune removed.',
)

export const diskUsageOperations = {
  systemDataUsage: operation({
    ...relayedRoutes.diskUsage,
    id: 'SystemDataUsage',
    summary: 'Get disk usage',
    description:
      'Sums up the disk space that containers, images, volumes and the build cache use on this host.',
    query: {
      type: Type.Array(Type.String({ enum: ['container', 'image', 'volume', 'build-cache'] }), {
        description: 'Return only these kinds. The default is all of them.',
      }),
    },
    responses: { 200: { description: 'The disk usage.', schema: DiskUsageSchema } },
  }),
  volumePrune: operation({
    ...relayedRoutes.pruneVolumes,
    id: 'VolumePrune',
    summary: 'Remove unused volumes of this host',
    description:
      'Removes anonymous volumes that no container uses. Volumes of the swarm stay, and so does the data of services.',
    query: { filters: filtersArgument('`all` (`true` also removes named volumes), `label`, `label!`') },
    responses: { 200: { description: 'The removed volumes.', schema: VolumePruneResultSchema } },
  }),
}
