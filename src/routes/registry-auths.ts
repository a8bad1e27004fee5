import { Type } from 'typebox'
import { Shape } from '../model/shape.js'
import { registryAuthHeader } from '../worker/executor/registry/credentials.js'
import { badRequest } from '../model/errors.js'

const LoginsSchema = Type.Record(Type.String(), Type.Object({}))
const loginsShape = new Shape(LoginsSchema)

/**
 * Parses the `X-Registry-Config` header into one `X-Registry-Auth` value per registry.
 * @throws {SwarmError} InvalidArgument if the header is malformed.
 */
export function registryAuths(header: string | string[] = ''): Readonly<Record<string, string>> {
  if (header.length === 0) return {}
  const logins = loginsShape.parse(Buffer.from(String(header), 'base64url').toString())
  if (logins === undefined)
    throw badRequest(
      'invalid X-Registry-Config header: must be a JSON object with one object per registry, in URL-safe base64',
    )
  return Object.fromEntries(
    Object.entries(logins).map(([registry, login]) => [registry, registryAuthHeader(login)]),
  )
}
