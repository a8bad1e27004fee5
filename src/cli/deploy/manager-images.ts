import { createInterface } from 'node:readline'
import { errorText } from '../../model/errors.js'
import { readProgress } from '../../worker/engine/responses.js'
import { parseImageReference } from '../../model/image-reference.js'
import { PullProgress } from '../../model/pull-progress.js'
import { byteText } from '../../model/units.js'
import { DaemonError, type DaemonClient } from '../../client/daemon-client.js'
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

/** Inspects, pulls, stores and tags images on the manager that the CLI is deploying to. */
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
   * Pulls an image with the user's login, and prints the progress of a long pull.
   * @returns the error message, or undefined on success.
   */
  async pull(name: string): Promise<string | undefined> {
    try {
      const path = `/images/create?${queryOf('fromImage', name)}`
      const response = await this.#api.open('POST', path, undefined, await pullHeaders(name))
      const progress = new PullProgress()
      const print = atIntervals()
      let failure: string | undefined
      for await (const line of createInterface({ input: response })) {
        if (line === '') continue
        const event = readProgress('POST /images/create', line)
        progress.note(event)
        print(`Pulling ${name} on the manager: ${progress.text}`)
        failure = event.error
      }
      return failure
    } catch (error) {
      return errorText(error)
    }
  }

  /**
   * Has the manager store a built image for the swarm, and prints the progress if that takes long.
   * @throws {Error} with the manager's reason.
   */
  async store(name: string): Promise<void> {
    type Line = { readonly storedBytes: number; readonly digest?: string; readonly error?: string }
    const response = await this.#api.open('POST', `/skep/v1/images/store?name=${encodeURIComponent(name)}`)
    const print = atIntervals()
    let last: Line | undefined
    for await (const line of createInterface({ input: response })) {
      last = JSON.parse(line) as Line
      print(`Storing ${name} on the manager: ${byteText(last.storedBytes)}`)
    }
    if (last?.digest === undefined)
      throw new Error(`the manager cannot store ${name}: ${last?.error ?? 'its response ended early'}`)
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

const progressEveryMs = 3000

/** Returns a function that prints a line, unless it was created or has printed a moment ago. */
function atIntervals(): (line: string) => void {
  let printedAtMs = performance.now()
  return (line) => {
    if (performance.now() - printedAtMs < progressEveryMs) return
    printedAtMs = performance.now()
    console.error(line)
  }
}

/** Builds the query string for a pull or tag request. Always sets `tag`, because a pull without it fetches all tags. */
function queryOf(key: string, name: string): string {
  const { tag = 'latest', digest } = parseImageReference(name) ?? {}
  const repository = name.replace(/@.*/, '').replace(/:[^:/]+$/, '')
  return new URLSearchParams({ [key]: repository, tag: digest ?? tag }).toString()
}
