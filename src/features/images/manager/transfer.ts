import { isDeepStrictEqual } from 'node:util'
import { sleep, type Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { getHostname, type TransferProgress, type LocalImage, type Node } from '../../../model/objects.js'
import { acceptsImageCalls, setPresence, listStorageNodes } from '../../../manager/policy/local-images.js'
import { listBuilders } from './plan.js'
import type { Store, Tx } from '../../../store/store.js'
import { transferPollMs, imageCalls } from '../calls.js'
import type { CalleeOf } from '../../../wire/rpc/index.js'
import type { DesiredTransfer } from './plan.js'

export interface ImageContext {
  readonly env: Env
  readonly store: Store
  readonly getCallee: CalleeOf
}

/** A transfer fails if `minProgressBytes` take this long. That leaves an engine time to unpack a large layer. */
const stallTimeoutMs = 10 * 60_000
const minProgressBytes = 2 ** 20
/** The time limit of an attempt with one source. */
const maxTransferHours = 6

/**
 * One attempt of the leader to get an image onto a node. It first checks whether the node has the image already. Then
 * it tells the node to fetch it from each storage node (a node that keeps the image's blobs) in turn, and polls the
 * progress.
 */
export class ImageTransfer {
  readonly desired: DesiredTransfer
  /** Monotonic time. */
  readonly startedAtMs: number
  readonly #context: ImageContext
  readonly #signal: AbortSignal
  #source: Node | undefined

  constructor(context: ImageContext, desired: DesiredTransfer, signal: AbortSignal) {
    this.#context = context
    this.#signal = signal
    this.desired = desired
    this.startedAtMs = context.env.monotonicMs()
  }

  /** IDs of the nodes involved in this transfer: the target, and the current source if there is one. */
  get nodeIds(): readonly string[] {
    return [this.desired.nodeId, ...(this.#source === undefined ? [] : [this.#source.id])]
  }

  /** Copies the image, and records that the node has it. @throws {Error} with the reasons why the sources failed. */
  async run(): Promise<void> {
    const { store, env } = this.#context
    const image = store.view.localImages.get(this.desired.image)
    if (image === undefined) throw new Error(lostText)
    const { nodeId } = this.desired
    const storageNodes = listStorageNodes(store.view, image).filter(({ id }) => id !== nodeId)
    const mayHave = [...image.storedOn, ...image.cachedOn, ...Object.keys(image.transfers)].includes(nodeId)
    const hasSource = storageNodes.some(acceptsImageCalls)
    if (mayHave || !hasSource) {
      // Without a source, the node uses its own copy or continues a running transfer.
      const isDone = await this.#transfer(image)
      if (isDone) return
    }

    const reasons = [...storageNodes, ...listBuilders(store.view, image)]
      .filter((node) => !acceptsImageCalls(node))
      .map((node) => `${getHostname(node)} has the image, but is ${node.status.state}`)
    // Managers come first, because they need no relay. The random order spreads the load, and keeps one slow storage
    // node from delaying every attempt.
    const ranked = storageNodes
      .filter(acceptsImageCalls)
      .map((node) => ({ node, rank: (node.role === 'manager' ? 0 : 1000) + env.randomInt(1000) }))
    for (const { node } of ranked.sort((a, b) => a.rank - b.rank)) {
      this.#source = node
      try {
        // The entry in `transfers` is also the node's permission to fetch the blobs.
        await this.#setProgress({ doneBytes: 0, totalBytes: 0 })
        if (await this.#transfer(image)) return
      } catch (error) {
        this.#signal.throwIfAborted()
        reasons.unshift(errorText(error))
      }
    }
    throw new Error([...new Set(reasons)].slice(0, 3).join('; ') || lostText)
  }

  /** Polls the node until its transfer ends. @returns false if the node lacks the image and needs a source. */
  async #transfer({ manifest }: LocalImage): Promise<boolean> {
    const { env, store, getCallee } = this.#context
    const { image, nodeId, into } = this.desired
    const signal = this.#signal
    const source = this.#source?.id
    const request = { image, into, ...(manifest && { manifest }), ...(source && { source }) }
    let progress = { doneBytes: 0, atMs: env.monotonicMs() }
    const untilMs = progress.atMs + maxTransferHours * 3600_000
    for (;;) {
      const askedAtMs = env.monotonicMs()
      const { state, ...bytes } = await getCallee(nodeId).call(imageCalls.transfer, request, { signal })
      if (state !== 'running') {
        signal.throwIfAborted()
        await store.update((tx) => {
          if (tx.localImages.get(image)?.manifest !== manifest) return
          if (state === 'done') recordSuccess(tx, this.desired)
          else recordMissing(tx, this.desired)
        })
        if (bytes.doneBytes > 0) {
          const ms = Math.round(env.monotonicMs() - this.startedAtMs)
          env.log.info(
            { image, into, from: source, to: nodeId, bytes: bytes.doneBytes, ms },
            'copied an image',
          )
        }
        return state === 'done'
      }
      if (bytes.doneBytes >= progress.doneBytes + minProgressBytes)
        progress = { doneBytes: bytes.doneBytes, atMs: askedAtMs }
      if (askedAtMs - progress.atMs > stallTimeoutMs) throw new Error('the transfer makes no progress')
      if (askedAtMs > untilMs)
        throw new Error(`the transfer has not finished within ${maxTransferHours} hours`)
      await this.#setProgress(bytes)
      // A node that responds at once must not cause a flood of writes.
      await sleep(env, Math.max(0, askedAtMs + transferPollMs - env.monotonicMs()), signal)
    }
  }

  async #setProgress(progress: TransferProgress): Promise<void> {
    const { image, nodeId } = this.desired
    this.#signal.throwIfAborted()
    await this.#context.store.update((tx) => {
      const transfers = tx.localImages.get(image)?.transfers
      if (transfers !== undefined && !isDeepStrictEqual(transfers[nodeId], progress))
        tx.update('localImages', image, { transfers: { ...transfers, [nodeId]: progress } })
    })
  }
}

const lostText = 'no node holds the image: build it and deploy again'

function recordSuccess(tx: Tx, { image, nodeId, into }: DesiredTransfer): void {
  if (into !== 'store') setPresence(tx, image, 'cachedOn', nodeId, true)
  if (into !== 'engine') setPresence(tx, image, 'storedOn', nodeId, true)
  endTransfer(tx, image, nodeId, undefined)
  if (into !== 'store') endRequest(tx, image, nodeId)
}

function recordMissing(tx: Tx, { image, nodeId, into }: DesiredTransfer): void {
  // After a transfer into `both`, only the blob store is known to lack the image. The engine may have it.
  const field = into === 'engine' ? 'cachedOn' : 'storedOn'
  setPresence(tx, image, field, nodeId, false)
}

/** Records that a node's request for an image has ended. It has the image now, or `failures` says why not. */
export function endRequest(tx: Tx, digest: string, nodeId: string): void {
  const { requestedBy = [] } = tx.localImages.get(digest) ?? {}
  if (requestedBy.includes(nodeId))
    tx.update('localImages', digest, { requestedBy: requestedBy.filter((id) => id !== nodeId) })
}

/** Records that a transfer to a node no longer runs, and why it failed, if it did. */
export function endTransfer(tx: Tx, digest: string, nodeId: string, failure: string | undefined): void {
  const image = tx.localImages.get(digest)
  if (image === undefined) return
  const { [nodeId]: progress, ...transfers } = image.transfers
  const { [nodeId]: before, ...failures } = image.failures
  if (progress === undefined && before === failure) return
  tx.update('localImages', digest, {
    transfers,
    failures: failure === undefined ? failures : { ...failures, [nodeId]: failure },
  })
}
