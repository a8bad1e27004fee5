import { Type, type TSchema } from 'typebox'
import { ownValue } from '../env/own.js'
import type { SchemaNode } from '../model/spec/schema.js'
import { lastTimeMs } from '../model/text/time.js'
import { printable, printableLines } from '../model/text/printable.js'

/**
 * Limits on the data that nodes send to managers. Managers store that data and return it to API clients, so a single
 * out-of-range number from one node could stop a client from parsing a whole list response.
 */

/** The maximum size of a message from a node. */
export const maxAgentMessageBytes = 2 * 1024 * 1024
/**
 * The maximum size of a node's description message. A follower that relays the session keeps this message in memory, to
 * resend it to the next leader.
 */
export const maxDescriptionBytes = 256 * 1024

/** The maximum size of a log message. dockerd splits lines at 16 KB, but other engines may not. */
export const maxLogMessageBytes = 1024 * 1024
/** The maximum size of a message from a manager. It stays below 100 MiB, at which a `ws` client disconnects. */
export const maxManagerMessageBytes = 96 * 1024 * 1024

const maxTextLength = 64 * 1024
const maxItems = 16 * 1024

/** IDs of tasks, containers and subscriptions. */
export const Id = Type.String({ maxLength: 128 })
/** A name that engines accept for a container. It is safe in a command for the user's shell. */
export const ContainerName = Type.String({ pattern: '^[a-zA-Z0-9][a-zA-Z0-9_.-]*$', maxLength: 1024 })
/** An integer that both JavaScript and Go can read without loss. */
export const WholeNumber = Type.Integer({
  minimum: Number.MIN_SAFE_INTEGER,
  maximum: Number.MAX_SAFE_INTEGER,
})
/** A time in Unix ms, up to the year 9999. RFC 3339 cannot represent later years. */
export const Time = Type.Number({ minimum: 0, maximum: lastTimeMs })
/** A string that may contain line breaks. The sanitizer (`sanitize`) strips them from all other strings. */
export const Lines = (maxLength: number) => Type.String({ maxLength, multiline: true })

/** Truncates `text` to at most `maxBytes` of UTF-8, at a character boundary. */
export function cutText(text: string, maxBytes: number): string {
  // One UTF-16 code unit takes at most three bytes in UTF-8.
  if (3 * text.length <= maxBytes) return text
  const bytes = Buffer.from(text)
  if (bytes.length <= maxBytes) return text
  let end = maxBytes
  while (((bytes[end] ?? 0) & 0xc0) === 0x80) end--
  return bytes.toString('utf8', 0, end)
}

/**
 * Adds size and range limits to a schema from src/model/spec. Those schemas have no limits of their own, because user
 * input is validated elsewhere.
 * @param exceptions replacement schemas for fields that need other limits, by field name.
 */
export function bounded(schema: TSchema, exceptions: Readonly<Record<string, TSchema>> = {}): TSchema {
  const within = (inner: unknown) => bounded(inner as TSchema, exceptions)
  const { type, format, properties, additionalProperties, items } = schema as SchemaNode
  if (properties !== undefined) {
    const fields = Object.entries(properties).map(([name, field]) => [
      name,
      exceptions[name] ?? within(field),
    ])
    return { ...schema, properties: Object.fromEntries(fields) as object }
  }
  switch (type) {
    case 'array':
      return { ...schema, maxItems, items: within(items) }
    case 'object':
      return { ...schema, maxProperties: maxItems, additionalProperties: within(additionalProperties) }
    case 'integer':
      return { ...schema, ...getRange(format) }
    case 'string':
      return { ...schema, maxLength: maxTextLength, ...(format === 'byte' && { pattern: base64 }) }
    default:
      return schema
  }
}

/** Matches padded standard base64, as Go writes it. */
const base64 = '^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$'

function getRange(format = ''): { readonly minimum: number; readonly maximum: number } {
  return {
    minimum: format.startsWith('uint') ? 0 : Number.MIN_SAFE_INTEGER,
    maximum: format === 'uint32' ? 2 ** 32 - 1 : Number.MAX_SAFE_INTEGER,
  }
}

/**
 * Sanitizes a validated value by removing unknown fields and unprintable characters. Unknown fields can do harm: Go
 * ignores case when it decodes JSON, so a client would read a stray `targetport` as `TargetPort`.
 */
export function sanitize(schema: TSchema, value: unknown): unknown {
  return sanitizeValue(schema, value)
}

/** Sanitizes a value recursively. It copies only what changes, because nearly all messages are already clean. */
function sanitizeValue(schema: SchemaNode, value: unknown): unknown {
  if (typeof value === 'string') return schema.multiline === true ? printableLines(value) : printable(value)
  if (typeof value !== 'object' || value === null) return value
  if (!Array.isArray(value))
    return sanitizeObject(findVariant(schema, value), value as Readonly<Record<string, unknown>>)
  const items = value.map((item) => sanitizeValue(schema.items ?? {}, item))
  return items.every((item, index) => item === value[index]) ? value : items
}

/** Returns a union's only object, or else the one with the value's `kind`. Returns any other schema as it is. */
function findVariant(schema: SchemaNode, value: object): SchemaNode {
  if (schema.anyOf === undefined) return schema
  const objects = schema.anyOf.filter(({ type }) => type === 'object')
  if (objects.length === 1) return objects[0] ?? schema
  if (!('kind' in value)) return schema
  return objects.find(({ properties }) => properties?.['kind']?.const === value.kind) ?? schema
}

function sanitizeObject(
  { properties, additionalProperties }: SchemaNode,
  fields: Readonly<Record<string, unknown>>,
): unknown {
  const inner = typeof additionalProperties === 'object' ? additionalProperties : {}
  const kept: [string, unknown][] = []
  let isSame = true
  for (const name of Object.keys(fields)) {
    const schema = properties === undefined ? inner : ownValue(properties, name)
    const plainName = properties === undefined ? printable(name) : name
    const field = schema && sanitizeValue(schema, fields[name])
    if (schema !== undefined) kept.push([plainName, field])
    isSame &&= plainName === name && field === fields[name]
  }
  return isSame ? fields : Object.fromEntries(kept)
}

/**
 * Skep writes a marker (`DataMarker`) into the extended attributes of each data directory, to recognize that copy of
 * the data later. These are its fields, apart from its ID, for both volume inspections and task statuses.
 */
export const markerFields = { atMs: Time, nodeId: Type.Optional(Id), oldSinceMs: Type.Optional(Time) }
