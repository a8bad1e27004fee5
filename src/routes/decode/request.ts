import type { FastifyReply, FastifyRequest } from 'fastify'
import { Type } from 'typebox'
import { badRequest } from '../../model/errors.js'
import { archiveType, type Operation } from '../schema/operation.js'
import { isOwnPath, splitRoute } from '../schema/route-name.js'
import { checkContentType, decodeBody } from './body.js'
import { decodeQuery, decodeStrictly, invalidInput } from './strict.js'

type Hook = (request: FastifyRequest, reply: FastifyReply, done: () => void) => void

const NoMembers = Type.Object({})

/**
 * Returns the hook that decodes an operation's requests, or undefined if they have nothing to decode. Docker's routes
 * decode as Go does, and Skep's own strictly.
 */
export function createRequestDecoder(operation: Operation): Hook | undefined {
  const { route, body } = operation
  if (isOwnPath(splitRoute(route)[1])) {
    return (request, _reply, done) => {
      request.query = decodeQuery(operation, request.url)
      request.body = decodeOwnBody(operation, request)
      done()
    }
  }
  if (body === undefined) return undefined
  return (request, _reply, done) => {
    request.body = decodeBody(body, takeJsonBytes(request))
    done()
  }
}

function decodeOwnBody(
  { body: schema, takesArchive, isBodyRaw }: Operation,
  request: FastifyRequest,
): unknown {
  const { body } = request
  if (takesArchive) {
    if (body === undefined || Buffer.isBuffer(body))
      throw badRequest(`the body must be an archive, as ${archiveType}`)
    return body
  }
  if (!Buffer.isBuffer(body) || body.length === 0) {
    if (schema !== undefined) throw invalidInput({ field: '' }, 'missing', 'is missing: send a JSON object')
    return undefined
  }
  const bytes = takeJsonBytes(request)
  // A route without a body must not ignore `{"dryRun":true}`. Some clients send it `{}` or `null`.
  if (schema === undefined)
    return decodeBody(NoMembers, bytes, (none, value) => value === null || decodeStrictly(none, value))
  return isBodyRaw ? undefined : decodeBody(schema, bytes, decodeStrictly)
}

/** Returns the body, and keeps it as `rawBody`. @throws {SwarmError} InvalidArgument unless its media type is JSON. */
function takeJsonBytes(request: FastifyRequest): Buffer | undefined {
  request.rawBody = Buffer.isBuffer(request.body) ? request.body : undefined
  checkContentType(request.headers['content-type'] ?? '', (request.rawBody?.length ?? 0) > 0)
  return request.rawBody
}
