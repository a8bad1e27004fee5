import { struct, text } from '../../../model/spec/schema.js'
import { responseStruct, optional } from '../response.js'
import { operation } from '../operation.js'
import { relayedRoutes } from './routes.js'

const AuthConfigSchema = struct(
  'AuthConfig',
  {
    username: text('Name of the user.'),
    password: text('Password or access token.'),
    serveraddress: text('Address of the registry: `host[:port]`. Empty means Docker Hub.'),
    identitytoken: text('Token from an earlier login, instead of name and password.'),
  },
  { description: 'Credentials for a registry.' },
)

const AuthResultSchema = responseStruct(
  'AuthResult',
  {
    Status: text('`Login Succeeded`.'),
    IdentityToken: optional(text('Token to use instead of the password. Empty if the registry has none.')),
  },
  'Result of a login.',
)

/** The credentials header of requests that contact a registry. */
export const registryAuth = {
  'X-Registry-Auth': text(
    'Credentials for the registry: the same JSON object as for `SystemAuth`, in base64url. Without credentials: `e30=`, which is `{}`.',
  ),
}

export const registryOperations = {
  systemAuth: operation({
    ...relayedRoutes.auth,
    tag: 'System',
    id: 'SystemAuth',
    summary: 'Check credentials for a registry',
    description:
      'Logs in to the registry. The engine does not store the credentials: send them with each request that needs them, in the header `X-Registry-Auth`.',
    body: AuthConfigSchema,
    responses: { 200: { description: 'The registry accepts the credentials.', schema: AuthResultSchema } },
    errors: [400, 401, 500],
  }),
}
