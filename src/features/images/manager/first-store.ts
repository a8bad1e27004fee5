// A stack starts on a newly built image while only one manager's engine has it, because compressing the layers is slow.
// The leader then has that manager copy the image into its blob store, from which other nodes can fetch it.

import type { WorkQueue } from '../../../env/work-queue.js'
import { acceptsImageCalls, recordStorageNode, setPresence } from '../../../manager/policy/local-images.js'
import { errorText, hasCode, SwarmError } from '../../../model/errors.js'
import type { LocalImage } from '../../../model/objects.js'
import type { View } from '../../../store/store.js'
import { imageCalls } from '../calls.js'
import { listBuilders, type ImageUse } from './plan.js'
import { endTransfer, type ImageContext } from './transfer.js'

/**
 * Whether a deployment has started with an image that its manager is still storing. Meanwhile, the image does not count
 * as missing, and other nodes wait for it.
 */
export function isBeingStored(view: View, image: LocalImage | undefined): boolean {
  if (image === undefined) return false
  return listBuilders(view, image).some(
    ({ id, status }) => status.state !== 'down' && !(id in image.failures),
  )
}

/** Finds the images in use that no node has stored yet, and asks the manager whose engine has each one to store it. */
export function startFirstStores(context: ImageContext, queue: WorkQueue, use: ImageUse): void {
  const { view } = context.store
  queue.take()
  for (const image of view.localImages.unsorted()) {
    const { id } = image
    if (!use.digests.has(id) || queue.isRunning(id) || queue.isWaiting(id)) continue
    const node = listBuilders(view, image).find(acceptsImageCalls)
    if (node !== undefined) queue.run(id, (signal) => storeOnNode(context, image, node.id, signal))
  }
}

/** @throws {SwarmError} Unavailable, after recording the failure. The queue then retries. */
async function storeOnNode(
  { store, getCallee }: ImageContext,
  { id: digest, platform }: LocalImage,
  nodeId: string,
  signal: AbortSignal,
): Promise<void> {
  try {
    const { manifest } = await getCallee(nodeId).call(imageCalls.store, { image: digest }, { signal })
    await store.update((tx) => {
      recordStorageNode(tx, { digest, platform, manifest, nodeId })
      endTransfer(tx, digest, nodeId, undefined)
    })
  } catch (error) {
    if (signal.aborted) return
    await store.update((tx) => {
      endTransfer(tx, digest, nodeId, errorText(error))
      if (error instanceof Error && hasCode(error.cause, 'NotFound'))
        setPresence(tx, digest, 'cachedOn', nodeId, false)
    })
    throw new SwarmError('Unavailable', errorText(error), { cause: error })
  }
}
