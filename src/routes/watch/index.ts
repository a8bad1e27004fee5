import type { FastifyInstance } from 'fastify'
import { anySignal } from '../../env/any-signal.js'
import type { Env } from '../../env/env.js'
import type { RequestAccess } from '../access/request-access.js'
import type { RouteContext } from '../context.js'
import { ResponseStream } from '../http/stream.js'
import { watchOperation } from '../schema/watch.js'
import { streamChangeLines } from './changes.js'
import { serve } from '../serve.js'

/** Streams changes to the swarm's objects. Works on any manager. */
export function registerWatchRoute(app: FastifyInstance, { env, closing }: RouteContext): void {
  serve(app, watchOperation, async (request, reply) => {
    const { since, timeoutSeconds } = request.query
    const linesUntil = await prepareWatch(env, request.access, since)
    const stream = new ResponseStream(request, reply, 'application/jsonl', closing)
    const timeout = new AbortController()
    const cancel =
      timeoutSeconds === undefined ? undefined : env.after(timeoutSeconds * 1000, () => timeout.abort())
    const end = anySignal([stream.signal, timeout.signal]).signal
    for await (const line of linesUntil(end)) await stream.write(line)
    cancel?.()
    stream.end()
    return reply
  })
}

/**
 * Returns a function that streams the changes after `since` (by default, from now on).
 * @throws {SwarmError} if this node is not a manager.
 */
export async function prepareWatch(
  env: Env,
  access: RequestAccess,
  since: number | undefined,
): Promise<(end: AbortSignal) => AsyncGenerator<string>> {
  const manager = await access.manager()
  const isCurrent = () => access.localManager()?.changes === manager.changes
  const isRestricted = access.restriction !== undefined
  return (signal) => streamChangeLines(env, manager, { since, signal, isCurrent, isRestricted })
}
