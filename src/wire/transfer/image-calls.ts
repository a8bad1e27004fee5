import type { Readable } from 'node:stream'
import { Type } from 'typebox'
import type { FoundImage } from '../../model/local-images.js'
import { defineCall } from './calls.js'

const Digest = Type.String({ pattern: '^sha256:[0-9a-f]{64}$' })
const Image = Type.Object({ digest: Digest })

/** RPCs that the leader sends to nodes about local images (see `NodeImages`). All are safe to retry. */
export const imageCalls = {
  check: defineCall('check-image', Image, Type.Boolean()),
  send: defineCall('send-image', Image, Type.Null()),
  receive: defineCall('receive-image', Image, Type.Null()),
  sweep: defineCall('sweep-images', Type.Object({ used: Type.Array(Digest) }), Type.Array(Digest)),
}

/** Reads images directly from a manager's own engine, without a tunnel. */
export interface ImageSource {
  find(reference: string, keep: boolean): Promise<Pick<FoundImage, 'digest' | 'platform'> | undefined>
  save(digest: string, signal: AbortSignal): Promise<Readable>
}
