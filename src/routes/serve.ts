// Registers a route from its definition in `schema/`. The definition provides the route's path, its role, the decoding
// of its requests, and the types of its handler. Skep does not use Fastify's own validation.

import type { IncomingMessage } from 'node:http'
import type {
  FastifyInstance,
  FastifyReply,
  FastifyRequest,
  FastifyTypeProvider,
  RawServerDefault,
  RouteGenericInterface,
} from 'fastify'
import type { TSchema } from 'typebox'
import type { Spec } from '../model/spec/schema.js'
import { createRequestDecoder } from './decode/request.js'
import type { JsonReply } from './http/response.js'
import { handleKeyed, createKeyCheck } from './repeats.js'
import type { ParamsOf, QueryOf, ResponseOf } from './schema/infer.js'
import { isOperation, isOwnWrite, type RouteDefinition } from './schema/operation.js'
import { splitRoute } from './schema/route-name.js'

/** Tells Fastify the type of each part of a request after `createRequestDecoder`. */
interface DecodedTypes extends FastifyTypeProvider {
  readonly validator: this['schema'] extends readonly [infer O, infer Part extends keyof Parts<unknown>]
    ? Parts<O>[Part]
    : unknown
}

interface Parts<O> {
  readonly params: ParamsOf<O>
  readonly querystring: QueryOf<O>
  readonly body: O extends { readonly takesArchive: true }
    ? IncomingMessage
    : O extends { readonly body: infer S extends TSchema; readonly isBodyRaw?: never }
      ? Spec<S>
      : unknown
}

export type RequestOf<O> = FastifyRequest<
  RouteGenericInterface,
  RawServerDefault,
  IncomingMessage,
  { [Part in keyof Parts<O>]: readonly [O, Part] },
  DecodedTypes
>
export type ReplyOf<O> = JsonReply<ResponseOf<O>>

/**
 * A handler must return the reply, never a value. That way it cannot send JSON that `sendJson` has not type-checked.
 */
type Handler<O> = (request: RequestOf<O>, reply: ReplyOf<O>) => FastifyReply | Promise<FastifyReply | void>
type Hook<O> = (request: RequestOf<O>, reply: ReplyOf<O>) => Promise<unknown>

/**
 * Registers a route. The handler gets a decoded request, and a reply whose status is already set to the route's first
 * success status.
 * @param onRequest runs before the body is read, and may respond in the handler's place.
 */
export function serve<const O extends RouteDefinition>(
  app: FastifyInstance,
  definition: O,
  handler: NoInfer<Handler<O>>,
  onRequest?: NoInfer<Hook<O>>,
): void {
  // Fastify cannot infer the types of a request while `O` is generic.
  const typed = (request: FastifyRequest) => request as RequestOf<O>
  const operation = isOperation(definition) ? definition : undefined
  const [status = 200] = Object.keys(operation?.responses ?? {}).map(Number)
  const hooks: ((request: FastifyRequest, reply: FastifyReply) => Promise<unknown>)[] = []
  if (definition.hasSlashes) hooks.push(nameWildcard)
  if (onRequest) hooks.push(async (request, reply) => onRequest(typed(request), reply.code(status)))
  app.route({
    method: splitRoute(definition.route)[0],
    url: routerPath(definition),
    config: { definition },
    onRequest: hooks,
    preValidation: (operation && createRequestDecoder(operation)) ?? [],
    preHandler: (operation && createKeyCheck(operation)) ?? [],
    handler: (request, reply) => {
      const handle = () => handler(typed(request), reply.code(status))
      const hasKey = operation !== undefined && isOwnWrite(operation) && request.access.key !== undefined
      return hasKey ? handleKeyed(operation, request, reply, handle) : handle()
    },
  })
}

/** Registers a write and its dry run with one handler, which tells them apart by `request.definition.isReadOnly`. */
export function serveWithPlan<const O extends RouteDefinition>(
  app: FastifyInstance,
  write: O,
  plan: RouteDefinition,
  handler: NoInfer<Handler<O>>,
): void {
  for (const definition of [write, plan as O]) serve(app, definition, handler)
}

/** Registers a route that responds before Fastify reads the body, so that it can pass the request to the engine. */
export function intercept<const O extends RouteDefinition>(
  app: FastifyInstance,
  definition: O,
  respond: NoInfer<Hook<O>>,
): void {
  serve(app, definition, (_request, reply) => reply, respond)
}

/** Returns the path in the syntax of Fastify's router. */
export function routerPath({ route, hasSlashes }: Pick<RouteDefinition, 'route' | 'hasSlashes'>): string {
  return splitRoute(route)[1].replaceAll(/\{(\w+)\}/g, hasSlashes ? '*' : ':$1')
}

/** Exposes the router's `*` parameter as `id`, for a route with `hasSlashes`. */
async function nameWildcard(request: FastifyRequest): Promise<void> {
  request.params = { id: (request.params as { readonly '*': string })['*'] }
}

/** Keeps Fastify from loading its validator and its serializer, which no route uses. */
export const schemaController = {
  compilersFactory: { buildValidator: () => notUsed, buildSerializer: () => notUsed },
}

function notUsed(): never {
  throw new Error('a route has passed a schema to Fastify: register it with serve')
}
