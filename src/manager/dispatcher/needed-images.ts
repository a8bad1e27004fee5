import { imageKey } from '../../model/images/image-reference.js'
import { getLocalDigest } from '../../model/images/local-images.js'
import type { Tx, View } from '../../store/store.js'
import { setPresence } from '../policy/local-images.js'
import { listRecentSpecs } from '../policy/revisions.js'

/**
 * Returns those of `names` that a service runs or would roll back to. A node learns of no image that it does not name.
 * @param names in the form of `imageKey`, or the digests of stored images.
 */
export function listNeededImages(view: View, names: readonly string[]): string[] {
  const needed = new Set(
    listRecentSpecs(view).flatMap((spec) => [
      imageKey(spec.TaskTemplate?.ContainerSpec?.Image ?? ''),
      getLocalDigest(spec),
    ]),
  )
  return names.filter((name) => needed.has(name))
}

/** Records that a storage node has deleted images for `skep prune`. */
export function recordPruned(tx: Tx, nodeId: string, digests: readonly string[]): void {
  for (const digest of digests) {
    if (tx.localImages.get(digest)?.storedOn.includes(nodeId) !== true) continue
    setPresence(tx, digest, 'storedOn', nodeId, false)
    tx.update('localImages', digest, { wasPruned: true })
  }
}
