import type { FastifyReply } from 'fastify'
import type { EngineResponse, HostEngine, LatestResponse } from '../../worker/engine/interface.js'
import { isTransient, SwarmError } from '../../model/errors.js'

/** An error response from the engine. The client gets it with the engine's HTTP status. */
export class EngineError extends Error {
  readonly statusCode: number

  constructor({ status, body }: EngineResponse) {
    super(messageOf(body))
    this.statusCode = status
  }
}

/**
 * Sends a GET request to the engine and parses the JSON response.
 * @throws {EngineError} if the engine responds with an error.
 * @throws {SwarmError} Unavailable if the engine is unreachable.
 */
export async function engineJson(engine: HostEngine, path: string): Promise<unknown> {
  return contentOf(await engine.call({ method: 'GET', path }))
}

/**
 * Sends a GET request to the engine. If the engine does not answer in time, returns the cached response for that path.
 * Returns undefined if nothing is cached or the engine is down.
 */
export async function latestResponse(engine: HostEngine, path: string): Promise<LatestResponse | undefined> {
  try {
    return await engine.ask(path)
  } catch (error) {
    if (isTransient(error)) return undefined
    throw error
  }
}

/** Parses the JSON body of an engine response. @throws {EngineError} if the response is an error. */
export function contentOf(response: EngineResponse): unknown {
  if (response.status >= 400) throw new EngineError(response)
  try {
    return JSON.parse(response.body.toString())
  } catch (error) {
    throw new SwarmError('Unknown', 'the response of the engine is not JSON', { cause: error })
  }
}

/** Sends the engine's response to the client. */
export function relay(reply: FastifyReply, { status, headers, body }: EngineResponse): FastifyReply {
  const type = headers['content-type'] ?? headers['Content-Type']
  if (typeof type === 'string') reply.raw.setHeader('Content-Type', type)
  return body.length === 0 ? reply.code(status).send() : reply.code(status).send(body)
}

function messageOf(body: Buffer): string {
  try {
    const { message } = JSON.parse(body.toString()) as { message?: unknown }
    if (typeof message === 'string') return message
  } catch {
    // Some engines send errors as plain text. The whole body is then the message.
  }
  return body.toString().trim()
}
