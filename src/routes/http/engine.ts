import type { FastifyReply } from 'fastify'
import type { EngineResponse, HostEngine, LatestResponse } from '../../worker/engine/interface.js'
import { isTransient, SwarmError } from '../../model/errors.js'

/** An engine's refusal, to be handed on with its own status. */
export class EngineError extends Error {
  readonly statusCode: number

  constructor({ status, body }: EngineResponse) {
    super(messageOf(body))
    this.statusCode = status
  }
}

/**
 * Asks the engine for JSON.
 * @throws {EngineError} when it refuses. @throws {SwarmError} Unavailable when it cannot be reached.
 */
export async function engineJson(engine: HostEngine, path: string): Promise<unknown> {
  return contentOf(await engine.call({ method: 'GET', path }))
}

/**
 * Asks the engine with a deadline. Returns the previous answer if the engine is slow, and undefined if there is none or
 * the engine is away.
 */
export async function latestResponse(engine: HostEngine, path: string): Promise<LatestResponse | undefined> {
  try {
    return await engine.ask(path)
  } catch (error) {
    if (isTransient(error)) return undefined
    throw error
  }
}

/** Parses the JSON of an answer. @throws {EngineError} if the engine refused the request. */
export function contentOf(response: EngineResponse): unknown {
  if (response.status >= 400) throw new EngineError(response)
  try {
    return JSON.parse(response.body.toString())
  } catch (error) {
    throw new SwarmError('Unknown', 'the response of the engine is not JSON', { cause: error })
  }
}

/** Answers with what the engine answered. */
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
    // Not every engine answers in JSON: then the text is the message.
  }
  return body.toString().trim()
}
