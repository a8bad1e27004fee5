import { Type } from 'typebox'
import { Value } from 'typebox/value'
import { registryAuthHeader } from '../worker/executor/registry/credentials.js'
import { SwarmError } from '../model/errors.js'

const LoginsSchema = Type.Record(Type.String(), Type.Object({}))

/**
 * Reads `X-Registry-Config`. Returns what pulls from each registry need as `X-Registry-Auth`.
 * @throws {SwarmError} InvalidArgument.
 */
export function registryAuths(header: string | string[] = ''): Readonly<Record<string, string>> {
  if (header.length === 0) return {}
  try {
    const logins: unknown = JSON.parse(Buffer.from(String(header), 'base64url').toString())
    if (Value.Check(LoginsSchema, logins)) {
      return Object.fromEntries(
        Object.entries(logins).map(([registry, login]) => [registry, registryAuthHeader(login)]),
      )
    }
  } catch {
    // The parser's text would show what it read.
  }
  throw new SwarmError(
    'InvalidArgument',
    'invalid X-Registry-Config header: must be a JSON object with one object per registry, in URL-safe base64',
  )
}
