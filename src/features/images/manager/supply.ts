import type { Static } from 'typebox'
import { inTime, withDeadline } from '../../../env/deadline.js'
import {
  acceptsImageCalls,
  listStorageNodes,
  recordStorageNode,
} from '../../../manager/policy/local-images.js'
import { errorText, SwarmError, wrongState } from '../../../model/errors.js'
import { getLocalDigest } from '../../../model/images/local-images.js'
import { getHostname, type LocalImage, type Node } from '../../../model/objects.js'
import {
  hashImageName,
  getPinnedImage,
  listProvenConfigs,
  type PinnedImage,
} from '../../../model/images/pinned-images.js'
import { hasPlatform } from '../../../model/placement/platform.js'
import { awaitState, type View } from '../../../store/store.js'
import type { CalleeOf } from '../../../wire/rpc/index.js'
import {
  transferPollMs,
  imageCalls,
  type ImageOffer,
  type RequestState,
  type fetchBlobCall,
} from '../calls.js'
import type { ImageSource } from '../image-source.js'
import { endTransfer, type ImageContext } from './transfer.js'
import { listPossibleSources, listRequestableSpecs } from './plan.js'

/** The time limit for getting an image from one node. */
const importMs = 60 * 60_000
const missing = { state: 'missing', doneBytes: 0, totalBytes: 0 } as const

interface Import {
  /** False if no node has the image. */
  readonly isFound: Promise<boolean>
  readonly progress: { doneBytes: number }
}

/**
 * Serves the nodes that ask the leader for an image, usually because a pull has failed.
 * For a registry's image with a digest (a "pinned" image), the leader first fetches it from a node that has pulled it
 * earlier, verifies it, and keeps it in its own blob store. The image loop then copies it to the asking node, as it
 * does with a locally built image.
 */
export class ImageSupply {
  readonly #context: ImageContext
  readonly #leader: { readonly nodeId: string; readonly images: Pick<ImageSource, 'receivePinned'> }
  /** The running imports, by cache key and platform. */
  readonly #imports = new Map<string, Import>()

  constructor(
    context: ImageContext,
    leader: { readonly nodeId: string; readonly images: Pick<ImageSource, 'receivePinned'> },
  ) {
    this.#context = context
    this.#leader = leader
  }

  /**
   * Starts to copy an image to a node's engine, unless a copy is under way. Waits briefly, and returns the progress.
   * @param key the cache key of a registry's image, or the digest of a built one.
   * @throws {SwarmError} PermissionDenied unless the node needs the image; FailedPrecondition if the transfer has failed.
   */
  async request(nodeId: string, key: string): Promise<RequestState> {
    const { env, store } = this.#context
    const node = store.view.nodes.get(nodeId)
    const spec = listRequestableSpecs(store.view, nodeId).find(
      (spec) => (getPinnedImage(spec)?.cacheKey ?? getLocalDigest(spec)) === key,
    )
    if (node === undefined || spec === undefined)
      throw new SwarmError('PermissionDenied', 'this node has no task with that image')
    const pinned = getPinnedImage(spec)
    const image = pinned === undefined ? store.view.localImages.get(key) : this.#findStoredCopy(pinned, node)
    if (image !== undefined) return this.#transfer(image.id, nodeId)
    if (pinned === undefined) return missing
    const { isFound, progress } = this.#importOnce(pinned, node)
    const outcome = await inTime(env, transferPollMs, isFound)
    if (outcome === false) return missing
    // If the import has succeeded, the node's next request starts the transfer.
    return { state: 'running', ...progress, totalBytes: 0 }
  }

  #findStoredCopy({ cacheKey }: PinnedImage, node: Node): LocalImage | undefined {
    const { view } = this.#context.store
    return this.#findRecords(cacheKey).find(
      (image) => hasPlatform(node, [image.platform]) && listStorageNodes(view, image).some(acceptsImageCalls),
    )
  }

  #findRecords(cacheKey: string): readonly LocalImage[] {
    return this.#context.store.view.localImages
      .unsorted()
      .filter(({ cacheKeys }) => cacheKeys?.includes(cacheKey))
  }

  async #transfer(digest: string, nodeId: string): Promise<RequestState> {
    const { env, store } = this.#context
    const getRecord = () => store.view.localImages.get(digest)
    const isRequested = () => getRecord()?.requestedBy?.includes(nodeId) === true
    if (!isRequested())
      await store.update((tx) => {
        endTransfer(tx, digest, nodeId, undefined)
        const others = tx.localImages.get(digest)?.requestedBy ?? []
        tx.update('localImages', digest, { requestedBy: [...others, nodeId] })
      })
    await awaitState(env, store, transferPollMs, () => !isRequested())
    const failure = getRecord()?.failures[nodeId]
    if (failure !== undefined && !isRequested()) throw wrongState(failure)
    const { doneBytes = 0, totalBytes = 0 } = getRecord()?.transfers[nodeId] ?? {}
    return { state: isRequested() ? 'running' : 'done', doneBytes, totalBytes, image: digest }
  }

  #importOnce(pinned: PinnedImage, target: Node): Import {
    const key = `${pinned.cacheKey} ${JSON.stringify(target.description?.Platform)}`
    const running = this.#imports.get(key)
    if (running !== undefined) return running
    const progress = { doneBytes: 0 }
    const isFound = this.#import(pinned, target, progress).finally(() => this.#imports.delete(key))
    this.#imports.set(key, { isFound, progress })
    return { isFound, progress }
  }

  /** Asks all possible sources at once, and tries them in the order of their replies. So a silent node delays no transfer. */
  async #import(pinned: PinnedImage, target: Node, progress: Import['progress']): Promise<boolean> {
    const { env, store, getCallee } = this.#context
    const query = { nameHash: hashImageName(pinned.name), cacheKey: pinned.cacheKey }
    const ask = async (node: Node) => {
      try {
        return { node, offer: await getCallee(node.id).call(imageCalls.offer, query) }
      } catch (error) {
        env.log.info({ node: node.id, err: errorText(error) }, 'cannot ask a node for an image')
        return { node, offer: null }
      }
    }
    const replies = new Map(listPossibleSources(store.view, pinned, target).map((node) => [node, ask(node)]))
    const reasons: string[] = []
    while (replies.size > 0) {
      const { node, offer } = await Promise.race(replies.values())
      replies.delete(node)
      if (offer === null) continue
      try {
        await this.#importFrom(pinned, { node, offer }, target, progress)
        env.log.info({ image: pinned.name, from: node.id }, 'took an image from a node after a failed pull')
        return true
      } catch (error) {
        reasons.push(`${getHostname(node)} has it, but: ${errorText(error)}`)
        env.log.warn({ image: pinned.name, from: node.id, err: errorText(error) }, 'cannot take an image')
      }
    }
    if (reasons.length === 0) return false
    throw wrongState(reasons.slice(0, 3).join('; '))
  }

  async #importFrom(
    { cacheKey, digest }: PinnedImage,
    { node, offer }: { readonly node: Node; readonly offer: ImageOffer },
    target: Node,
    progress: Import['progress'],
  ): Promise<void> {
    const { env, store, getCallee } = this.#context
    const files = offer.manifests.map((text) => Buffer.from(text, 'base64'))
    const genuine = [...listProvenConfigs(digest, files), ...this.#findRecords(cacheKey).map(({ id }) => id)]
    // A manager needs no proof, because it can run anything on any node anyway. Its engine may have no manifest to
    // show, if it has pushed the image rather than pulled it.
    if (genuine.length === 0 && node.role !== 'manager')
      throw new Error("it cannot show the registry's manifest, which proves that a worker's copy is genuine")
    const image = await withDeadline(env, importMs, async (signal) => {
      const { output } = await getCallee(node.id).open(imageCalls.export, { id: offer.id }, { signal })
      return this.#leader.images
        .receivePinned(output, {
          onProgress: (bytes) => (progress.doneBytes += bytes),
          verify(received) {
            if (genuine.length > 0 && !genuine.includes(received.digest))
              throw new Error('its copy does not match the digest')
            if (!hasPlatform(target, [received.platform])) throw new Error('its copy is for another platform')
          },
        })
        .finally(() => output.destroy())
    })
    await store.update((tx) => {
      const { cacheKeys = [] } = recordStorageNode(tx, { ...image, nodeId: this.#leader.nodeId })
      if (!cacheKeys.includes(cacheKey))
        tx.update('localImages', image.digest, { cacheKeys: [...cacheKeys, cacheKey] })
    })
  }
}

interface BlobServer {
  readonly view: View
  readonly getCallee: CalleeOf
  readonly images: Pick<ImageSource, 'readBlob'>
}

/**
 * Returns the stream of a blob that the calling node wants from the storage node `source`. This manager reads its own
 * copy, or relays the stream. The storage node checks that the blob belongs to the image.
 * @throws {SwarmError} PermissionDenied unless the leader is copying the image to the caller.
 */
export async function serveBlob(
  { view, getCallee, images }: BlobServer,
  nodeIds: { readonly own: string; readonly caller: string },
  { image, blob, source }: Static<typeof fetchBlobCall.request.schema>,
  signal: AbortSignal,
): Promise<AsyncIterable<Buffer>> {
  const { transfers = {}, storedOn = [] } = view.localImages.get(image) ?? {}
  if (!Object.hasOwn(transfers, nodeIds.caller))
    throw new SwarmError('PermissionDenied', `this node does not need the image ${image}`)
  if (!storedOn.includes(source)) throw new SwarmError('NotFound', `node ${source} no longer holds the image`)
  if (source === nodeIds.own) return images.readBlob(image, blob)
  return (await getCallee(source).open(imageCalls.sendBlob, { image, blob }, { signal })).output
}
