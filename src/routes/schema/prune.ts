import { int64, list, text, texts, type Spec } from '../../model/spec/schema.js'
import { nodeRef } from './objects.js'
import { operation, definePlan } from './operation.js'
import { optional, responseStruct } from './response.js'

const KeptDataSchema = responseStruct(
  'KeptData',
  { volumeBytes: int64('Size of all volumes.'), buildCacheBytes: int64('Size of the build cache.') },
  'Data that Skep never removes. Absent if the engine takes too long to add it up.',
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

const PruneResultSchema = responseStruct(
  'PruneResult',
  {
    nodes: list(PrunedNodeSchema, 'The nodes that responded, sorted by name.'),
    errors: texts('The nodes that did not respond, and the images that could not be removed.'),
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
  summary: 'Remove the images that no service needs',
  description:
    'Removes only images that Skep pulled or stored itself. The current and the previous images of each service and stack stay. A manager prunes all nodes, and any other node only itself.',
  query: {
    node: text('Only this node. An ID or a name.'),
  },
  responses: { 200: { description: 'What was removed.', schema: PruneResultSchema } },
  errors: [404],
})

export const pruneOperations = [
  prune,
  definePlan('POST /skep/v1/prune/plan', 'Preview the removal of images', prune),
] as const
