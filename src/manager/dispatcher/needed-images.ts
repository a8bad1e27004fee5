import { imageKey } from '../../model/images/image-reference.js'
import { getLocalDigest } from '../../model/images/local-images.js'
import type { Tx, View } from '../../store/store.js'
import { setPresence } from '../policy/local-images.js'
import { listRecentSpecs } from '../policy/revisions.js'

/**
 * Returns which of a node's images a service still runs or could roll back to. The node sends its list, instead of
 * getting all needed images, so that it cannot learn the names of other images.
 * @param names image references normalized by `imageKey`, or the digests of images that the swarm stores itself.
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

/** Records that `skep prune` has deleted a node's stored copies of these images. */
export function recordPruned(tx: Tx, nodeId: string, digests: readonly string[]): void {
  for (const digest of digests) {
    if (tx.localImages.get(digest)?.storedOn.includes(nodeId) !== true) continue
    setPresence(tx, digest, 'storedOn', nodeId, false)
    tx.update('localImages', digest, { wasPruned: true })
  }
}
