import { backoffMs } from '../../../env/backoff.js'
import { errorText } from '../../../model/errors.js'
import { localDigestOfTask, usesLocalImage } from '../../../model/local-images.js'
import type { Node } from '../../../model/objects.js'
import { TaskState } from '../../../model/task-state.js'
import { setHolder, acceptsImageCalls } from '../../../store/local-images.js'
import type { Loop, LoopFactory } from '../../../store/loop.js'
import type { Commit, Tx } from '../../../store/store.js'
import { ImageCopy, type ImageContext } from './copy.js'
import { awaitedDigest, imageUse, desiredCopies, type ImageUse } from './plan.js'
import { SharedExports } from './shared-exports.js'
import { Sweeper } from './sweeper.js'

/**
 * Limits on concurrent image transfers, which all pass through the leader. Transfers made only for redundancy (`spare`)
 * have a lower limit, to leave room for those that a task or an update needs.
 */
const maxCopies = { task: 4, update: 4, spare: 2 } as const
const copyBackoff = { firstMs: 2000, maxMs: 60_000 }
/**
 * Tasks that wait for an image are rejected after this many failed attempts to copy it. The retries give nodes time to
 * reconnect after an election.
 */
const failuresUntilRejection = 3
/**
 * How long to trust a successful image copy. If a task on the target node is still preparing after this time, the
 * leader checks again whether the node has the image.
 */
const confirmedForMs = 5000
const tickEveryMs = 1000

/** The result of the last attempt to copy one image to one node. */
interface Outcome {
  /** Number of consecutive failures. 0 after a success. */
  readonly failures: number
  /** The earliest monotonic time for the next attempt. */
  readonly nextAtMs: number
}

/** Copies local images to the nodes that need them. The transfers are slow, so they run in the background. */
class ImageLoop implements Loop {
  readonly name = 'local images'
  hasWork = false
  readonly #context: ImageContext
  readonly #wake: () => void
  readonly #sweeper: Sweeper
  /** The image transfers in progress, keyed by image digest and target node (`keyOf`), as is `#outcomes`. */
  readonly #copies = new Map<string, ImageCopy>()
  readonly #outcomes = new Map<string, Outcome>()
  #use: ImageUse | undefined
  #cancelTimer: () => void = () => undefined

  constructor(context: ImageContext, wake: () => void) {
    this.#context = context
    this.#wake = wake
    this.#sweeper = new Sweeper(context, wake)
  }

  start(): void {
    this.hasWork = true
  }

  onCommit({ changes }: Commit): void {
    const hasImages = this.#context.store.view.localImages.size > 0
    for (const change of changes) {
      if (mayChangeUse(change)) this.#use = undefined
      if (!hasImages) continue
      const task = change.table === 'tasks' ? change.after : undefined
      this.hasWork ||=
        change.table !== 'tasks' || (task !== undefined && localDigestOfTask(task) !== undefined)
    }
  }

  async tick(): Promise<void> {
    this.hasWork = false
    this.#cancelTimer()
    const { env, store } = this.#context
    const { view } = store
    for (const copy of this.#copies.values()) {
      // Aborts transfers to or from an unavailable node, because a tunnel to a frozen or unplugged node just hangs.
      const nodes = copy.nodeIds.map((id) => view.nodes.get(id))
      if (nodes.some((node) => node === undefined || !acceptsImageCalls(node))) copy.abort()
    }
    if (view.localImages.size === 0) return
    this.#cancelTimer = env.after(tickEveryMs, this.#wake)
    const use = (this.#use ??= imageUse(view))
    this.#startCopies(use)
    this.#sweeper.startDue(use)
    await this.#dropRecords(use)
  }

  stop(): void {
    this.#cancelTimer()
    this.#sweeper.stop()
    for (const copy of this.#copies.values()) copy.abort()
  }

  #startCopies(use: ImageUse): void {
    const { env, store } = this.#context
    const nowMs = env.monotonicMs()
    // Drop the results of old attempts. Keep them well past their retry time, so that the backoff is not reset early.
    for (const [key, { nextAtMs }] of this.#outcomes)
      if (nowMs > nextAtMs + 10 * copyBackoff.maxMs) this.#outcomes.delete(key)
    const failuresOf = (digest: string, nodeId: string) =>
      this.#outcomes.get(keyOf(digest, nodeId))?.failures ?? 0
    for (const { digest, nodeId, reason } of desiredCopies(store.view, use, failuresOf)) {
      const key = keyOf(digest, nodeId)
      const node = store.view.nodes.get(nodeId)
      const isDue = nowMs >= (this.#outcomes.get(key)?.nextAtMs ?? 0)
      if (node === undefined || !isDue || this.#copies.has(key) || this.#copies.size >= maxCopies[reason])
        continue
      void this.#copy(digest, node)
    }
  }

  async #copy(digest: string, node: Node): Promise<void> {
    const { env, store } = this.#context
    const key = keyOf(digest, node.id)
    const copy = new ImageCopy(this.#context, digest, node)
    this.#copies.set(key, copy)
    try {
      await copy.run()
      this.#outcomes.set(key, { failures: 0, nextAtMs: env.monotonicMs() + confirmedForMs })
    } catch (error) {
      if (copy.isAborted) return
      const failures = (this.#outcomes.get(key)?.failures ?? 0) + 1
      const delayMs = backoffMs(copyBackoff, failures)
      this.#outcomes.set(key, { failures, nextAtMs: env.monotonicMs() + delayMs })
      const reason = errorText(error)
      env.log.warn({ image: digest, node: node.id, err: reason }, 'cannot copy an image; retrying later')
      // A failed write is ignored, because it means lost leadership and the next leader retries the copy.
      await Promise.allSettled([
        store.update((tx) => {
          noteFailure(tx, digest, node.id, reason)
          if (failures >= failuresUntilRejection) rejectTasks(tx, digest, node.id, reason)
        }),
      ])
    } finally {
      this.#copies.delete(key)
      this.#wake()
    }
  }

  /**
   * Cleans up the store's image records: deletes references to nodes that have left the swarm, and deletes a record
   * once its image is unused and no node has it.
   */
  async #dropRecords({ digests }: ImageUse): Promise<void> {
    const { store } = this.#context
    const { view } = store
    for (const { id, version, holders, failures } of view.localImages.unsorted()) {
      const gone = [...holders, ...Object.keys(failures)].find(
        (nodeId) => view.nodes.get(nodeId) === undefined,
      )
      if (gone === undefined && (holders.length > 0 || digests.has(id))) continue
      await store.update((tx) => {
        if (gone !== undefined) setHolder(tx, id, gone, false)
        else if (tx.localImages.get(id)?.version === version && !imageUse(tx).digests.has(id))
          tx.remove('localImages', id)
      })
    }
  }
}

/** Whether a change may alter the set of images in use. Recomputing that set reads all services and revisions. */
function mayChangeUse(change: Commit['changes'][number]): boolean {
  if (change.table !== 'services' && change.table !== 'revisions') return change.table === 'deployments'
  return [change.before, change.after].some(
    (object) =>
      object !== undefined &&
      (usesLocalImage(object.spec.Labels) ||
        ('previousSpec' in object && usesLocalImage(object.previousSpec?.Labels))),
  )
}

function keyOf(digest: string, nodeId: string): string {
  return `${digest} ${nodeId}`
}

function noteFailure(tx: Tx, digest: string, nodeId: string, reason: string): void {
  const failures = tx.localImages.get(digest)?.failures
  if (failures === undefined || failures[nodeId] === reason) return
  tx.update('localImages', digest, { failures: { ...failures, [nodeId]: reason } })
}

/** Rejects the tasks that wait for an image, as a failed pull would, so that their restart policy applies. */
function rejectTasks(tx: Tx, digest: string, nodeId: string, reason: string): void {
  for (const task of tx.tasks.by('node', nodeId)) {
    if (awaitedDigest(task) !== digest) continue
    const err = `No such image: ${task.spec.ContainerSpec?.Image ?? digest} (${reason})`
    tx.update('tasks', task.id, {
      status: {
        state: TaskState.Rejected,
        message: 'preparing',
        err,
        timestampMs: tx.nowMs,
        appliedAtMs: tx.clusterMs,
      },
    })
  }
}

export function imageLoop(calleeOf: ImageContext['calleeOf'], own: ImageContext['own']): LoopFactory {
  return (env, store, wake) => {
    const exports = new SharedExports(env, (digest, signal) => own.images.save(digest, signal))
    return new ImageLoop({ env, store, calleeOf, own, exports }, wake)
  }
}
