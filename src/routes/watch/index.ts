import type { FastifyInstance } from 'fastify'
import { anySignal } from '../../env/any-signal.js'
import type { Env } from '../../env/env.js'
import { SwarmError } from '../../model/errors.js'
import type { SwarmBackend } from '../backend.js'
import type { Plain, RouteContext } from '../context.js'
import type { Query } from '../http/query.js'
import { ResponseStream } from '../http/stream.js'
import { watchOperation } from '../schema/watch.js'
import { changeLines } from './changes.js'

export const watchPath = '/skep/v1/watch'

/** `GET /skep/v1/watch`: streams changes to the swarm's objects. Works on any manager. */
export function watchRoute(app: FastifyInstance, { env, backend, closing }: RouteContext): void {
  app.get<Plain>(watchPath, { schema: watchOperation }, async (request, reply) => {
    const timeoutSeconds = wholeNumber(request.query, 'timeout')
    const linesUntil = await prepareWatch(env, backend.swarm, request.query)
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
 * Validates a watch request, and returns a function that streams the changes after `since` (by default, from now on).
 * @throws {SwarmError} if a parameter is malformed or this node is not a manager.
 */
export async function prepareWatch(
  env: Env,
  swarm: SwarmBackend,
  query: Query,
): Promise<(end: AbortSignal) => AsyncGenerator<string>> {
  const since = wholeNumber(query, 'since')
  const manager = await swarm.manager()
  const isCurrent = () => swarm.localManager()?.changes === manager.changes
  return (signal) => changeLines(env, manager, { since, signal, isCurrent })
}

/** Parses an optional query parameter. @throws {SwarmError} InvalidArgument unless it is a whole number. */
function wholeNumber(query: Query, name: string): number | undefined {
  const text = query[name] ?? ''
  if (text === '') return undefined
  const number = Number(text)
  if (/^\d+$/.test(text) && Number.isSafeInteger(number)) return number
  throw new SwarmError('InvalidArgument', `invalid value for ${name}: "${text}" is not a whole number`)
}
