import { Type } from 'typebox'
import { DigestSchema } from '../../model/images/local-images.js'
import type { Spec } from '../../model/spec/index.js'
import { defineCall, defineNodeCall, kilobytes, megabytes } from '../rpc/index.js'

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

/** Twice as many of the longest names still fit into a request. */
export const maxNeededNames = 250
const Names = Type.Array(Type.String({ maxLength: 512 }), { maxItems: maxNeededNames })

/** `images` are in the form of `imageKey`. */
const NeededQuerySchema = Type.Object({ volumes: Names, images: Names })
export type NeededQuery = Spec<typeof NeededQuerySchema>

const NeededVolumeSchema = Type.Object({
  name: Type.String(),
  /** Why the volume must stay even if a user names it. Without this, only a prune skips it. */
  refusal: Type.Optional(Type.String()),
})
export type NeededVolume = Spec<typeof NeededVolumeSchema>

const NeededObjectsSchema = Type.Object({
  volumes: Type.Array(NeededVolumeSchema),
  images: Type.Array(Type.String()),
})
export type NeededObjects = Spec<typeof NeededObjectsSchema>

/** A node asks the leader which of its volumes and images a client of Docker's API must not delete. */
export const findNeededCall = defineCall({
  name: 'find-needed',
  callers: ['manager', 'worker'],
  servedBy: 'manager',
  request: NeededQuerySchema,
  reply: NeededObjectsSchema,
  limits: { requestBytes: 256 * kilobytes, replyBytes: 4 * megabytes, timeoutMs: 5000, perPeer: 2 },
})
