import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import type { RateLimitPluginOptions } from '@fastify/rate-limit'
import type { FastifyReply } from 'fastify'
import { anySignal } from '../../env/any-signal.js'
import { addTo } from '../../env/maps.js'
import { getSocket } from '../../env/paced-socket.js'
import type { ApiCaller } from '../../model/access/access.js'
import { SwarmError } from '../../model/errors.js'
import { getCloseSignal } from '../http/stream.js'
import type { TaskCaller } from './task-requests.js'

/**
 * The request limits of each user with the role `view` or `deploy`, on each manager. They must allow a large
 * deployment, because Docker's clients do not retry.
 */
export const userLimits = { requestsPerMinute: 6000, openRequests: 128 } as const

/** Returns the options of `@fastify/rate-limit`. It counts only the requests that `UserLimits` passes to it. */
export function rateLimitOptions(callers?: WeakMap<Duplex, ApiCaller | TaskCaller>): RateLimitPluginOptions {
  return {
    global: false,
    max: userLimits.requestsPerMinute,
    timeWindow: 60_000,
    keyGenerator({ raw }) {
      const caller = callers?.get(getSocket(raw))
      return caller === undefined || 'taskId' in caller ? '' : getLimitKey(caller)
    },
  }
}

/** A replaced credential must not use up the limits of its successor, which has the same name. */
const getLimitKey = ({ fingerprint = '' }: ApiCaller) => fingerprint

/** Applies `userLimits`. */
export class UserLimits {
  /** The number of open requests of each credential that has any. */
  readonly #open = new Map<string, number>()

  /**
   * Counts a request, which stays open until its response or connection closes.
   * @param reply undefined for an upgrade. An upgrade bypasses Fastify, so it counts as an open request, but not
   * towards the rate limit.
   * @throws {SwarmError} ResourceExhausted, after setting `Retry-After`.
   */
  async admit(
    caller: ApiCaller,
    { socket }: IncomingMessage,
    reply: FastifyReply | undefined,
  ): Promise<void> {
    const refusal = (seconds: number, text: string) => {
      reply?.raw.setHeader('Retry-After', seconds)
      return new SwarmError('ResourceExhausted', `${caller.name} has ${text}`)
    }
    const rate = await reply?.server.createRateLimit()(reply.request)
    if (rate?.isAllowed === false && rate.isExceeded)
      throw refusal(
        rate.ttlInSeconds,
        `sent more than ${rate.max} requests in a minute: try again in ${rate.ttlInSeconds} seconds`,
      )
    const key = getLimitKey(caller)
    if ((this.#open.get(key) ?? 0) >= userLimits.openRequests)
      throw refusal(1, `${userLimits.openRequests} open requests on this manager: close some logs or shells`)
    // Watch the socket too, because a pipelined response that waits for its turn emits no `close` with its connection.
    const { signal } = anySignal([getCloseSignal(reply?.raw ?? socket), getCloseSignal(socket)])
    signal.throwIfAborted()
    addTo(this.#open, key, 1)
    signal.addEventListener('abort', () => addTo(this.#open, key, -1))
  }
}
