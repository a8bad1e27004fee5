import type { FastifyReply } from 'fastify'
import { assembleList, sendEncoded, sendList } from './response.js'

/** Longer lists are streamed instead of cached, because they are too large: 100,000 tasks take 130 MB. */
const maxCachedLength = 20_000

/** The store's lists that a response is built from. Each stays the same array until one of its objects changes. */
type Sources = readonly [readonly object[], ...(readonly object[])[]]

interface CacheEntry {
  readonly sources: Sources
  body: Buffer | Promise<Buffer>
}

/**
 * Caches the responses to unfiltered list requests, which are the most common ones. A response is encoded once, shared
 * by all clients until the list changes, and garbage-collected with that list.
 */
export class ListResponseCache {
  readonly #kept = new WeakMap<readonly object[], CacheEntry>()

  /**
   * Responds with the list that `select` returns. The encoded response is cached until one of `sources`, the store's
   * lists that it was built from, changes.
   */
  async send<T>(
    reply: FastifyReply,
    sources: Sources,
    select: () => readonly T[],
    encode: (object: T) => Buffer,
  ): Promise<FastifyReply> {
    // Stream the list to tasks and users. One that stops reading could otherwise keep a different cached list in memory
    // for each of its connections.
    if (sources[0].length > maxCachedLength || reply.request.access.role !== 'admin')
      return sendList(reply, select(), encode)
    const known = this.#kept.get(sources[0])
    const isFresh = known?.sources.every((source, at) => source === sources[at])
    if (known !== undefined && isFresh === true) return sendEncoded(reply, await known.body)
    const body = assembleList(select(), encode)
    const kept: CacheEntry = { sources, body }
    this.#kept.set(sources[0], kept)
    try {
      kept.body = await body
    } catch (error) {
      this.#kept.delete(sources[0])
      throw error
    }
    return sendEncoded(reply, kept.body)
  }
}
