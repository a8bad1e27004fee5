import { backoffMs } from '../../../env/backoff.js'
import { errorText } from '../../../model/errors.js'
import { localDigestOfTask, usesLocalImage } from '../../../model/local-images.js'
import { TaskState } from '../../../model/task-state.js'
import { acceptsImageCalls, awaitedDigest, setPresence } from '../../policy/local-images.js'
import type { Loop, LoopFactory } from '../../loop/loop.js'
import type { Commit, Tx } from '../../../store/store.js'
import { endCopy, ImageCopy, type ImageContext } from './copy.js'
import { imageUse, desiredCopies, type DesiredCopy, type ImageUse } from './plan.js'
import { Sweeper } from './sweeper.js'

/** Two copies at a time let a small image pass a large one. */
const maxCopiesPerNode = 2
/**
 * Spreads the load of many copies on the holders. A copy counts only during its first `startMs`, so that slow or silent
 * nodes cannot use up the limit.
 */
const maxStarting = 16
const startMs = 5000
/** A node whose copy for a holder has run this long becomes the last choice as a holder. */
const slowMs = 60_000
/** One more node may overtake a slow holder. Without a limit, a large image would spread to every node. */
const maxNewHolders = 2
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
  readonly #copies = new Set<ImageCopy>()
  /** By `keyOf`. */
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
      // Aborts transfers to or from an unavailable node, without waiting for their timeouts.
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
    const failuresOf = (copy: DesiredCopy) => this.#outcomes.get(keyOf(copy))?.failures ?? 0
    let room =
      maxStarting - [...this.#copies].filter(({ startedAtMs }) => nowMs - startedAtMs < startMs).length
    const toHolders = [...this.#copies].filter(({ desired }) => desired.into === 'store')
    const slow = new Set(
      toHolders.flatMap(({ desired, startedAtMs }) => (nowMs - startedAtMs > slowMs ? desired.nodeId : [])),
    )
    for (const desired of desiredCopies(store.view, use, failuresOf, slow)) {
      if (room <= 0) return
      const newHolders = toHolders.filter((copy) => copy.desired.image === desired.image)
      if (desired.into === 'store' && newHolders.length >= maxNewHolders) continue
      if (nowMs < (this.#outcomes.get(keyOf(desired))?.nextAtMs ?? 0)) continue
      const running = this.#copiesTo(desired.nodeId)
      // A copy for a holder leaves the second place to a task.
      const limit =
        desired.into === 'store' && running.some(({ into }) => into === 'store') ? 1 : maxCopiesPerNode
      if (running.length >= limit || running.some(({ image }) => image === desired.image)) continue
      room--
      void this.#copy(desired)
    }
  }

  #copiesTo(nodeId: string): readonly DesiredCopy[] {
    return [...this.#copies].flatMap(({ desired }) => (desired.nodeId === nodeId ? desired : []))
  }

  async #copy(desired: DesiredCopy): Promise<void> {
    const { env, store } = this.#context
    const { image, nodeId, into } = desired
    const key = keyOf(desired)
    const copy = new ImageCopy(this.#context, desired)
    this.#copies.add(copy)
    try {
      await copy.run()
      this.#outcomes.set(key, { failures: 0, nextAtMs: env.monotonicMs() + confirmedForMs })
    } catch (error) {
      if (copy.isAborted) return
      const failures = (this.#outcomes.get(key)?.failures ?? 0) + 1
      const delayMs = backoffMs(copyBackoff, failures)
      this.#outcomes.set(key, { failures, nextAtMs: env.monotonicMs() + delayMs })
      const reason = errorText(error)
      env.log.warn({ image, node: nodeId, err: reason }, 'cannot copy an image; retrying later')
      // A failed write is ignored, because it means lost leadership and the next leader retries the copy.
      await Promise.allSettled([
        store.update((tx) => {
          endCopy(tx, image, nodeId, reason)
          if (into === 'engine' && failures >= failuresUntilRejection) rejectTasks(tx, image, nodeId, reason)
        }),
      ])
    } finally {
      this.#copies.delete(copy)
      this.#wake()
    }
  }

  /**
   * Cleans up the store's image records: deletes references to nodes that have left the swarm and to copies that no
   * longer run, and deletes a record once its image is unused and no node has it.
   */
  async #dropRecords({ digests }: ImageUse): Promise<void> {
    const { store } = this.#context
    const { view } = store
    for (const { id, version, holders, cachedOn, copies, failures } of view.localImages.unsorted()) {
      const nodeIds = [...holders, ...cachedOn]
      const gone = [...nodeIds, ...Object.keys(failures)].filter(
        (nodeId) => view.nodes.get(nodeId) === undefined,
      )
      const hasEnded = (nodeId: string) => !this.#copiesTo(nodeId).some(({ image }) => image === id)
      const ended = Object.keys(copies).filter(hasEnded)
      const isUnused = nodeIds.length === 0 && !digests.has(id)
      if (gone.length + ended.length === 0 && !isUnused) continue
      await store.update((tx) => {
        if (isUnused && tx.localImages.get(id)?.version === version && !imageUse(tx).digests.has(id))
          tx.remove('localImages', id)
        for (const nodeId of [...gone, ...ended.filter(hasEnded)]) endCopy(tx, id, nodeId, undefined)
        for (const nodeId of gone)
          for (const place of ['holders', 'cachedOn'] as const) setPresence(tx, id, place, nodeId, false)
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

function keyOf({ image, nodeId, into }: DesiredCopy): string {
  return `${image} ${nodeId} ${into}`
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

export function imageLoop(calleeOf: ImageContext['calleeOf']): LoopFactory {
  return (env, store, wake) => new ImageLoop({ env, store, calleeOf }, wake)
}
