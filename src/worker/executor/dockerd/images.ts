import type { Env } from '../../../env/env.js'
import { confinedLabel } from '../../../model/access/access.js'
import { errorText, isTransient } from '../../../model/errors.js'
import { parseImageReference } from '../../../model/images/image-reference.js'
import { localImageTag, usesLocalImage } from '../../../model/images/local-images.js'
import { pinnedImageOfTask } from '../../../model/images/pinned-images.js'
import { abortable } from '../../../env/abortable.js'
import { reportingEvery } from '../../../env/reporting.js'
import { PullProgress } from '../../../model/images/pull-progress.js'
import { awaitImageTransfer } from '../await-transfer.js'
import { TaskError, type AssignedTask, type Dependencies } from '../interface.js'
import { registryAuthHeader, type RegistryCredentials } from '../registry/credentials.js'
import { noSuchImage } from '../task-errors.js'
import type { ImageCache } from './image-cache.js'
import { SharedCall } from './shared-call.js'

export interface ImagesOptions {
  /** True to use a local image without contacting its registry, like dockerd's `DOCKER_SERVICE_PREFER_OFFLINE_IMAGE`. */
  readonly preferOfflineImage?: boolean
  /** This node's own registry credentials, used if a registry rejects those of the service. */
  readonly credentials?: RegistryCredentials
}

type ImageApi = Pick<ImageCache, 'hasImage' | 'pullImage' | 'retag'>

/** The interval between reports of a pull's progress. It is long, because each report is a Raft write. */
const progressEveryMs = 5000

/** Matches pull errors that other credentials might fix. */
const refusal = /unauthori[sz]ed|authenticat|credentials|denied|forbidden|toomanyrequests/i

/** Ensures that the images of tasks are present on this node. */
export class Images {
  readonly #env: Env
  readonly #api: ImageApi
  readonly #options: ImagesOptions
  /** Pulls in progress, by image and credentials. Replicas share a pull, because registries limit the pull rate. */
  readonly #fetches = new Map<string, SharedCall<void>>()
  /** The progress of these pulls, by image. */
  readonly #progress = new Map<string, PullProgress>()

  constructor(env: Env, api: ImageApi, options: ImagesOptions) {
    this.#env = env
    this.#api = api
    this.#options = options
  }

  /**
   * Gets a task's image from its registry. If that fails and the image is pinned to a digest, it looks for the image
   * under another local task's container, and then asks for a copy from another node.
   * @returns the name under which the engine has the image.
   * @throws {TaskError} with the reason why the image is unavailable.
   */
  async obtain(
    image: string,
    task: AssignedTask,
    { requestImage }: Pick<Dependencies, 'requestImage'>,
    signal: AbortSignal,
    onProgress?: (message: string) => void,
  ): Promise<string> {
    const pull = () => this.ensure(image, task, signal, onProgress).then(() => image)
    const cacheKey = pinnedImageOfTask(task)?.cacheKey
    if (cacheKey === undefined || requestImage === undefined) return pull()
    if (await this.#api.hasImage(image, signal)) return image
    const copy = localImageTag(cacheKey, 'pinned')
    if (await this.#api.hasImage(copy, signal)) return copy
    try {
      return await pull()
    } catch (failure) {
      if (signal.aborted || !(failure instanceof TaskError)) throw failure
      if (await this.#api.retag(image, copy, signal)) return copy
      let progress = ''
      const report = () => onProgress?.(`the pull failed; copying the image from another node: ${progress}`)
      const request = requestImage(cacheKey, signal, (text) => (progress = text))
      const isCopied = await reportingEvery(this.#env, progressEveryMs, report, request).catch(
        (cause: unknown) => {
          if (signal.aborted) throw cause
          throw new TaskError(`${failure.message}; a copy from another node failed: ${errorText(cause)}`, {
            cause,
            failure: 'image',
          })
        },
      )
      if (isCopied) return copy
      throw failure
    }
  }

  /**
   * Pulls the image. Like Docker, it pulls even if a local copy exists, because the tag may have moved. A failed pull
   * is an error only if there is no local copy. Behaviour: moby daemon/cluster/executor/container/controller.go.
   * @throws {TaskError} with the reason why the image is unavailable.
   */
  async ensure(
    image: string,
    task: AssignedTask,
    signal: AbortSignal,
    onProgress?: (message: string) => void,
  ): Promise<void> {
    if (usesLocalImage(task.serviceAnnotations.labels))
      return awaitImageTransfer(this.#env, () => this.#api.hasImage(image, signal), signal)
    // A task migrated from Docker's swarm keeps its local image, because a pull could upgrade the application.
    if (task.migrated !== undefined && (await this.#api.hasImage(image, signal))) return
    const { registryAuth } = task
    const isConfined = task.serviceAnnotations.labels[confinedLabel] !== undefined
    const key = `${image} ${isConfined} ${registryAuth ?? ''}`
    let fetch = this.#fetches.get(key)
    if (fetch === undefined) {
      fetch = new SharedCall(this.#env, (sharedSignal) => {
        if (isConfined) return this.#fetchConfined(image, registryAuth, sharedSignal)
        return this.#fetch(image, registryAuth, sharedSignal)
      })
      this.#fetches.set(key, fetch)
    }
    const progress = this.#progress.get(image) ?? new PullProgress()
    this.#progress.set(image, progress)
    try {
      const report = () => onProgress?.(`pulling the image: ${progress.text}`)
      await reportingEvery(this.#env, progressEveryMs, report, fetch.run(signal))
    } finally {
      if (!fetch.hasCallers) {
        this.#fetches.delete(key)
        this.#progress.delete(image)
      }
    }
  }

  async #fetch(image: string, registryAuth: string | undefined, signal: AbortSignal): Promise<void> {
    const isFixed = image.includes('@') || /^(?:sha256:)?[0-9a-f]{64}$/.test(image)
    const mayBeLocal = isFixed || this.#options.preferOfflineImage === true
    if (mayBeLocal && (await this.#api.hasImage(image, signal))) return
    try {
      await this.#pull(image, registryAuth, signal)
    } catch (error) {
      if (signal.aborted) throw error
      const reason = errorText(error)
      this.#env.log.warn({ image, err: reason }, 'pulling image failed')
      if (!(await this.#api.hasImage(image, signal))) throw noSuchImage(image, reason, error)
    }
  }

  /**
   * Pulls for a deployer, a user who may deploy only certain stacks. The node's cached images and registry logins could
   * expose the private images of other stacks. So the task gets only an image that its own login can pull, or whose
   * digest it names.
   */
  async #fetchConfined(image: string, registryAuth: string | undefined, signal: AbortSignal): Promise<void> {
    if (image.includes('@') && (await this.#api.hasImage(image, signal))) return
    await this.#api
      .pullImage(image, registryAuth, signal, this.#progress.get(image))
      .catch((error: unknown) => {
        if (signal.aborted || isTransient(error)) throw error
        const reason = `${errorText(error)}. A deployer's service uses neither the node's cache nor its logins: see --with-registry-auth`
        throw noSuchImage(image, reason, error)
      })
  }

  /** Pulls with the service's credentials, if any. If the registry rejects the pull, retries with the node's own. */
  async #pull(image: string, registryAuth: string | undefined, signal: AbortSignal): Promise<void> {
    try {
      await this.#api.pullImage(image, registryAuth, signal, this.#progress.get(image))
    } catch (error) {
      if (signal.aborted || !refusal.test(errorText(error))) throw error
      const login = await this.#findNodeLogin(image, error, signal)
      if (login === undefined) throw error
      try {
        await this.#api.pullImage(image, login, signal, this.#progress.get(image))
      } catch (cause) {
        throw new Error(`with this node's own login: ${errorText(cause)}`, { cause })
      }
    }
  }

  async #findNodeLogin(image: string, refused: unknown, signal: AbortSignal): Promise<string | undefined> {
    const { credentials } = this.#options
    const { domain } = parseImageReference(image) ?? {}
    if (credentials === undefined || domain === undefined) return undefined
    try {
      const login = await abortable(signal, credentials.find(domain))
      return login === undefined ? undefined : registryAuthHeader(login)
    } catch (error) {
      if (signal.aborted) throw error
      throw new Error(`${errorText(refused)}; ${errorText(error)}`, { cause: error })
    }
  }
}
