import { errorText } from '../../model/errors.js'
import { readProgress } from '../../worker/engine/responses.js'
import { parseImageReference } from '../../model/image-reference.js'
import { DaemonError, readAll, type DaemonClient } from '../daemon-client.js'
import { pullHeaders } from './registry-headers.js'

/** The part of `GET /images/NAME/json` that a deployment reads. */
export interface ManagerImage {
  readonly Id: string
  readonly RepoDigests?: readonly string[] | null
  readonly Config?: {
    readonly Labels?: Readonly<Record<string, string>> | null
    readonly Volumes?: Readonly<Record<string, unknown>> | null
  }
}

/** Inspects, pulls and tags images on the manager that the CLI is deploying to. */
export class ManagerImages {
  readonly #api: DaemonClient

  constructor(api: DaemonClient) {
    this.#api = api
  }

  /** Inspects an image. Returns undefined if the engine lacks it. */
  async find(name: string): Promise<ManagerImage | undefined> {
    try {
      return (await this.#api.json('GET', `/images/${name}/json`)) as ManagerImage
    } catch (error) {
      if (error instanceof DaemonError && error.status === 404) return undefined
      throw error
    }
  }

  /**
   * Pulls an image with the user's login.
   * @returns the error message, or undefined on success.
   */
  async pull(name: string): Promise<string | undefined> {
    try {
      const path = `/images/create?${queryOf('fromImage', name)}`
      const progress = await readAll(await this.#api.open('POST', path, undefined, await pullHeaders(name)))
      const last = progress.toString().trim().split('\n').at(-1) || '{}'
      return readProgress('POST /images/create', last).error
    } catch (error) {
      return errorText(error)
    }
  }

  /**
   * Points the tag `name` at image `id`. If `id` is undefined or no longer exists, removes the tag instead, without
   * pruning the parent layers that serve as build cache.
   */
  async setTag(name: string, id: string | undefined): Promise<void> {
    if ((await this.find(name))?.Id === id) return
    if (id === undefined || (await this.find(id)) === undefined)
      await this.#api.json('DELETE', `/images/${name}?noprune=1&force=1`)
    else await this.#api.json('POST', `/images/${id}/tag?${queryOf('repo', name)}`)
  }
}

/** Builds the query string for a pull or tag request. Always sets `tag`, because a pull without it fetches all tags. */
function queryOf(key: string, name: string): string {
  const { tag = 'latest', digest } = parseImageReference(name) ?? {}
  const repository = name.replace(/@.*/, '').replace(/:[^:/]+$/, '')
  return new URLSearchParams({ [key]: repository, tag: digest ?? tag }).toString()
}
