import { flag, int64, list, text, texts, type Spec } from '../../model/spec/schema.js'
import { LeftoverSchema } from './local-volumes.js'
import { nodeRef } from './objects.js'
import { operation, definePlan } from './operation.js'
import { optional, responseStruct } from './response.js'

const KeptDataSchema = responseStruct(
  'KeptData',
  { volumeBytes: int64('Size of all volumes.'), buildCacheBytes: int64('Size of the build cache.') },
  'Data that a prune keeps, apart from some leftovers. Absent if the engine takes too long to add it up.',
)

const PrunedNodeSchema = responseStruct(
  'PrunedNode',
  {
    ...nodeRef,
    usedPercent: optional(
      int64('Use of the disk with the images before the request: of bytes or of inodes.'),
    ),
    images: list(text('A name of an image, or its ID.'), 'The images that were removed, or would be.'),
    builds: list(
      text("The digest of an image's config."),
      "The built images that were deleted from Skep's own data, or would be.",
    ),
    storedBytes: int64("Size of all built images in Skep's own data before the request."),
    containers: int64(
      'Number of containers of ended tasks. They are removed only from a node that is low on disk space.',
    ),
    freedBytes: optional(
      int64('The disk space that was freed. For a dry run, an estimate that leaves out shared layers.'),
    ),
    kept: optional(KeptDataSchema),
  },
  'What was removed from one node.',
)

const PrunedLeftoverSchema = responseStruct(
  'PrunedLeftover',
  {
    name: text('Name of the volume, or the path of a bind mount.'),
    ...nodeRef,
    sizeBytes: optional(int64('Bytes in its files, without holes. Absent if unknown.')),
    leftover: LeftoverSchema,
    keptBecause: optional(text('Why it stays. Absent if it was deleted, or would be.')),
    mayBeNeeded: optional(
      flag(
        'True if the swarm may still need it, for example because the copy in use is out of reach. False if it stays only because its files may be unique.',
      ),
    ),
  },
  'A leftover, and what the prune has done with it.',
)

const PruneResultSchema = responseStruct(
  'PruneResult',
  {
    nodes: list(PrunedNodeSchema, 'The nodes that responded, sorted by name.'),
    leftovers: optional(
      list(PrunedLeftoverSchema, 'Sorted by name. Absent if this node is no manager, or has no leader.'),
    ),
    warnings: optional(texts('Why `leftovers` may be incomplete.')),
    errors: texts('The nodes that did not respond, and the images and volumes that could not be removed.'),
  },
  'What was removed from the nodes.',
)
export type PruneResult = Spec<typeof PruneResultSchema>

const prune = operation({
  route: 'POST /skep/v1/prune',
  role: 'admin',
  tag: 'Node',
  id: 'Prune',
  stability: 'experimental',
  repeats: 'unchecked',
  summary: 'Remove the images and leftovers that nothing needs',
  description:
    'Removes only images that Skep pulled or stored itself. The current and the previous images of each service and stack stay. Deletes a leftover volume only if it provably holds nothing unique. A manager prunes all nodes, and any other node only its own images.',
  query: {
    node: text('Only this node. An ID or a name.'),
  },
  responses: { 200: { description: 'What was removed.', schema: PruneResultSchema } },
  errors: [404],
})

export const pruneOperations = [
  prune,
  definePlan('POST /skep/v1/prune/plan', 'Preview the removal of images and leftovers', prune),
] as const
