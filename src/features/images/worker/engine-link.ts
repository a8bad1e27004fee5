import { execFile } from 'node:child_process'
import { Readable } from 'node:stream'
import { promisify } from 'node:util'
import { withAnySignal } from '../../../env/any-signal.js'
import { errorText, isTransient } from '../../../model/errors.js'
import { stripAlgorithm, localImageTag } from '../../../model/images/local-images.js'
import { engineDirectories } from '../../../worker/engine/directories.js'
import type { ImageEnv } from './blob-store.js'
import type { EngineImages, ImageDetails } from './engine-images.js'
import { streamArchive, storeArchive } from './image-archive.js'
import {
  LoopbackRegistry,
  repository,
  type PullSource,
  type PushTarget,
  type RegistrySession,
} from './registry.js'

/**
 * Moves images between skepd and its container engine. A "push" reads an image from the engine, and a "pull" adds one.
 */
export interface EngineLink {
  /** @throws the error of `target` or of the engine. */
  push(image: ImageDetails, target: PushTarget, signal: AbortSignal): Promise<void>
  /**
   * Pulls an image, and calls `use` with a reference to it. Afterwards, the image stays only if it has a tag.
   * @throws the error of `source`, of `use` or of the engine.
   */
  pull(source: PullSource, signal: AbortSignal, use: (reference: string) => Promise<void>): Promise<void>
  /** Removes the references that a crash during a push or pull has left in the engine. */
  removeLeftovers(): Promise<void>
  /** Returns the directory in which the engine keeps layers. Undefined if skepd cannot see it. */
  directory(): Promise<string | undefined>
  /** Makes the engine's layers survive a power loss. No engine does that itself. */
  flush(): Promise<void>
}

/**
 * Moves images through a registry on loopback, so that the engine itself skips known layers and verifies the rest. An
 * engine with its own network, as in Docker Desktop or rootless Docker, saves and loads whole images instead.
 */
export class RegistryLink implements EngineLink {
  readonly #env: ImageEnv
  readonly #images: EngineImages
  readonly #registry: LoopbackRegistry
  /** The last parts of the references that running pushes and pulls use. */
  readonly #inUse: string[] = []

  constructor(env: ImageEnv, images: EngineImages, directory: string) {
    this.#env = env
    this.#images = images
    this.#registry = new LoopbackRegistry(env, directory)
  }

  async push({ id, hasTag }: ImageDetails, target: PushTarget, signal: AbortSignal): Promise<void> {
    // Engines delete an image when its last tag is removed.
    if (!hasTag) await this.#images.tag(id, localImageTag(id, 'unused'))
    const tag = this.#env.randomBytes(8).toString('hex')
    const isPushed = await this.#viaRegistry(target, `:${tag}`, signal, async (session, anySignal) => {
      await this.#images.tag(id, `${session.name}:${tag}`)
      await this.#images.push(session, tag, anySignal)
      await this.#release(`${session.name}:${tag}`)
    })
    if (isPushed) return
    const archive = Readable.from(await this.#images.save(id, signal))
    const manifest = await storeArchive(archive, target).finally(() => archive.destroy())
    target.addManifest(Buffer.from(JSON.stringify(manifest)))
  }

  async pull(
    source: PullSource,
    signal: AbortSignal,
    use: (reference: string) => Promise<void>,
  ): Promise<void> {
    const { digest } = source.manifest
    const useOnce = async (reference: string) => {
      await use(reference)
      // Do not ignore an error here. `EngineCache` relies on this removal to delete damaged layers.
      await this.#images.remove(reference)
    }
    const isPulled = await this.#viaRegistry(source, `@${digest}`, signal, async (session, anySignal) => {
      await this.#images.pull(session, digest, anySignal)
      await useOnce(`${session.name}@${digest}`)
    })
    if (isPulled) return
    const name = `127.0.0.1:0/${repository}`
    const suffix = `:${stripAlgorithm(digest)}`
    await this.#withReference(name, suffix, async () => {
      await this.#images.load(streamArchive(source, name + suffix), signal)
      await useOnce(name + suffix)
    })
  }

  async removeLeftovers(): Promise<void> {
    const references = (await this.#images.list()).flatMap(({ tags, digests }) => [...tags, ...digests])
    for (const reference of new Set(references)) {
      const [host = '', rest] = reference.split(`/${repository}`)
      if (host.startsWith('127.0.0.1:') && rest !== undefined && !this.#inUse.includes(rest))
        await this.#release(reference)
    }
  }

  async directory(): Promise<string | undefined> {
    const { images } = engineDirectories(this.#env.files, await this.#images.info())
    return this.#env.files.size(images) === undefined ? undefined : images
  }

  async flush(): Promise<void> {
    const sync = (...args: string[]) => promisify(execFile)('sync', args)
    const directory = await this.directory()
    // If skepd cannot open the directory, it flushes all file systems.
    if (directory === undefined) await sync()
    else await sync('-f', directory).catch(() => sync())
  }

  /** @returns false if the engine has not reached the registry. */
  #viaRegistry(
    peer: PullSource | PushTarget,
    suffix: string,
    signal: AbortSignal,
    work: (session: RegistrySession, signal: AbortSignal) => Promise<void>,
  ): Promise<boolean> {
    return this.#registry.serve(peer, async (session) => {
      try {
        await this.#withReference(session.name, suffix, () =>
          withAnySignal([signal, session.failed], (anySignal) => work(session, anySignal)),
        )
        return true
      } catch (error) {
        session.failed.throwIfAborted()
        if (session.wasReached || signal.aborted || isTransient(error)) throw error
        this.#env.log.info({ err: errorText(error) }, 'the engine cannot reach 127.0.0.1; using an archive')
        return false
      }
    })
  }

  /** Protects a temporary reference from `removeLeftovers` while `work` runs. Removes the reference if `work` fails. */
  async #withReference(name: string, suffix: string, work: () => Promise<void>): Promise<void> {
    this.#inUse.push(suffix)
    try {
      await work()
    } catch (error) {
      await this.#release(name + suffix)
      throw error
    } finally {
      this.#inUse.splice(this.#inUse.indexOf(suffix), 1)
    }
  }

  /**
   * Removes a temporary reference, and only logs a failure. Either it never existed, or `removeLeftovers` tries again.
   */
  async #release(reference: string): Promise<void> {
    await this.#images
      .remove(reference)
      .catch((error: unknown) => this.#env.log.debug({ reference, err: errorText(error) }, 'cannot untag'))
  }
}
