import type { Duplex } from 'node:stream'
import { anySignal, withAnySignal } from '../../../env/any-signal.js'
import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import type { Node } from '../../../model/objects.js'
import { hostnameOf, setHolder, acceptsImageCalls } from '../../../store/local-images.js'
import type { Store } from '../../../store/store.js'
import { invoke, relay, upload, type Callee } from '../../../wire/transfer/calls.js'
import { imageCalls, type ImageSource } from '../../../wire/transfer/image-calls.js'
import { FellBehind, type SharedExports } from './shared-exports.js'

export interface ImageContext {
  readonly env: Env
  readonly store: Store
  readonly openTunnel: (nodeId: string, purpose: string) => Promise<Duplex>
  /**
   * The leader's own node. The leader exports images from its engine directly, because opening a tunnel to itself would
   * triple the TLS work.
   */
  readonly own: { readonly nodeId: string; readonly images: Pick<ImageSource, 'save'> }
  /** The image exports currently in progress on the leader's own engine. */
  readonly exports: SharedExports
}

/** Timeout for the image RPCs that do not stream an image's data. */
export const callTimeoutMs = 120_000
/**
 * An image transfer is aborted after this long without data. The timeout is generous, because an engine sends nothing
 * while it prepares an export or unpacks an image.
 */
const stallTimeoutMs = 10 * 60_000

/**
 * Returns a handle for making transfer RPCs to a node.
 * @param purpose why the connection is opened, for the node's log. If it is empty, the node does not log the
 * connection.
 */
export function calleeOf({ openTunnel }: ImageContext, node: Node, purpose = ''): Callee {
  return { name: hostnameOf(node), openTunnel: () => openTunnel(node.id, purpose) }
}

/**
 * One attempt to copy an image to a node. It tries each source node once, and records in the store which nodes have the
 * image.
 */
export class ImageCopy {
  readonly #context: ImageContext
  readonly #digest: string
  readonly #target: Node
  readonly #abort = new AbortController()
  #source: Node | undefined

  constructor(context: ImageContext, digest: string, target: Node) {
    this.#context = context
    this.#digest = digest
    this.#target = target
  }

  get isAborted(): boolean {
    return this.#abort.signal.aborted
  }

  /** IDs of the nodes involved in this transfer: the target, and the current source if there is one. */
  get nodeIds(): readonly string[] {
    return this.#source === undefined ? [this.#target.id] : [this.#target.id, this.#source.id]
  }

  abort(): void {
    this.#abort.abort()
  }

  /** Copies the image, unless the target already has it. @throws {Error} with the reasons why the sources failed. */
  async run(): Promise<void> {
    if (await this.#check(this.#target)) return
    const { store, env, own } = this.#context
    const holders = (store.view.localImages.get(this.#digest)?.holders ?? [])
      .filter((id) => id !== this.#target.id)
      .flatMap((id) => store.view.nodes.get(id) ?? [])
    const sources = holders.filter(acceptsImageCalls)
    const reasons = holders
      .filter((node) => !sources.includes(node))
      .map((node) => `${hostnameOf(node)} has the image, but is ${node.status.state}`)
    // Try the leader first, then the other source nodes in random order. That spreads the load, and keeps one slow node
    // from delaying every attempt.
    const ranked = sources.map((node) => ({ node, rank: node.id === own.nodeId ? -1 : env.randomInt(1000) }))
    for (const { node: source } of ranked.sort((a, b) => a.rank - b.rank)) {
      this.#source = source
      try {
        if (!(await this.#check(source))) continue
        await this.#relayFrom(source)
        await this.#record(this.#target, true)
        return
      } catch (error) {
        this.#abort.signal.throwIfAborted()
        reasons.unshift(`copy from ${hostnameOf(source)} failed: ${errorText(error)}`)
      }
    }
    throw new Error(
      reasons.length === 0
        ? 'no node has the image: build it and deploy again'
        : reasons.slice(0, 3).join('; '),
    )
  }

  async #check(node: Node): Promise<boolean> {
    const call = {
      peer: calleeOf(this.#context, node),
      call: imageCalls.check,
      args: { digest: this.#digest },
    }
    const holds = await withDeadline(this.#context.env, callTimeoutMs, (late) =>
      withAnySignal([late, this.#abort.signal], (signal) => invoke(call, signal)),
    )
    const isRecorded = this.#context.store.view.localImages.get(this.#digest)?.holders.includes(node.id)
    if (holds !== isRecorded) await this.#record(node, holds)
    return holds
  }

  async #relayFrom(source: Node): Promise<void> {
    const { env, own, exports } = this.#context
    const args = { digest: this.#digest }
    const purpose = `copy image ${this.#digest} from ${hostnameOf(source)} to ${hostnameOf(this.#target)}`
    const stalled = new AbortController()
    const startMs = env.monotonicMs()
    let bytes = 0
    let cancelWatch: () => void = () => undefined
    const watch = (seen: number) => {
      cancelWatch = env.after(stallTimeoutMs, () =>
        bytes === seen ? stalled.abort(new Error('the copy makes no progress')) : watch(bytes),
      )
    }
    watch(0)
    const target = { peer: calleeOf(this.#context, this.#target, purpose), call: imageCalls.receive, args }
    const onBytes = (count: number) => (bytes += count)
    const { signal, release } = anySignal([stalled.signal, this.#abort.signal])
    try {
      if (source.id === own.nodeId)
        await upload(
          (until) => Promise.resolve(exports.open(this.#digest, until)),
          target,
          onBytes,
          signal,
        ).catch((error: unknown) => {
          if (!(error instanceof FellBehind)) throw error
          return upload((until) => own.images.save(this.#digest, until), target, onBytes, signal)
        })
      else
        await relay(
          { peer: calleeOf(this.#context, source, purpose), call: imageCalls.send, args },
          target,
          onBytes,
          signal,
        )
    } catch (error) {
      stalled.signal.throwIfAborted()
      throw error
    } finally {
      cancelWatch()
      release()
    }
    const [from, to] = [source, this.#target].map(hostnameOf)
    env.log.info(
      { image: this.#digest, from, to, bytes, ms: Math.round(env.monotonicMs() - startMs) },
      'copied an image',
    )
  }

  async #record({ id }: Node, holds: boolean): Promise<void> {
    this.#abort.signal.throwIfAborted()
    await this.#context.store.update((tx) => setHolder(tx, this.#digest, id, holds))
  }
}
