import type { Static } from 'typebox'
import { SwarmError } from '../../../model/errors.js'
import type { View } from '../../../store/store.js'
import type { CalleeOf } from '../../../wire/rpc/index.js'
import { imageCalls, type fetchBlobCall } from '../calls.js'
import type { ImageSource } from '../image-source.js'

interface BlobServer {
  readonly view: View
  readonly calleeOf: CalleeOf
  readonly images: Pick<ImageSource, 'readBlob'>
}

/**
 * Returns a holder's stream of a blob for the calling node. The holder checks that the blob belongs to the image.
 * @throws {SwarmError} PermissionDenied unless the leader is copying the image to the caller.
 */
export async function serveBlob(
  { view, calleeOf, images }: BlobServer,
  nodeIds: { readonly own: string; readonly caller: string },
  { image, blob, holder }: Static<typeof fetchBlobCall.request.schema>,
  signal: AbortSignal,
): Promise<AsyncIterable<Buffer>> {
  const { copies = {}, holders = [] } = view.localImages.get(image) ?? {}
  if (!Object.hasOwn(copies, nodeIds.caller))
    throw new SwarmError('PermissionDenied', `this node does not need the image ${image}`)
  if (!holders.includes(holder)) throw new SwarmError('NotFound', `node ${holder} no longer holds the image`)
  if (holder === nodeIds.own) return images.readBlob(image, blob)
  return (await calleeOf(holder).open(imageCalls.sendBlob, { image, blob }, { signal })).output
}
