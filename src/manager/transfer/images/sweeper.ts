import { errorText } from '../../../model/errors.js'
import type { Node } from '../../../model/objects.js'
import { setHolder, acceptsImageCalls } from '../../../store/local-images.js'
import type { ImageContext } from './copy.js'
import type { ImageUse } from './plan.js'
import { imageCalls } from '../../../wire/calls/image-calls.js'

export const sweepEveryMs = 60_000
/** The interval for a node with an image that is unused, or that a prune would delete unnoticed. */
const soonMs = 10_000
const maxSweeps = 4

/** Periodically sends nodes the list of images in use, and records which images they still have. */
export class Sweeper {
  readonly #context: ImageContext
  readonly #wake: () => void
  readonly #stopped = new AbortController()
  readonly #running = new Set<string>()
  /** Monotonic time of each node's last sweep, by node ID. */
  readonly #sweptAtMs = new Map<string, number>()

  /** @param wake called each time a node's image cleanup finishes or fails. */
  constructor(context: ImageContext, wake: () => void) {
    this.#context = context
    this.#wake = wake
  }

  /**
   * Starts an image cleanup (sweep) on each node that is due for one. Covers the nodes known to have images, and all
   * managers, because images are built there.
   */
  startDue({ digests: used, exposed }: ImageUse): void {
    const { env, store } = this.#context
    const images = store.view.localImages.unsorted()
    const holders = new Set(images.flatMap((image) => image.holders))
    const urgent = new Set(
      images.flatMap(({ id, holders }) => (used.has(id) && !exposed.has(id) ? [] : holders)),
    )
    const nowMs = env.monotonicMs()
    for (const node of store.view.nodes.unsorted()) {
      const { id, role } = node
      if (!acceptsImageCalls(node) || (!holders.has(id) && role !== 'manager')) {
        this.#sweptAtMs.delete(id)
        continue
      }
      const dueMs = (this.#sweptAtMs.get(id) ?? -Infinity) + (urgent.has(id) ? soonMs : sweepEveryMs)
      if (nowMs < dueMs || this.#running.has(id) || this.#running.size >= maxSweeps) continue
      this.#running.add(id)
      void this.#sweep(node, [...used])
        .catch((error: unknown) => env.log.debug({ node: id, err: errorText(error) }, 'image sweep failed'))
        .finally(() => {
          this.#running.delete(id)
          this.#sweptAtMs.set(id, env.monotonicMs())
          this.#wake()
        })
    }
  }

  stop(): void {
    this.#stopped.abort()
  }

  async #sweep(node: Node, used: string[]): Promise<void> {
    const { calleeOf, store } = this.#context
    const before = store.view.localImages.unsorted()
    const { signal } = this.#stopped
    const held = new Set(await calleeOf(node.id).call(imageCalls.sweep, { used }, { signal }))
    const wrong = before.filter(({ id, holders }) => held.has(id) !== holders.includes(node.id))
    if (wrong.length === 0 || this.#stopped.signal.aborted) return
    await store.update((tx) => {
      for (const { id, holders } of wrong) {
        // If the store's record of whether this node has the image changed while we waited for the node's response, the
        // record is newer than the response, so leave it alone.
        const isSame = tx.localImages.get(id)?.holders.includes(node.id) === holders.includes(node.id)
        if (isSame) setHolder(tx, id, node.id, held.has(id))
      }
    })
  }
}
