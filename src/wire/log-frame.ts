import { Type, type Static } from 'typebox'
import { tryParseJson } from '../model/text/json.js'
import type { LogBatch, LogPosition, LogSource, LogStart, LogStarts } from '../model/logs/logs.js'
import { badRequest, type SwarmError } from '../model/errors.js'
import { Shape } from '../model/validation/shape.js'
import type { Spec } from '../model/spec/index.js'
import { sanitize } from './bounds.js'
import { checkJsonWeight } from './json-weight.js'

/**
 * A binary frame of log messages. It avoids base64, so lines cost little more than their own bytes. Layout:
 * 1. the header's length (4 bytes, big-endian), and the header as JSON;
 * 2. 16 bytes for each message: source index, data length and timestamp;
 * 3. the data of all messages, concatenated.
 */
export interface LogFrame extends LogBatch {
  /** Identifies the log subscription. Absent between managers, where each connection carries only one log stream. */
  readonly subscriptionId?: string
}

const TaskLocationSchema = Type.Object({
  nodeId: Type.String(),
  serviceId: Type.String(),
  taskId: Type.String(),
})

const PositionSchema = Type.Object({
  taskId: Type.String(),
  sinceNs: Type.String({ pattern: '^-?[0-9]{1,20}$' }),
  skip: Type.Integer({ minimum: 0 }),
})

export const LogStartsSchema = Type.Array(
  Type.Union([PositionSchema, Type.Object({ taskId: Type.String(), tail: Type.Integer({ minimum: 0 }) })]),
)

const HeaderSchema = Type.Object({
  subscriptionId: Type.Optional(Type.String()),
  count: Type.Integer({ minimum: 0 }),
  sources: Type.Array(
    Type.Object({
      nodeId: Type.String(),
      serviceId: Type.String(),
      taskId: Type.String(),
      stream: Type.Union([Type.Literal('stdout'), Type.Literal('stderr')]),
      attrs: Type.Unsafe<Record<string, string>>({
        type: 'object',
        additionalProperties: { type: 'string', multiline: true },
      }),
    }),
  ),
  positions: Type.Optional(Type.Array(PositionSchema)),
  absent: Type.Optional(Type.Array(TaskLocationSchema)),
})
const header = new Shape(HeaderSchema)

const recordBytes = 16

export function encodeLogFrame({ subscriptionId, messages, positions, absent }: LogFrame): Buffer {
  const numbers = new Map<LogSource, number>()
  const records = Buffer.allocUnsafe(messages.length * recordBytes)
  let at = 0
  for (const { source, timestampNs, data } of messages) {
    let number = numbers.get(source)
    if (number === undefined) numbers.set(source, (number = numbers.size))
    records.writeUInt32BE(number, at)
    records.writeUInt32BE(data.length, at + 4)
    records.writeBigInt64BE(timestampNs, at + 8)
    at += recordBytes
  }
  const content: Static<typeof HeaderSchema> = {
    ...(subscriptionId !== undefined && { subscriptionId }),
    count: messages.length,
    sources: [...numbers.keys()].map((source) => ({ ...source, attrs: { ...source.attrs } })),
    ...(positions !== undefined && {
      positions: [...positions].map(([taskId, position]) => encodePosition(taskId, position)),
    }),
    ...(absent !== undefined && { absent: [...absent] }),
  }
  const head = Buffer.from(JSON.stringify(content))
  const length = Buffer.alloc(4)
  length.writeUInt32BE(head.length)
  return Buffer.concat([length, head, records, ...messages.map(({ data }) => data)])
}

/** The maximum number of messages in an agent's frame. A well-behaved agent sends a frame once it has 512. */
const maxAgentMessages = 4096

/** Returns the JSON header of a log frame, or as much of it as a truncated frame contains. */
export function logFrameHeader(frame: Buffer): string {
  return frame.length < 4 ? '' : frame.toString('utf8', 4, 4 + frame.readUInt32BE(0))
}

/** Decodes a log frame from an untrusted agent. Rejects a frame that would take too long to decode. */
export function decodeAgentLogFrame(frame: Buffer): LogFrame {
  checkJsonWeight(logFrameHeader(frame))
  return decodeLogFrame(frame, maxAgentMessages)
}

/** @throws {SwarmError} InvalidArgument if the frame is malformed. */
export function decodeLogFrame(frame: Buffer, maxMessages = Infinity): LogFrame {
  if (frame.length < 4) throw malformed('no header')
  const headEnd = 4 + frame.readUInt32BE(0)
  if (headEnd > frame.length) throw malformed('the header is cut off')
  const content = tryParseJson(logFrameHeader(frame))
  if (content === undefined) throw malformed('the header is no JSON')
  if (!header.validate(content)) throw malformed('unknown header')
  const { subscriptionId, count, sources, positions, absent } = sanitize(
    HeaderSchema,
    content,
  ) as typeof content
  if (count > maxMessages) throw malformed('too many messages')
  let dataAt = headEnd + count * recordBytes
  if (dataAt > frame.length) throw malformed('messages are cut off')
  const messages = Array.from({ length: count }, (_, index) => {
    const at = headEnd + index * recordBytes
    const source = sources[frame.readUInt32BE(at)]
    if (source === undefined) throw malformed('a message of nobody')
    const data = frame.subarray(dataAt, (dataAt += frame.readUInt32BE(at + 4)))
    return { source, timestampNs: frame.readBigInt64BE(at + 8), data }
  })
  if (dataAt !== frame.length) throw malformed('lengths do not fit')
  return {
    ...(subscriptionId !== undefined && { subscriptionId }),
    messages,
    ...(positions !== undefined && {
      positions: new Map(positions.map((position) => [position.taskId, decodePosition(position)])),
    }),
    ...(absent !== undefined && { absent }),
  }
}

export function encodeLogStarts(starts: LogStarts): Static<typeof LogStartsSchema> {
  return [...starts].map(([taskId, start]) =>
    'tail' in start ? { taskId, tail: start.tail } : encodePosition(taskId, start),
  )
}

export function decodeLogStarts(starts: Spec<typeof LogStartsSchema>): LogStarts {
  return new Map(
    starts.map((start): [string, LogStart] => [
      start.taskId,
      'tail' in start ? { tail: start.tail } : decodePosition(start),
    ]),
  )
}

function encodePosition(taskId: string, { sinceNs, skip }: LogPosition): Static<typeof PositionSchema> {
  return { taskId, sinceNs: String(sinceNs), skip }
}

function decodePosition({ sinceNs, skip }: Static<typeof PositionSchema>): LogPosition {
  return { sinceNs: BigInt(sinceNs), skip }
}

function malformed(what: string): SwarmError {
  return badRequest(`malformed log frame: ${what}`)
}
