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
  readonly #entries = new WeakMap<readonly object[], CacheEntry>()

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
    const [mainList] = sources
    // Only administrators get cached responses. An untrusted client that stops reading could otherwise keep a different
    // cached list in memory for each of its connections.
    const isAdmin = reply.request.access.role === 'admin'
    if (mainList.length > maxCachedLength || !isAdmin) return sendList(reply, select(), encode)

    const cached = this.#entries.get(mainList)
    if (cached?.sources.every((source, index) => source === sources[index]))
      return sendEncoded(reply, await cached.body)

    const body = assembleList(select(), encode)
    const entry: CacheEntry = { sources, body }
    this.#entries.set(mainList, entry)
    try {
      entry.body = await body
    } catch (error) {
      this.#entries.delete(mainList)
      throw error
    }
    return sendEncoded(reply, entry.body)
  }
}
