import type { Readable } from 'node:stream'
import { Type } from 'typebox'
import type { FoundImage } from '../../model/local-images.js'
import { defineNodeCall, kilobytes, megabytes } from '../rpc/index.js'

const Digest = Type.String({ pattern: '^sha256:[0-9a-f]{64}$' })
const Image = Type.Object({ digest: Digest })

const limits = { requestBytes: kilobytes, replyBytes: kilobytes, timeoutMs: 120_000, perPeer: 8 }
/** An engine sends nothing while it prepares an export or unpacks an image. */
const stallMs = 10 * 60_000
const copyLimits = { ...limits, timeoutMs: stallMs }

/** RPCs that the leader sends to nodes about local images (see `NodeImages`). All are safe to retry. */
export const imageCalls = {
  check: defineNodeCall({ name: 'check-image', request: Image, reply: Type.Boolean(), limits }),
  send: defineNodeCall({
    name: 'send-image',
    request: Image,
    reply: Type.Null(),
    limits: copyLimits,
    streams: { output: true, stallMs },
  }),
  receive: defineNodeCall({
    name: 'receive-image',
    request: Image,
    reply: Type.Null(),
    limits: copyLimits,
    streams: { input: true, stallMs },
  }),
  sweep: defineNodeCall({
    name: 'sweep-images',
    request: Type.Object({ used: Type.Array(Digest) }),
    reply: Type.Array(Digest),
    limits: { ...limits, requestBytes: 4 * megabytes, replyBytes: 512 * kilobytes },
  }),
}

/** Reads images directly from a manager's own engine, without a tunnel. */
export interface ImageSource {
  find(reference: string, keep: boolean): Promise<Pick<FoundImage, 'digest' | 'platform'> | undefined>
  save(digest: string, signal: AbortSignal): Promise<Readable>
}
