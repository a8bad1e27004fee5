import { errorText, SwarmError } from '../../../model/errors.js'
import { localDigestOfTask, usesLocalImage } from '../../../model/images/local-images.js'
import type { LocalImage } from '../../../model/objects.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { acceptsImageCalls, awaitedDigest, setPresence } from '../../../manager/policy/local-images.js'
import { wholeCluster, type LoopFactory } from '../../../manager/loop/loop.js'
import type { Change, Tx } from '../../../store/store.js'
import { mayStartCopy, FairQueue, type CopyLimits } from '../../../manager/transfer/fair-queue.js'
import { endCopy, endRequest, ImageCopy, type ImageContext } from './copy.js'
import {
  copiesForBackups,
  hasImages,
  imageUse,
  desiredCopies,
  type DesiredCopy,
  type ImageUse,
} from './plan.js'
import { Sweeper } from './sweeper.js'

/** The concurrency limit per node. Two copies at a time let a small image pass a large one. */
const copyLimits: CopyLimits = { maxConcurrent: 2, waitPerCopyMs: 2000 }
/**
 * Spreads the load of many copies on the storage nodes. A copy counts only during its first `startMs`, so that slow or
 * silent nodes cannot use up the limit.
 */
const maxStarting = 16
const startMs = 5000
/** A node that takes this long to store an image becomes the last choice as a storage node. */
const slowMs = 60_000
/** The most nodes that store one image at once. Without a limit, retries of a slow copy would spread it to every node. */
const maxNewStorageNodes = 2
/**
 * A new service's tasks appear just after its image. So a copy into the store that is younger than this is restarted as
 * a copy into both store and engine.
 */
const replaceWithinMs = 1000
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

/** Copies local images to the nodes that need them. The transfers are slow, so they run in the background. */
export function imageLoop(getCallee: ImageContext['getCallee'], ownNodeId: string): LoopFactory {
  return ({ env, store, newQueue }) => {
    const context: ImageContext = { env, store, getCallee }
    const sweeper = new Sweeper(context, newQueue())
    /** The copies, by `getQueueKey`. A copy waits for a timer after a failure, and also after a success. */
    const queue = newQueue(copyBackoff)
    const runningCopies = new Set<ImageCopy>()
    const fairQueue = new FairQueue()
    let knownUse: ImageUse | undefined

    function startCopies(use: ImageUse): void {
      const nowMs = env.monotonicMs()
      const countFailures = (copy: DesiredCopy) => queue.failures(getQueueKey(copy))
      let budget = maxStarting - queue.startedWithin(startMs)
      const toStores = [...runningCopies].filter(({ desired }) => desired.into !== 'engine')
      const slow = new Set(
        toStores.flatMap(({ desired, startedAtMs }) => (nowMs - startedAtMs > slowMs ? desired.nodeId : [])),
      )
      const copies = [
        ...desiredCopies(store.view, use, countFailures, slow, queue.errors.tryKey),
        ...copiesForBackups(store.view, ownNodeId),
      ]
      const getOwner = ({ image }: DesiredCopy) => use.owners.get(image) ?? ''
      fairQueue.serve(copies, getOwner, (desired) => {
        if (budget <= 0) return false
        const ofSameImage = toStores.filter((copy) => copy.desired.image === desired.image)
        if (desired.into !== 'engine' && ofSameImage.length >= maxNewStorageNodes) return false
        const key = getQueueKey(desired)
        if (queue.isWaiting(key) || queue.isRunning(key)) return false
        const begun = ofSameImage.find((copy) => copy.desired.nodeId === desired.nodeId)
        if (desired.into === 'both' && begun !== undefined && nowMs - begun.startedAtMs < replaceWithinMs)
          queue.forget(getQueueKey(begun.desired))
        const running = copiesTo(desired.nodeId).map((copy) => {
          return { ...copy.desired, owner: getOwner(copy.desired), ageMs: nowMs - copy.startedAtMs }
        })
        // Do not let copies into the store use up the limit, because a task may need an image.
        const maxConcurrent =
          desired.into === 'store' && running.some(({ into }) => into === 'store')
            ? 1
            : copyLimits.maxConcurrent
        if (
          running.some(({ image }) => image === desired.image) ||
          !mayStartCopy({ ...copyLimits, maxConcurrent }, running, getOwner(desired))
        )
          return false
        budget--
        queue.run(key, (signal) => runCopy(desired, signal))
        return true
      })
    }

    function copiesTo(nodeId: string): readonly ImageCopy[] {
      return [...runningCopies].filter(({ desired }) => desired.nodeId === nodeId)
    }

    async function runCopy(desired: DesiredCopy, signal: AbortSignal): Promise<void> {
      const { image, nodeId, into } = desired
      const key = getQueueKey(desired)
      const copy = new ImageCopy(context, desired, signal)
      runningCopies.add(copy)
      try {
        await copy.run()
        queue.addAfter(key, confirmedForMs)
      } catch (error) {
        if (signal.aborted) return
        const failures = queue.failures(key) + 1
        const reason = errorText(error)
        env.log.warn({ image, node: nodeId, err: reason }, 'cannot copy an image; retrying later')
        // A failed write is ignored, because it means lost leadership and the next leader retries the copy.
        await Promise.allSettled([
          store.update((tx) => {
            endCopy(tx, image, nodeId, reason)
            if (into === 'engine') endRequest(tx, image, nodeId)
            if (into === 'engine' && failures >= failuresUntilRejection)
              rejectTasks(tx, image, nodeId, reason)
          }),
        ])
        throw new SwarmError('Unavailable', reason, { cause: error })
      } finally {
        runningCopies.delete(copy)
        queue.add(wholeCluster)
      }
    }

    /**
     * Cleans up an image's record: deletes references to nodes that have left the swarm and to copies that no
     * longer run, and deletes the record once its image is unused and no node has it.
     */
    async function tidyRecord(image: LocalImage, { digests }: ImageUse): Promise<void> {
      const { view } = store
      const { id, version, storedOn, cachedOn, copies, failures, requestedBy = [] } = image
      const nodeIds = [...storedOn, ...cachedOn]
      const gone = [...nodeIds, ...Object.keys(failures), ...requestedBy].filter(
        (nodeId) => view.nodes.get(nodeId) === undefined,
      )
      const hasEnded = (nodeId: string) => !copiesTo(nodeId).some(({ desired }) => desired.image === id)
      const ended = Object.keys(copies).filter(hasEnded)
      const isUnused = nodeIds.length === 0 && !digests.has(id)
      if (gone.length + ended.length === 0 && !isUnused) return
      await store.update((tx) => {
        if (isUnused && tx.localImages.get(id)?.version === version && !imageUse(tx).digests.has(id))
          tx.remove('localImages', id)
        for (const nodeId of [...gone, ...ended.filter(hasEnded)]) endCopy(tx, id, nodeId, undefined)
        for (const nodeId of gone) {
          endRequest(tx, id, nodeId)
          for (const field of ['storedOn', 'cachedOn'] as const) setPresence(tx, id, field, nodeId, false)
        }
      })
    }

    return {
      name: 'local images',
      onChange(change) {
        if (mayChangeUse(change, knownUse?.hasCacheKeys === true)) knownUse = undefined
        if (!hasImages(store.view)) return
        if (
          change.table !== 'tasks' ||
          (change.after !== undefined && localDigestOfTask(change.after) !== undefined)
        )
          queue.add(wholeCluster)
      },
      async tick(work) {
        const { view } = store
        queue.take()
        for (const copy of runningCopies) {
          // Aborts transfers to or from an unavailable node, without waiting for their timeouts.
          const nodes = copy.nodeIds.map((id) => view.nodes.get(id))
          if (nodes.some((node) => node === undefined || !acceptsImageCalls(node)))
            queue.forget(getQueueKey(copy.desired))
        }
        const use = (knownUse ??= imageUse(view))
        sweeper.startDue(use)
        if (!hasImages(view)) return
        queue.addAfter(wholeCluster, tickEveryMs)
        startCopies(use)
        for (const image of view.localImages.unsorted())
          await work.tryKey(queue, image.id, () => tidyRecord(image, use))
      },
    }
  }
}

/** Whether a change may alter the set of images in use. Recomputing that set reads all services and revisions. */
function mayChangeUse(change: Change, hasCacheKeys: boolean): boolean {
  if (change.table === 'localImages')
    return change.before?.cacheKeys?.length !== change.after?.cacheKeys?.length
  if (change.table !== 'services' && change.table !== 'revisions') return change.table === 'deployments'
  if (hasCacheKeys && change.before?.spec !== change.after?.spec) return true
  return [change.before, change.after].some(
    (object) =>
      object !== undefined &&
      (usesLocalImage(object.spec.Labels) ||
        ('previousSpec' in object && usesLocalImage(object.previousSpec?.Labels))),
  )
}

function getQueueKey({ image, nodeId, into }: DesiredCopy): string {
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
        applied: { atMs: tx.clusterMs },
      },
    })
  }
}
