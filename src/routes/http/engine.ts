import type { FastifyReply } from 'fastify'
import { getBody } from '../../client/client.js'
import { parseResponse, type EngineResponse } from '../../client/transport.js'
import type { HostEngine, LatestResponse } from '../../worker/engine/interface.js'
import { isTransient } from '../../model/errors.js'

/**
 * Sends a GET request to the engine. If the engine does not respond in time, returns the cached response for that path.
 * Returns undefined if nothing is cached or the engine is down.
 */
export async function readLatestResponse(
  engine: HostEngine,
  path: string,
): Promise<LatestResponse | undefined> {
  try {
    return await engine.ask(path)
  } catch (error) {
    if (isTransient(error)) return undefined
    throw error
  }
}

/** Parses the JSON body of an engine response. @throws {DaemonError} if the response is an error. */
export function parseBody(response: EngineResponse): unknown {
  return parseResponse('a request', getBody(response))
}

/** Sends the engine's response to the client. */
export function relay(reply: FastifyReply, { status, headers, body }: EngineResponse): FastifyReply {
  const type = headers['content-type'] ?? headers['Content-Type']
  if (typeof type === 'string') reply.raw.setHeader('Content-Type', type)
  return body.length === 0 ? reply.code(status).send() : reply.code(status).send(body)
}

/** Detaches the response from Fastify and removes Skep's headers, so that the caller controls all of it. */
export function takeOver(reply: FastifyReply): void {
  reply.hijack()
  for (const name of reply.raw.getHeaderNames()) reply.raw.removeHeader(name)
}
