import { posix } from 'node:path'
import { readAll } from '../client/connection.js'
import { errorText } from '../model/errors.js'
import { imageQuery, transferImage } from '../worker/engine/api.js'
import { readLines } from '../client/multiplexed.js'
import { imageShape, listingShape, type ImageInspect } from '../client/responses.js'
import { engineTagsHeader } from '../model/images/image-reference.js'
import { PullProgress } from '../model/images/pull-progress.js'
import { formatBytes } from '../model/text/units.js'
import { tolerating, type DockerClient } from '../client/client.js'
import { call, open } from '../routes/call.js'
import type { PullHeaders } from '../client/registry.js'

/** Runs a step that may take long, and shows the line from `describe` meanwhile. */
export type ShowStep = <T>(describe: () => string, work: () => Promise<T>) => Promise<T>

/** A deployment must not mistake the image that it has deployed before for one that the user has built or pulled. */
const ownTags = { headers: { [engineTagsHeader]: '1' } }

/** An image of the manager's engine. It includes the ID, because a later build may move the tag. */
export interface BuiltImage {
  readonly id: string
  readonly name: string
}

/** Provides the user's registry logins, and a way to show progress to the user. */
export interface ImageUser {
  readonly pullHeaders: PullHeaders
  readonly showStep: ShowStep
}

/**
 * Inspects, pulls, stores and tags images on the manager that receives a deployment, through the Docker API. A user
 * with the `deploy` role may not use a manager's engine, so for that user it works on the user's own engine.
 */
export class ManagerImages {
  readonly #api: DockerClient
  readonly #user: ImageUser
  readonly #found = new Map<string, Promise<ImageInspect | undefined>>()

  constructor(api: DockerClient, user: ImageUser) {
    this.#api = api
    this.#user = user
  }

  /** Inspects an image, and caches the result until `changing` clears it. Returns undefined if the engine lacks it. */
  find(name: string): Promise<ImageInspect | undefined> {
    const inspect = () =>
      tolerating([404], this.#api.read(imageShape, 'GET', `/images/${name}/json`, ownTags)).catch(
        (error: unknown) => {
          this.#found.delete(name)
          throw error
        },
      )
    const found = this.#found.get(name) ?? inspect()
    this.#found.set(name, found)
    return found
  }

  /** Returns those of the paths at which an image ships files. @param service makes the probe's name unique. */
  async findShippedPaths(
    image: string,
    paths: readonly string[],
    service: string,
  ): Promise<readonly string[]> {
    // Few deployments need this, and it loads a parser for archives.
    const { findShippedPaths } = await import('../worker/engine/image-probe.js')
    const probe = { name: `skep-probe-${service}`, image, paths }
    const shipped = new Set<string>()
    // The daemon does not say which engine it has, and each kind of probe finds nothing on the other.
    for (const isPodman of [false, true]) {
      const found = await findShippedPaths(this.#api, { ...probe, isPodman }, new AbortController().signal)
      for (const path of found) shipped.add(path)
    }
    return [...shipped]
  }

  /** Looks a user's name up in an image. @param service makes the probe's name unique. */
  async findUserId(image: string, user: string, service: string): Promise<string | undefined> {
    const { readImageFile } = await import('../worker/engine/image-probe.js')
    const text = await readImageFile(this.#api, { name: `skep-probe-${service}`, image }, '/etc/passwd')
    const entries = text.split('\n').map((line) => line.split(':'))
    const [, , id = ''] = entries.find(([name]) => name === user) ?? []
    return /^\d+$/.test(id) ? id : undefined
  }

  /** Awaits work that changes the engine's images, such as a build, and then clears the cache of `find`. */
  changing<T>(work: Promise<T>): Promise<T> {
    return work.finally(() => this.#found.clear())
  }

  /**
   * Pulls an image with the user's login, and prints the progress of a long pull.
   * @returns the error message, or undefined on success.
   */
  async pull(name: string): Promise<string | undefined> {
    const progress = new PullProgress()
    try {
      const path = `/images/create?${imageQuery('fromImage', name)}`
      const headers = await this.#user.pullHeaders(name)
      await this.#user.showStep(
        () => `Pulling ${name}: ${progress.text}`,
        () => this.changing(transferImage(this.#api, path, { headers }, (event) => progress.note(event))),
      )
      return undefined
    } catch (error) {
      return errorText(error)
    }
  }

  /**
   * Asks the manager to copy a built image to the swarm's image store, from which the other nodes get it, and prints
   * the progress if that takes long.
   * @throws {Error} with the manager's reason.
   */
  async store({ id, name }: BuiltImage): Promise<void> {
    type Line = { readonly storedBytes: number; readonly digest?: string; readonly error?: string }
    const response = await open(this.#api, 'POST /skep/v1/images/store', { query: { image: id } })
    let last: Line = { storedBytes: 0 }
    await this.#user.showStep(
      () => `Storing ${name} on the manager: ${formatBytes(last.storedBytes)}`,
      async () => {
        for await (const line of readLines(response.body)) last = JSON.parse(line.toString()) as Line
      },
    )
    if (last.digest === undefined)
      throw new Error(`the manager cannot store ${name}: ${last.error ?? 'its response ended early'}`)
  }

  /**
   * Exports an image from this engine, and uploads it to the manager `to` for use by `stack`, unless the swarm has it
   * already. Returns its digest.
   */
  async upload(name: string, to: DockerClient, stack: string): Promise<string> {
    // Without a tag, the engine would save all tags of the repository.
    const { Id = name, Descriptor } = (await this.find(name)) ?? {}
    const known = Descriptor ? await this.#readConfigDigest(Id) : Id
    const query = { digest: known }
    const upload = await call(to, 'GET /skep/v1/stacks/{id}/images', { id: stack, query })
    if (upload.isUploaded) return known

    const saved = await this.#api.open('GET', `/images/${Id}/get`)
    const request = { upload: saved.body, headers: { 'Content-Type': 'application/x-tar' } }
    const send = () => call(to, 'POST /skep/v1/stacks/{id}/images', { id: stack, ...request })
    const { digest } = await this.#user.showStep(() => `Uploading ${name}`, send)
    return digest
  }

  /** The containerd store names an image after its index, and reveals the config's digest only in an archive. */
  async #readConfigDigest(id: string): Promise<string> {
    const { readTar } = await import('../env/tar.js')
    const saved = await this.#api.open('GET', `/images/${id}/get`)
    let listing = ''
    for await (const { name, content } of readTar(saved.body)) {
      if (name === 'manifest.json') listing = (await readAll(content)).toString()
    }
    const [image] = listingShape.parse(listing) ?? []
    if (image === undefined) throw new Error(`the engine's archive of ${id} lists no image`)
    return `sha256:${posix.basename(image.Config)}`
  }

  /**
   * Points the tag `name` at image `id`. If `id` is undefined or no longer exists, removes the tag instead, without
   * pruning the parent layers that serve as build cache.
   */
  async setTag(name: string, id: string | undefined): Promise<void> {
    const tagged = await this.find(name)
    if (tagged?.Id === id) return
    const exists = id !== undefined && (await this.find(id)) !== undefined
    if (exists)
      await this.changing(this.#api.send('POST', `/images/${id}/tag?${imageQuery('repo', name)}`, ownTags))
    else await this.changing(this.#api.send('DELETE', `/images/${name}?noprune=1&force=1`))
  }
}
