// The RPCs that copy images between nodes without a registry. A few "storage nodes" keep each image as OCI blobs in
// skepd's own blob store, and other nodes load it from there into their engine. An image is named by the digest of its
// config. A "pinned" image is a registry's `NAME@DIGEST`, which a node asks for after a failed pull.

import { Type, type Static } from 'typebox'
import { DigestSchema as Digest } from '../../model/images/local-images.js'
import type { Spec } from '../../model/spec/index.js'
import { defineCall, defineNodeCall, kilobytes, megabytes } from '../../wire/rpc/index.js'

/** A node responds to `transfer-image` within this time, even if it is still copying. */
export const transferPollMs = 2000
/**
 * The chunk size of blob streams. With the RPC layer's default size, receiving a blob takes a quarter more CPU time.
 */
export const blobChunkBytes = megabytes

const NodeId = Type.String({ maxLength: 64 })
const Bytes = Type.Integer({ minimum: 0, maximum: 2 ** 40 })
const Digests = Type.Array(Digest)

const TransferRequestSchema = Type.Object({
  image: Digest,
  manifest: Type.Optional(Digest),
  /** Where the image goes: into the engine, into the blob store (which makes the node a storage node), or both. */
  into: Type.Enum(['engine', 'store', 'both']),
  /** The ID of the storage node to fetch from. Without it, the node uses only what it has, or replies `missing`. */
  source: Type.Optional(NodeId),
})
export type TransferRequest = Static<typeof TransferRequestSchema>

const TransferStateSchema = Type.Object({
  state: Type.Enum(['running', 'done', 'missing']),
  doneBytes: Bytes,
  totalBytes: Bytes,
})
export type TransferState = Static<typeof TransferStateSchema>

const RequestStateSchema = Type.Object({
  ...TransferStateSchema.properties,
  /** The digest of the image's config, once a storage node has the image. */
  image: Type.Optional(Digest),
})
export type RequestState = Static<typeof RequestStateSchema>

/** An index has one manifest for each platform, and an engine keeps only those that it has pulled. */
export const maxOfferedManifests = 8

const ImageOfferSchema = Type.Object({
  /** The image's ID in the node's engine. */
  id: Digest,
  /** The registry's index and manifests in base64, as far as the engine has kept them. */
  manifests: Type.Array(Type.String(), { maxItems: maxOfferedManifests }),
})
export type ImageOffer = Spec<typeof ImageOfferSchema>

const small = { requestBytes: kilobytes, replyBytes: kilobytes }

/** Calls from managers to nodes about local images (see `NodeImages`). All are safe to retry. */
export const imageCalls = {
  /** Starts a transfer, or waits for the one that is already running. */
  transfer: defineNodeCall({
    name: 'transfer-image',
    request: TransferRequestSchema,
    reply: TransferStateSchema,
    limits: { ...small, timeoutMs: 20_000, perPeer: 32 },
  }),
  /** Copies an image from the node's engine into its blob store, or waits if the node is already doing that. */
  store: defineNodeCall({
    name: 'store-image',
    request: Type.Object({ image: Digest }),
    reply: Type.Object({ manifest: Digest }),
    limits: { ...small, timeoutMs: 60 * 60_000, perPeer: 256 },
  }),
  sendBlob: defineNodeCall({
    name: 'send-blob',
    request: Type.Object({ image: Digest, blob: Digest }),
    reply: Type.Null(),
    // Far more than one node can use, so that slow nodes leave capacity for the others.
    limits: { ...small, timeoutMs: 20_000, perPeer: 128 },
    streams: { output: true, stallMs: 60_000, chunkBytes: blobChunkBytes },
  }),
  /**
   * Asks whether the node's engine has a pinned image. `nameHash` is the `hashImageName` of its `NAME@DIGEST`.
   * `cacheKey` finds a copy that came from another node, and so has lost that name.
   */
  offer: defineNodeCall({
    name: 'offer-image',
    request: Type.Object({ nameHash: Digest, cacheKey: Digest }),
    reply: Type.Union([ImageOfferSchema, Type.Null()]),
    limits: { ...small, replyBytes: megabytes, timeoutMs: 10_000, perPeer: 8 },
  }),
  /** Streams an image of the engine as the archive of `docker save`. */
  export: defineNodeCall({
    name: 'export-image',
    request: Type.Object({ id: Digest }),
    reply: Type.Null(),
    // Docker's classic store writes the whole archive to its disk before it sends the first byte.
    limits: { ...small, timeoutMs: 10 * 60_000, perPeer: 4 },
    streams: { output: true, stallMs: 5 * 60_000 },
  }),
  /**
   * Removes the blobs of images that are not `used`, and the engine's images that are not `wanted`. `stored` lists the
   * manifests of the remaining blobs. `cached` lists the remaining images of the engine, unless it is down.
   */
  sweep: defineNodeCall({
    name: 'sweep-images',
    request: Type.Object({ used: Digests, wanted: Digests }),
    reply: Type.Object({ stored: Digests, cached: Type.Optional(Digests) }),
    limits: { requestBytes: 4 * megabytes, replyBytes: megabytes, timeoutMs: 120_000, perPeer: 1 },
  }),
}

/** A node fetches a blob from the storage node `source` through a manager, because only managers can call workers. */
export const fetchBlobCall = defineCall({
  name: 'fetch-blob',
  callers: ['manager', 'worker'],
  servedBy: 'manager',
  request: Type.Object({ image: Digest, blob: Digest, source: NodeId }),
  reply: Type.Null(),
  // `perPeer` is more than one stack's transfers can use, so that other stacks are not blocked.
  limits: { ...small, timeoutMs: 30_000, perPeer: 32 },
  streams: { output: true, stallMs: 90_000, chunkBytes: blobChunkBytes },
})

/** A node asks the leader for an image, and repeats the call while the state is `running`. See `ImageSupply`. */
export const requestImageCall = defineCall({
  name: 'request-image',
  callers: ['manager', 'worker'],
  servedBy: 'manager',
  request: Type.Object({ key: Digest }),
  reply: RequestStateSchema,
  limits: { ...small, timeoutMs: 20_000, perPeer: 16 },
})
