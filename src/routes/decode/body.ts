import type { TSchema } from 'typebox'
import { badRequest } from '../../model/errors.js'
import { DecodeError, decode } from './decode.js'
import { JsonSyntaxError, hasMore, parseJson, type JsonValue } from './json-syntax.js'

/**
 * Decodes a request body according to a schema. A missing body decodes to an empty object.
 * @throws {SwarmError} InvalidArgument. Texts: moby daemon/server/httputils, ReadJSON.
 */
export function decodeBody(
  schema: TSchema,
  body: Buffer | undefined,
  read: (schema: TSchema, value: JsonValue) => unknown = decode,
): unknown {
  if (body === undefined || body.length === 0) return {}
  const text = body.toString()
  try {
    const { value, end } = parseJson(text)
    const decoded = read(schema, value)
    if (hasMore(text, end)) throw badRequest('unexpected content after JSON')
    return decoded
  } catch (error) {
    if (error instanceof JsonSyntaxError) {
      const eof = text.trim() === '' ? 'got EOF while reading request body' : 'unexpected EOF'
      const reason = error.truncated ? eof : error.message
      throw badRequest(`invalid JSON: ${reason}`, error)
    }
    if (error instanceof DecodeError) {
      throw badRequest(`invalid JSON: ${error.message}`, error)
    }
    throw error
  }
}

const token = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/

/**
 * Checks that a request with a body has the media type `application/json`. Parameters are allowed.
 * @param contentType the header's value, or an empty string if it is missing.
 * @throws {SwarmError} InvalidArgument. Texts: moby daemon/server/httputils, CheckForJSON.
 */
export function checkContentType(contentType: string, hasBody: boolean): void {
  if (contentType === 'application/json' || (contentType === '' && !hasBody)) return
  const fault = findMediaTypeFault(contentType)
  if (fault !== undefined) {
    throw badRequest(`malformed Content-Type header (${contentType}): mime: ${fault}`)
  }
  const [mediaType = ''] = contentType.split(';')
  if (mediaType.trim().toLowerCase() !== 'application/json') {
    throw badRequest(`unsupported Content-Type header (${contentType}): must be 'application/json'`)
  }
}

/** Returns the error message of Go's mime.ParseMediaType for this header, or undefined if the header is valid. */
export function findMediaTypeFault(contentType: string): string | undefined {
  const [mediaType = '', ...parameters] = contentType.split(';')
  if (mediaType.trim() === '') return 'no media type'
  const [type = '', subtype, ...rest] = mediaType.trim().split('/')
  if (!token.test(type)) return 'expected token'
  if (subtype !== undefined && !token.test(subtype)) return 'expected token after slash'
  if (rest.length > 0) return 'unexpected content after media subtype'
  const isWellFormed = (text: string) => {
    const [name = '', ...value] = text.trim().split('=')
    return token.test(name.trim()) && value.length > 0
  }
  const given = parameters.filter((text, at) => text.trim() !== '' || at < parameters.length - 1)
  return given.every(isWellFormed) ? undefined : 'invalid media parameter'
}
