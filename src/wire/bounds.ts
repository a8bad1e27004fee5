import { Type, type TSchema } from 'typebox'
import { lastTimeMs } from '../model/time.js'

/**
 * How long and how large what comes from a node may be. Managers write it into the log, keep it, and show it to
 * everybody: one number that clients cannot read makes a whole list unreadable.
 */

/** The longest message of a node. */
export const maxAgentMessageBytes = 2 * 1024 * 1024
/** The longest one in which a node describes itself. A manager that relays keeps it for the next leader. */
export const maxDescriptionBytes = 256 * 1024

/** The longest log message: Dockerd cuts lines at 16 KB, but other engines may not. */
export const maxLogMessageBytes = 1024 * 1024
/** The longest message of a manager: `ws` as a client closes the connection at 100 MiB. */
export const maxManagerMessageBytes = 96 * 1024 * 1024

const maxTextLength = 64 * 1024
const maxItems = 16 * 1024

/** IDs of tasks, containers and subscriptions. */
export const Id = Type.String({ maxLength: 128 })
/** One that JavaScript and Go both read as it is written. */
export const WholeNumber = Type.Integer({
  minimum: Number.MIN_SAFE_INTEGER,
  maximum: Number.MAX_SAFE_INTEGER,
})
/** Unix ms. Years with five digits have no RFC 3339 text. */
export const Time = Type.Number({ minimum: 0, maximum: lastTimeMs })
/** Text that may have several lines: see `plain`. */
export const Lines = (maxLength: number) => Type.String({ maxLength, multiline: true })

/** `text` cut to so many bytes of UTF-8, at a character border. */
export function cutText(text: string, maxBytes: number): string {
  // None takes more than three.
  if (3 * text.length <= maxBytes) return text
  const bytes = Buffer.from(text)
  if (bytes.length <= maxBytes) return text
  let end = maxBytes
  while (((bytes[end] ?? 0) & 0xc0) === 0x80) end--
  return bytes.toString('utf8', 0, end)
}

/** What this file looks at in a schema. */
interface SchemaNode {
  readonly type?: string
  readonly format?: string
  readonly multiline?: boolean
  readonly properties?: Readonly<Record<string, SchemaNode>>
  readonly additionalProperties?: SchemaNode | boolean
  readonly items?: SchemaNode
}

/**
 * A schema of src/model/spec with limits. Those schemas say what users may write, which is checked elsewhere.
 * @param exceptions schemas of members that need other limits, by name.
 */
export function bounded(schema: TSchema, exceptions: Readonly<Record<string, TSchema>> = {}): TSchema {
  const within = (inner: unknown) => bounded(inner as TSchema, exceptions)
  const { type, format, properties, additionalProperties, items } = schema as SchemaNode
  if (properties !== undefined) {
    const members = Object.entries(properties).map(([name, member]) => [
      name,
      exceptions[name] ?? within(member),
    ])
    return { ...schema, properties: Object.fromEntries(members) as object }
  }
  switch (type) {
    case 'array':
      return { ...schema, maxItems, items: within(items) }
    case 'object':
      return { ...schema, maxProperties: maxItems, additionalProperties: within(additionalProperties) }
    case 'integer':
      return { ...schema, ...rangeOf(format) }
    case 'string':
      return { ...schema, maxLength: maxTextLength, ...(format === 'byte' && { pattern: base64 }) }
    default:
      return schema
  }
}

/** As Go writes it. */
const base64 = '^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$'

function rangeOf(format = ''): { readonly minimum: number; readonly maximum: number } {
  return {
    minimum: format.startsWith('uint') ? 0 : Number.MIN_SAFE_INTEGER,
    maximum: format === 'uint32' ? 2 ** 32 - 1 : Number.MAX_SAFE_INTEGER,
  }
}

/** Control characters, which move the cursor of a terminal; what turns the direction of text; halves of characters. */
const unprintable = /[\p{Cc}\p{Cs}\u2028-\u202e\u2066-\u2069]+/gu
const unprintableButLineEnds = /[^\P{Cc}\t\n]|[\p{Cs}\u202a-\u202e\u2066-\u2069]/gu

/**
 * The known members of a checked value, with printable text only. Unknown members would otherwise be stored: Go takes
 * `targetport` for `TargetPort`.
 */
export function plain(schema: TSchema, value: unknown): unknown {
  return plainValue(schema, value)
}

/** Copies only what must change: nearly all messages are plain already. */
function plainValue(schema: SchemaNode, value: unknown): unknown {
  if (typeof value === 'string') {
    const pattern = unprintableIn(schema.multiline)
    return value.search(pattern) === -1 ? value : value.replace(pattern, '')
  }
  if (typeof value !== 'object' || value === null) return value
  if (!Array.isArray(value)) return plainObject(schema, value as Readonly<Record<string, unknown>>)
  const items = value.map((item) => plainValue(schema.items ?? {}, item))
  return items.every((item, index) => item === value[index]) ? value : items
}

function plainObject(
  { properties, additionalProperties }: SchemaNode,
  members: Readonly<Record<string, unknown>>,
): unknown {
  const inner = typeof additionalProperties === 'object' ? additionalProperties : {}
  const kept: [string, unknown][] = []
  let isSame = true
  for (const name of Object.keys(members)) {
    const schema = properties === undefined ? inner : memberOf(properties, name)
    const plainName = properties === undefined ? name.replace(unprintable, '') : name
    const member = schema && plainValue(schema, members[name])
    if (schema !== undefined) kept.push([plainName, member])
    isSame &&= plainName === name && member === members[name]
  }
  return isSame ? members : Object.fromEntries(kept)
}

function unprintableIn(multiline = false): RegExp {
  return multiline ? unprintableButLineEnds : unprintable
}

function memberOf(properties: Readonly<Record<string, SchemaNode>>, name: string): SchemaNode | undefined {
  return Object.hasOwn(properties, name) ? properties[name] : undefined
}
