import type { WorkQueue } from '../../../env/work-queue.js'
import type { LocalImage, Node } from '../../../model/objects.js'
import { acceptsImageCalls, setPresence } from '../../../manager/policy/local-images.js'
import { imageCalls } from '../calls.js'
import type { ImageContext } from './transfer.js'
import { hasImages, listAllowedImages, listBuilders, type ImageUse } from './plan.js'

export const sweepEveryMs = 60_000
/** The shorter sweep interval for a node with an image that is unused, or whose service may have no running task. */
const soonMs = 10_000
/** The limit for sweeps that began in the last `soonMs`. Older ones do not count, because they may never end. */
const maxSweeps = 4

/**
 * The leader's garbage collection for images that Skep has copied between nodes. In a "sweep", it sends a node the list
 * of images in use. The node deletes the others, and reports which ones it still has.
 */
export class Sweeper {
  readonly #context: ImageContext
  /** Runs the sweeps, by node ID. A key is ready when its sweep has ended, so that the next node gets its turn. */
  readonly #queue: WorkQueue
  /** Monotonic time of each node's last sweep, by node ID. */
  readonly #sweptAtMs = new Map<string, number>()

  constructor(context: ImageContext, queue: WorkQueue) {
    this.#context = context
    this.#queue = queue
  }

  /**
   * Starts an image cleanup (sweep) on each node that is due for one. Covers the nodes known to have images, and all
   * managers, because images are built there.
   */
  startDue(use: ImageUse): void {
    const { env, store } = this.#context
    const images = store.view.localImages.unsorted()
    this.#queue.take()
    if (!hasImages(store.view)) return
    const listNodes = ({ storedOn, cachedOn }: LocalImage) => [...storedOn, ...cachedOn]
    const involved = new Set(images.flatMap(listNodes))
    const urgent = new Set(
      images.filter(({ id }) => !use.digests.has(id) || use.idle.has(id)).flatMap(listNodes),
    )
    const nowMs = env.monotonicMs()
    let budget = maxSweeps - this.#queue.startedWithin(soonMs)
    for (const node of store.view.nodes.unsorted()) {
      const { id, role } = node
      if (!acceptsImageCalls(node) || (!involved.has(id) && role !== 'manager')) {
        this.#sweptAtMs.delete(id)
        continue
      }
      const dueMs = (this.#sweptAtMs.get(id) ?? -Infinity) + (urgent.has(id) ? soonMs : sweepEveryMs)
      if (nowMs < dueMs || this.#queue.isRunning(id) || budget <= 0) continue
      budget--
      this.#queue.run(id, async (signal) => {
        await this.#sweep(node, use, signal).catch((error: unknown) =>
          env.log.debug({ node: id, err: error }, 'image sweep failed'),
        )
        this.#sweptAtMs.set(id, env.monotonicMs())
        this.#queue.add(id)
      })
    }
  }

  async #sweep(node: Node, use: ImageUse, signal: AbortSignal): Promise<void> {
    const { id: nodeId, role } = node
    const { digests, recent } = use
    const { store, getCallee } = this.#context
    const before = store.view.localImages.unsorted()
    // For an image without a storage node, an engine has the only copy.
    const unstored = before.filter(({ id, storedOn }) => digests.has(id) && storedOn.length === 0)
    const request = {
      used: [...listAllowedImages(store.view, use, node)],
      wanted: [...recent, ...unstored.map(({ id }) => id)],
    }
    const reply = await getCallee(nodeId).call(imageCalls.sweep, request, { signal })
    const storedManifests = new Set(reply.stored)
    // Undefined while the node's engine is down.
    const cachedDigests = reply.cached && new Set(reply.cached)

    const corrections: { image: LocalImage; field: 'storedOn' | 'cachedOn'; has: boolean }[] = []
    for (const image of before) {
      const wasStored = image.storedOn.includes(nodeId)
      // A worker cannot make itself a storage node. A false claim would keep other nodes from getting a copy.
      const mayStore = role === 'manager' || wasStored
      const isStored = mayStore && storedManifests.has(image.manifest ?? '')
      if (isStored !== wasStored) corrections.push({ image, field: 'storedOn', has: isStored })

      // The first store finds its image even without Skep's tag, and records the loss itself.
      const awaitsStore =
        digests.has(image.id) && listBuilders(store.view, image).some(({ id }) => id === nodeId)
      if (cachedDigests === undefined || awaitsStore) continue
      const isCached = cachedDigests.has(image.id)
      if (isCached !== image.cachedOn.includes(nodeId))
        corrections.push({ image, field: 'cachedOn', has: isCached })
    }
    if (corrections.length === 0 || signal.aborted) return
    await store.update((tx) => {
      for (const { image, field, has } of corrections)
        if (tx.localImages.get(image.id)?.manifest === image.manifest)
          setPresence(tx, image.id, field, nodeId, has)
    })
  }
}
