import type { Static, TSchema } from 'typebox'
import type { DaemonClient } from '../../client/daemon-client.js'
import type { EngineRequest } from '../../client/transport.js'
import { memoize } from '../../env/memoize.js'
import { Shape } from '../../model/shape.js'
import type { Spec } from '../../model/spec/schema.js'
import type { Operation } from '../../routes/schema/operation.js'
import type { SendOptions } from '../../client/client.js'
import { routes } from './routes.js'

/** The part of the client that `call` needs. */
export type Api = Pick<DaemonClient, 'json'>

type Route = keyof typeof routes
type Definition<R extends Route> = (typeof routes)[R]['definition']

type Request<R extends Route> = SendOptions &
  (R extends `${string}{id}${string}` ? { readonly id: string } : unknown) &
  (Definition<R> extends { readonly query: infer Query }
    ? { readonly query?: { readonly [Name in keyof Query]?: QueryValue } }
    : unknown)

/** An object is the `filters` parameter. An undefined value is left out. */
type QueryValue = string | number | boolean | Readonly<Record<string, readonly string[]>> | undefined

type Body<Response> = Response extends { readonly schema: infer S extends TSchema } ? Spec<S> : undefined
type Reply<R extends Route> = Body<Definition<R>['responses'][keyof Definition<R>['responses']]>

/**
 * Calls a route of skepd. The parameters and the reply have the types of the route's operation, and the reply is
 * checked against its schema.
 * @throws {DaemonError} if skepd refuses the request.
 * @throws {Error} if skepd cannot be reached, or its reply does not match the schema.
 */
export function call<R extends Route>(
  api: Api,
  route: R,
  ...request: R extends `${string}{id}${string}` ? [Request<R>] : [Request<R>?]
): Promise<Reply<R>>
export async function call(
  api: Api,
  route: Route,
  request: SendOptions & { readonly id?: string; readonly query?: Readonly<Record<string, QueryValue>> } = {},
): Promise<unknown> {
  const { id = '', query = {}, ...options } = request
  const [method, pattern] = route.split(' ') as [EngineRequest['method'], string]
  const path = pattern.replace('{id}', () => encodeURIComponent(id))
  const reply = await api.json(method, path + queryString(query), options)
  const shape = replyShape(routes[route].definition)
  return shape === undefined ? reply : checked(shape, route, reply)
}

/** @throws {Error} if skepd's reply does not match the shape. */
export function checked<S extends TSchema>(shape: Shape<S>, route: string, reply: unknown): Static<S> {
  if (shape.validate(reply)) return reply
  throw new Error(
    `skepd gave an unexpected response to ${route}${shape.errors(reply)}. Check that skep and skepd have the same version`,
  )
}

function queryString(query: Readonly<Record<string, QueryValue>>): string {
  const parameters = new URLSearchParams()
  for (const [name, value] of Object.entries(query)) {
    if (value !== undefined) parameters.set(name, typeof value === 'string' ? value : JSON.stringify(value))
  }
  return parameters.size === 0 ? '' : `?${parameters.toString()}`
}

const replyShape = memoize(({ responses }: Operation): Shape | undefined => {
  const [response] = Object.values(responses)
  return typeof response === 'object' ? new Shape(lenient(response.schema)) : undefined
})

/**
 * Turns a schema of the OpenAPI document into one that checks only the structure. It accepts any word and format,
 * because a newer skepd may know more of them. It also translates `nullable`, which JSON Schema lacks.
 */
function lenient(schema: TSchema): TSchema {
  return JSON.parse(JSON.stringify(schema), (key, value: unknown) => {
    if ((key === 'enum' && Array.isArray(value)) || (key === 'format' && typeof value === 'string'))
      return undefined
    const isNullable = typeof value === 'object' && value !== null && 'nullable' in value
    return isNullable ? { anyOf: [value, { type: 'null' }] } : value
  }) as TSchema
}
