import { imageKey } from '../../model/images/image-reference.js'
import { getLocalDigest } from '../../model/images/local-images.js'
import { listLiveReleases } from '../../model/services/releases.js'
import type { Tx, View } from '../../store/store.js'
import { setPresence } from '../policy/local-images.js'
import { listRecentSpecs } from '../releases/revisions.js'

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

/** Returns which of these images a service may start from now, and names without a digest. @param names see above. */
export function listUnpinnedImages(view: View, names: readonly string[]): string[] {
  const releases = view.services.unsorted().flatMap(listLiveReleases)
  const needed = new Set(releases.map(({ spec }) => imageKey(spec.TaskTemplate?.ContainerSpec?.Image ?? '')))
  return names.filter((name) => needed.has(name) && !name.includes('@'))
}

/** Records that `skep prune` has deleted a node's stored copies of these images. */
export function recordPruned(tx: Tx, nodeId: string, digests: readonly string[]): void {
  for (const digest of digests) {
    if (tx.localImages.get(digest)?.storedOn.includes(nodeId) !== true) continue
    setPresence(tx, digest, 'storedOn', nodeId, false)
    tx.update('localImages', digest, { wasPruned: true })
  }
}
