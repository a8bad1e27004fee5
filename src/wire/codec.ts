import type { TSchema } from 'typebox'
import { badRequest } from '../model/errors.js'
import { tryParseJson } from '../model/text/json.js'
import { Shape } from '../model/validation/shape.js'
import { maxDescriptionBytes, sanitize } from './bounds.js'
import { checkJsonWeight, jsonWeight } from './json-weight.js'
import {
  agentMessageSchemas,
  managerMessageSchemas,
  type AgentMessage,
  type ManagerMessage,
} from './messages.js'

const agentShapes = compileShapes(agentMessageSchemas)
const managerShapes = compileShapes(managerMessageSchemas)

export function encodeMessage(message: AgentMessage | ManagerMessage): string {
  const { type, ...rest } = message
  return JSON.stringify({ type, ...rest })
}

/**
 * Whether an encoded message from a manager lets the node send logs (a subscription or more credit). Checking the start
 * of the text is enough, because `type` is always the first JSON field.
 */
export function asksForLogs(data: string | Uint8Array): boolean {
  return typeof data === 'string' && /^\{"type":"log-(subscribe|credit)"/.test(data.slice(0, 32))
}

/**
 * Decodes an agent's message, and removes unknown fields and unprintable characters.
 * @returns undefined for a message type that this version does not know.
 * @throws {SwarmError} InvalidArgument with the first validation error. The error never quotes the message's content.
 */
export function decodeAgentMessage(text: string): AgentMessage | undefined {
  checkJsonWeight(text)
  const decoded = decode(agentShapes, text)
  if (decoded === undefined) return undefined
  const { type } = decoded.value as AgentMessage
  if (type === 'hello' || type === 'description') checkDescription(text)
  return sanitize(decoded.schema, decoded.value) as AgentMessage
}

/**
 * Checks the size of the encoded message in which a node describes itself.
 * @throws {SwarmError} InvalidArgument if it is too long.
 */
export function checkDescription(message: string): void {
  if (Buffer.byteLength(message) > maxDescriptionBytes)
    throw badRequest(`the description of a node is longer than ${maxDescriptionBytes} bytes`)
}

/** Decodes a manager's message like `decodeAgentMessage`, but without sanitizing it. */
export function decodeManagerMessage(text: string): ManagerMessage | undefined {
  return decode(managerShapes, text)?.value as ManagerMessage | undefined
}

function decode(
  shapes: ReadonlyMap<string, Shape>,
  text: string,
): { readonly schema: TSchema; readonly value: unknown } | undefined {
  const value = tryParseJson(text)
  if (value === undefined) throw badRequest('malformed message: not JSON')
  const type = typeof value === 'object' && value !== null && 'type' in value ? value.type : undefined
  if (typeof type !== 'string') throw badRequest('malformed message: it has no type')
  const shape = shapes.get(type)
  if (shape === undefined) return undefined
  if (shape.validate(value)) return { schema: shape.schema, value }
  throw badRequest(`malformed ${type} message${isSmall(text) ? shape.errors(value) : ''}`)
}

/**
 * Whether a message is small enough for a detailed validation error. Finding the invalid field takes about a hundred
 * times as long as a pass/fail check.
 */
const isSmall = (text: string) => jsonWeight(text, 2000) !== Infinity

function compileShapes(schemas: Readonly<Record<string, TSchema>>): ReadonlyMap<string, Shape> {
  return new Map(Object.entries(schemas).map(([type, schema]) => [type, new Shape(schema)]))
}
