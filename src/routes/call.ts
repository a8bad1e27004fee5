// The client side of the routes: typed calls to skepd, derived from the same route definitions as the server.

import type { Static, TSchema } from 'typebox'
import type { DaemonClient } from '../client/daemon-client.js'
import type { EngineStream } from '../client/transport.js'
import type { Shape } from '../model/validation/shape.js'
import { findMismatch } from '../model/validation/structure.js'
import type { SendOptions } from '../client/client.js'
import { replies } from './replies.js'
import type { RouteResponse, CallArguments, ApiRoute } from './schema/index.js'
import { splitRoute, buildUrl } from './schema/route-name.js'

/** The part of the client that `call` needs. */
export type Api = Pick<DaemonClient, 'json'>

type Options = Omit<SendOptions, 'json'>
type AnyRequest = SendOptions & { readonly query?: object }

/**
 * Calls a route of skepd. The parameters and the reply have the types of the route's operation, and the reply is
 * checked against its schema.
 * @throws {DaemonError} if skepd refuses the request.
 * @throws {Error} if skepd cannot be reached, or its reply does not match the schema.
 */
export function call<R extends ApiRoute>(
  api: Api,
  route: R,
  ...request: CallArguments<R, Options>
): Promise<RouteResponse<R>>
export async function call(api: Api, route: ApiRoute, request: AnyRequest = {}): Promise<unknown> {
  return checkReply(route, await api.json(splitRoute(route)[0], buildUrl(route, request), request))
}

/** Checks a value that has the schema of a route's reply. @throws {Error} if it does not match. */
export function checkReply<R extends ApiRoute>(route: R, reply: unknown): RouteResponse<R>
export function checkReply(route: ApiRoute, reply: unknown): unknown {
  const mismatch = findMismatch(replies[route] ?? {}, reply)
  if (mismatch === undefined) return reply
  throw unexpected(route, `: ${mismatch}`)
}

/** Like `call`, for a response that is not one JSON value. Its body is still unread. */
export function open<R extends ApiRoute>(
  api: Pick<DaemonClient, 'open'>,
  route: R,
  ...request: CallArguments<R, Options>
): Promise<EngineStream>
export function open(
  api: Pick<DaemonClient, 'open'>,
  route: ApiRoute,
  request: AnyRequest = {},
): Promise<EngineStream> {
  return api.open(splitRoute(route)[0], buildUrl(route, request), request)
}

/** @throws {Error} if skepd's reply does not match the shape. */
export function checkShape<S extends TSchema>(shape: Shape<S>, route: string, reply: unknown): Static<S> {
  if (shape.validate(reply)) return reply
  throw unexpected(route, shape.errors(reply))
}

function unexpected(route: string, why: string): Error {
  return new Error(
    `skepd gave an unexpected response to ${route}${why}. Check that skep and skepd have the same version`,
  )
}
