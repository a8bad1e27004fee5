import { Type } from 'typebox'
import { DigestSchema } from '../../model/images/local-images.js'
import type { Spec } from '../../model/spec/index.js'
import { defineNodeCall, kilobytes, megabytes } from '../rpc/index.js'

const Amount = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER })

const PruneReportSchema = Type.Object({
  /** The use of the disk with the engine's images, before the removal. Absent if the node cannot measure it. */
  usedPercent: Type.Optional(Type.Integer({ minimum: 0, maximum: 100 })),
  /** One name for each image that is removed from the engine. */
  images: Type.Array(Type.String({ maxLength: 512 })),
  /** The digests of the locally built images that are removed from Skep's own image store on the node. */
  builds: Type.Array(DigestSchema),
  /** The size of all images in Skep's own image store, before the removal. */
  storedBytes: Amount,
  containers: Amount,
  /** Measured after a removal. For a dry run, the size of the images' unshared layers. */
  freedBytes: Type.Optional(Amount),
  /** Sizes of what Skep never removes. Absent if the engine is too slow to add them up. */
  kept: Type.Optional(Type.Object({ volumeBytes: Amount, buildCacheBytes: Amount })),
  warnings: Type.Array(Type.String({ maxLength: 4096 })),
})
export type PruneReport = Spec<typeof PruneReportSchema>

/**
 * Runs `skep prune` on a node: removes the images that it has pulled or stored, and that no service needs. It is safe
 * to retry.
 */
export const pruneCall = defineNodeCall({
  name: 'prune',
  request: Type.Object({ dryRun: Type.Boolean() }),
  reply: PruneReportSchema,
  // Removing hundreds of large images takes minutes.
  limits: { requestBytes: kilobytes, replyBytes: megabytes, timeoutMs: 10 * 60_000, perPeer: 2 },
})
