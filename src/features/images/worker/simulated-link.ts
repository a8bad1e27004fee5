import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { SwarmError } from '../../../model/errors.js'
import { stripAlgorithm } from '../../../model/images/local-images.js'
import type { SimWorld } from '../../../worker/engine/index.js'
import type { ImageDetails } from './engine-images.js'
import type { EngineLink } from './engine-link.js'
import { computeDigest } from './manifest.js'
import { repository, type PullSource, type PushTarget } from './registry.js'

const configPrefix = 'simulated image '

/**
 * The `EngineLink` for the simulated engine, which runs no containers. A simulated image has no layers, and its config
 * is only a text with its ID.
 */
export class SimulatedLink implements EngineLink {
  readonly #world: SimWorld

  constructor(world: SimWorld) {
    this.#world = world
  }

  async push({ id }: ImageDetails, target: PushTarget): Promise<void> {
    const bytes = Buffer.from(`${configPrefix}${id}`)
    const config = { mediaType: 'text/plain', digest: computeDigest(bytes), size: bytes.length }
    if (target.getSize(config.digest) === undefined) await target.put([bytes])
    target.addManifest(Buffer.from(JSON.stringify({ config, layers: [] })))
  }

  async pull(source: PullSource, _: AbortSignal, use: (reference: string) => Promise<void>): Promise<void> {
    const { images, env } = this.#world
    const { config, layers, digest } = source.manifest
    if (layers.length > 0)
      throw new SwarmError('Unimplemented', 'the simulated engine cannot load a real image')
    const content = await text(Readable.from(await source.read(config)))
    if (computeDigest(Buffer.from(content)) !== config.digest)
      throw new Error('the config does not match its digest')
    const id = content.slice(configPrefix.length)
    const image = images.find(id) ?? { id, createdAtMs: env.nowMs(), tags: [], digests: [] }
    const reference = `${repository}:${stripAlgorithm(digest)}`
    images.restore(image)
    images.tag(image, reference)
    await use(reference).finally(() => images.remove(images.find(id) ?? image, reference))
  }

  readonly removeLeftovers = () => Promise.resolve()
  readonly directory = () => Promise.resolve(undefined)
  readonly flush = () => Promise.resolve()
}
