import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { parseImageReference } from '../../../model/image-reference.js'
import { usesLocalImage } from '../../../model/local-images.js'
import { abortable } from '../../../env/abortable.js'
import { awaitCopy } from '../await-copy.js'
import type { AssignedTask } from '../interface.js'
import { registryAuthHeader, type RegistryCredentials } from '../registry/credentials.js'
import { noSuchImage } from '../task-errors.js'
import type { EngineApi } from './api.js'
import { SharedCall } from './shared-call.js'

export interface ImagesOptions {
  /** Takes local images without asking their registry: dockerd's `DOCKER_SERVICE_PREFER_OFFLINE_IMAGE`. */
  readonly preferOfflineImage?: boolean
  /** This node's own logins, for registries that refuse the service's. */
  readonly credentials?: RegistryCredentials
}

type ImageApi = Pick<EngineApi, 'hasImage' | 'pullImage'>

/** How engines and registries say that another login might help. */
const refusal = /unauthori[sz]ed|authenticat|credentials|denied|forbidden|toomanyrequests/i

/** Sees to it that the images of tasks are on the node. */
export class Images {
  readonly #env: Env
  readonly #api: ImageApi
  readonly #options: ImagesOptions
  /** By image and login. The replicas of a service share their pulls, which registries count and limit. */
  readonly #fetches = new Map<string, SharedCall<void>>()

  constructor(env: Env, api: ImageApi, options: ImagesOptions) {
    this.#env = env
    this.#api = api
    this.#options = options
  }

  /**
   * Pulls, as Docker does, even where the image is there, since its tag may have moved; a failed pull
   * matters only without a local image. Behaviour: moby daemon/cluster/executor/container/controller.go.
   * @throws {TaskError} that says why there is none.
   */
  async ensure(image: string, task: AssignedTask, signal: AbortSignal): Promise<void> {
    if (usesLocalImage(task.serviceAnnotations.labels))
      return awaitCopy(this.#env, () => this.#api.hasImage(image, signal), signal)
    const { registryAuth } = task
    const key = `${image} ${registryAuth ?? ''}`
    const fetch =
      this.#fetches.get(key) ?? new SharedCall(this.#env, (all) => this.#fetch(image, registryAuth, all))
    this.#fetches.set(key, fetch)
    try {
      await fetch.run(signal)
    } finally {
      if (!fetch.hasCallers) this.#fetches.delete(key)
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

  /** With the service's login, if it has one; where that is refused, once more with the node's own. */
  async #pull(image: string, registryAuth: string | undefined, signal: AbortSignal): Promise<void> {
    try {
      await this.#api.pullImage(image, registryAuth, signal)
    } catch (error) {
      if (signal.aborted || !refusal.test(errorText(error))) throw error
      const login = await this.#ownLogin(image, error, signal)
      if (login === undefined) throw error
      await this.#pullAsNode(image, login, signal)
    }
  }

  async #ownLogin(image: string, refused: unknown, signal: AbortSignal): Promise<string | undefined> {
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

  async #pullAsNode(image: string, login: string, signal: AbortSignal): Promise<void> {
    try {
      await this.#api.pullImage(image, login, signal)
    } catch (error) {
      if (signal.aborted) throw error
      throw new Error(`with this node's own login: ${errorText(error)}`, { cause: error })
    }
  }
}
