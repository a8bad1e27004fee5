import type { Readable } from 'node:stream'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import type { Node } from '../../../model/objects.js'
import { hostnameOf, setHolder, acceptsImageCalls } from '../../../store/local-images.js'
import type { Store } from '../../../store/store.js'
import type { CalleeOf } from '../../../wire/rpc/index.js'
import { imageCalls, type ImageSource } from '../../../wire/calls/image-calls.js'
import { FellBehind, type SharedExports } from './shared-exports.js'

export interface ImageContext {
  readonly env: Env
  readonly store: Store
  readonly calleeOf: CalleeOf
  /**
   * The leader's own node. The leader exports images from its engine directly, because opening a tunnel to itself would
   * triple the TLS work.
   */
  readonly own: { readonly nodeId: string; readonly images: Pick<ImageSource, 'save'> }
  /** The image exports currently in progress on the leader's own engine. */
  readonly exports: SharedExports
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
    const { signal } = this.#abort
    const holds = await this.#context
      .calleeOf(node.id)
      .call(imageCalls.check, { digest: this.#digest }, { signal })
    const isRecorded = this.#context.store.view.localImages.get(this.#digest)?.holders.includes(node.id)
    if (holds !== isRecorded) await this.#record(node, holds)
    return holds
  }

  async #relayFrom(source: Node): Promise<void> {
    const { env, own, exports, calleeOf } = this.#context
    const args = { digest: this.#digest }
    const purpose = `copy image ${this.#digest} from ${hostnameOf(source)} to ${hostnameOf(this.#target)}`
    const { signal } = this.#abort
    const startMs = env.monotonicMs()
    let bytes = 0
    const count = async function* (archive: AsyncIterable<Buffer>) {
      for await (const chunk of archive) {
        bytes += chunk.length
        yield chunk
      }
    }
    const send = (archive: Readable) =>
      calleeOf(this.#target.id)
        .call(imageCalls.receive, args, { signal, purpose, input: count(archive) })
        .finally(() => archive.destroy())
    if (source.id === own.nodeId)
      await send(exports.open(this.#digest, signal)).catch(async (error: unknown) => {
        if (!(error instanceof FellBehind)) throw error
        return send(await own.images.save(this.#digest, signal))
      })
    else await send((await calleeOf(source.id).open(imageCalls.send, args, { signal, purpose })).output)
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
