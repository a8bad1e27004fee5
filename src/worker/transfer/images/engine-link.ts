import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { withAnySignal } from '../../../env/any-signal.js'
import { errorText, isTransient } from '../../../model/errors.js'
import { localImageTag } from '../../../model/local-images.js'
import { engineFolders } from '../../engine/folders.js'
import type { ImageEnv } from './blob-store.js'
import type { EngineImages, ImageDetails } from './engine-images.js'
import {
  LoopbackRegistry,
  repository,
  type PullSource,
  type PushTarget,
  type RegistrySession,
} from './registry.js'

/** Moves images between skepd and its engine. */
export interface EngineLink {
  /** @throws {NoContact} or the error of `target` or of the engine. */
  push(image: ImageDetails, target: PushTarget, signal: AbortSignal): Promise<void>
  /**
   * Pulls an image, and calls `use` with a reference to it. Afterwards, the image stays only if it has a tag.
   * @throws {NoContact} or the error of `source`, of `use` or of the engine.
   */
  pull(source: PullSource, signal: AbortSignal, use: (reference: string) => Promise<void>): Promise<void>
  /** Removes the references that a crash during a push or pull has left in the engine. */
  removeLeftovers(): Promise<void>
  /** Returns the folder in which the engine keeps layers. Undefined if skepd cannot see it. */
  folder(): Promise<string | undefined>
  /** Makes the engine's layers survive a power loss. No engine does that itself. */
  flush(): Promise<void>
}

/** The engine has not reached the registry. It probably has its own network, as in Docker Desktop or rootless Docker. */
export class NoContact extends Error {
  override readonly name = 'NoContact'
}

/** Moves images through a registry on loopback, so that the engine itself skips known layers and verifies the rest. */
export class RegistryLink implements EngineLink {
  readonly #env: ImageEnv
  readonly #images: EngineImages
  readonly #registry: LoopbackRegistry
  /** The last parts of the references that running pushes and pulls use. */
  readonly #inUse: string[] = []

  constructor(env: ImageEnv, images: EngineImages, folder: string) {
    this.#env = env
    this.#images = images
    this.#registry = new LoopbackRegistry(env, folder)
  }

  async push({ id, hasTag }: ImageDetails, target: PushTarget, signal: AbortSignal): Promise<void> {
    // Engines delete an image when its last tag is removed.
    if (!hasTag) await this.#images.tag(id, localImageTag(id, 'unused'))
    const tag = this.#env.randomBytes(8).toString('hex')
    await this.#transfer(target, `:${tag}`, signal, async (session, until) => {
      await this.#images.tag(id, `${session.name}:${tag}`)
      await this.#images.push(session, tag, until)
      await this.#release(`${session.name}:${tag}`)
    })
  }

  pull(source: PullSource, signal: AbortSignal, use: (reference: string) => Promise<void>): Promise<void> {
    const { digest } = source.manifest
    return this.#transfer(source, `@${digest}`, signal, async (session, until) => {
      await this.#images.pull(session, digest, until)
      await use(`${session.name}@${digest}`)
      // Unlike after a failure, this must work: a repair relies on it.
      await this.#images.remove(`${session.name}@${digest}`)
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

  async folder(): Promise<string | undefined> {
    const { images } = engineFolders(this.#env.files, await this.#images.info())
    return this.#env.files.size(images) === undefined ? undefined : images
  }

  async flush(): Promise<void> {
    const sync = (...args: string[]) => promisify(execFile)('sync', args)
    const folder = await this.folder()
    // If skepd cannot open the folder, it flushes all file systems.
    await (folder === undefined ? sync() : sync('-f', folder).catch(() => sync()))
  }

  #transfer(
    peer: PullSource | PushTarget,
    suffix: string,
    signal: AbortSignal,
    work: (session: RegistrySession, signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    return this.#registry.serve(peer, async (session) => {
      this.#inUse.push(suffix)
      try {
        await withAnySignal([signal, session.failed], (until) => work(session, until))
      } catch (error) {
        await this.#release(`${session.name}${suffix}`)
        session.failed.throwIfAborted()
        if (session.wasReached || signal.aborted || isTransient(error)) throw error
        throw new NoContact(`the engine does not reach skepd on 127.0.0.1: ${errorText(error)}`)
      } finally {
        this.#inUse.splice(this.#inUse.indexOf(suffix), 1)
      }
    })
  }

  /** After a failed pull, the reference does not exist. In other cases, `removeLeftovers` tries again. */
  async #release(reference: string): Promise<void> {
    await this.#images
      .remove(reference)
      .catch((error: unknown) => this.#env.log.debug({ reference, err: errorText(error) }, 'cannot untag'))
  }
}
