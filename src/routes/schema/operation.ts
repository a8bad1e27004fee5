import type { FastifySchema } from 'fastify'
import { Type, type TSchema } from 'typebox'
import { errorReasons } from '../../model/errors.js'
import { text } from '../../model/spec/schema.js'
import { responseStruct, oneOf, optional } from './response.js'

/** The tags that group operations in the OpenAPI document. */
export type Tag =
  | 'Swarm'
  | 'Node'
  | 'Service'
  | 'Task'
  | 'Secret'
  | 'Config'
  | 'Network'
  | 'Volume'
  | 'Container'
  | 'Exec'
  | 'Image'
  | 'System'
  | 'Skep'

export interface Operation {
  readonly tag: Tag
  /** Name of the function in generated clients, and of the example in `examples/`. */
  readonly id: string
  /** A one-line summary. */
  readonly summary: string
  readonly description?: string
  readonly params?: TSchema
  readonly query?: Readonly<Record<string, TSchema>>
  readonly headers?: Readonly<Record<string, TSchema>>
  /** The required parameters in `query` and `headers`. `version` and `revision` are always required. */
  readonly required?: readonly string[]
  readonly body?: TSchema
  /** Successful responses by HTTP status. A plain string describes a response without a body. */
  readonly responses: Readonly<Record<number, ResponseSpec>>
  /** The HTTP statuses of expected errors. */
  readonly errors?: readonly number[]
}

/** A documented response: only a description, or a description with a body schema. The media type defaults to JSON. */
export type ResponseSpec =
  | string
  | {
      readonly description: string
      readonly schema: TSchema
      readonly mediaTypes?: readonly string[]
      /** For a streaming response, the schema of each JSON value. Generated clients return the stream unparsed. */
      readonly itemSchema?: TSchema
    }

const ErrorDetailsSchema = responseStruct(
  'ErrorDetails',
  {
    reason: optional(oneOf(errorReasons, 'Tells this failure from others with the same status.')),
    kind: optional(text('The kind of the object that was refused, such as `service`.')),
    name: optional(text('The name of that object.')),
    field: optional(text("The path of the refused field in the object's spec, such as `Labels[skep.cron]`.")),
    text: optional(text("The message without the object's name.")),
  },
  'The facts of an error for programs, which should not parse its message. Only routes below `/skep` send them.',
)

export const ErrorResponseSchema = responseStruct(
  'ErrorResponse',
  {
    message: text('What went wrong and, where possible, how to solve it.'),
    details: optional(ErrorDetailsSchema),
  },
  'The body of every error.',
)

const errorTexts: Readonly<Record<number, string>> = {
  400: 'The request is invalid, or not possible in the current state.',
  401: 'The credential of the user is missing, removed or expired. Or a key, token or password is wrong.',
  403: 'The role of the user does not allow this, or the operation is not allowed for this object.',
  404: 'The object does not exist.',
  409: 'The object already exists, is in use, or is not in the required state.',
  500: 'The operation failed, or the swarm has no leader.',
  501: 'This is not supported.',
  503: 'This node is not in the required state. For most operations, it must be a manager of a running swarm.',
}

/** The OpenAPI description of status 500 for updates that take a `version` parameter. */
const staleText =
  'The operation failed. With the message `update out of sequence`, the object has changed since it was read: read it again and repeat the update.'

/**
 * Builds a route's schema, which Fastify uses to decode requests and to generate the OpenAPI document. The CLI takes
 * its types from `definition`.
 */
export function operation<O extends Operation>(op: O): FastifySchema & { readonly definition: O } {
  const responses: Record<number, unknown> = {}
  for (const [status, given] of Object.entries(op.responses)) responses[Number(status)] = responseOf(given)
  for (const status of new Set([401, 403, ...(op.errors ?? [500])])) {
    const isStale = status === 500 && op.query?.version !== undefined
    const description = isStale ? staleText : (errorTexts[status] ?? '')
    responses[status] = responseOf({ description, schema: ErrorResponseSchema })
  }
  return {
    definition: op,
    operationId: op.id,
    tags: [op.tag],
    summary: op.summary,
    ...(op.description !== undefined && { description: op.description }),
    ...(op.params !== undefined && { params: op.params }),
    ...(op.query !== undefined && { querystring: argumentsOf(op.query, op.required) }),
    ...(op.headers !== undefined && { headers: argumentsOf(op.headers, op.required) }),
    ...(op.body !== undefined && { body: op.body }),
    response: responses,
  }
}

function responseOf(given: ResponseSpec): unknown {
  if (typeof given === 'string') return { description: given, type: 'null' }
  const { description, schema, mediaTypes, itemSchema } = given
  // OpenAPI 3.2 has `itemSchema` for streams. Our document is version 3.0, so it uses an `x-` extension.
  const body = { schema, ...(itemSchema !== undefined && { 'x-itemSchema': itemSchema }) }
  const content = (mediaTypes ?? ['application/json']).map((type) => [type, body] as const)
  return { description, content: Object.fromEntries(content) }
}

/** These parameters are never optional, whichever operation takes them. */
const required: ReadonlySet<string> = new Set(['version', 'revision'])

function argumentsOf(fields: Readonly<Record<string, TSchema>>, more: readonly string[] = []): TSchema {
  const isRequired = (name: string) => required.has(name) || more.includes(name)
  const entries = Object.entries(fields).map(
    ([name, schema]) => [name, isRequired(name) ? schema : Type.Optional(schema)] as const,
  )
  return Type.Object(Object.fromEntries(entries))
}

/** Returns the schema of the `{id}` path parameter for an object type. */
export function idParams(kind: string): TSchema {
  return Type.Object({
    id: Type.String({ description: `ID or name of the ${kind}, or an unambiguous beginning of its ID.` }),
  })
}

/** Shared text for the API descriptions of list endpoints. */
export const listOrder = 'The list is sorted by ID or, with the filter `name`, by name.'

export const filtersArgument = (keys: string) =>
  Type.String({
    description: `Selects objects, by JSON in the form \`{"key": ["value"]}\`. An object must match every key, with one of its values. Labels have the form \`name\` or \`name=value\`, and must all match. Keys: ${keys}.`,
  })

/** A boolean query parameter. */
export const flagArgument = (description: string) => Type.Boolean({ description })

export const versionArgument = Type.Integer({
  format: 'int64',
  minimum: 0,
  description:
    '`Version.Index` of the object when it was read. The update is refused if the object has changed since then.',
})
