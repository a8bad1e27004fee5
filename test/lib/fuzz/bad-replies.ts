import { Readable, type Duplex } from 'node:stream'
import type { Env } from '../../../src/env/env.js'
import { FrameType } from '../../../src/wire/rpc/channel.js'
import type { Call } from '../../../src/wire/rpc/index.js'
import { frameBytes } from '../fakes/calls.js'
import { below, mutateJson, pick, randomBytes, type Random } from './mutations.js'

/** The parts of a JSON schema that `sampleOf` reads. */
interface Schema {
  readonly type?: string
  readonly const?: unknown
  readonly enum?: readonly unknown[]
  readonly anyOf?: readonly Schema[]
  readonly pattern?: string
  readonly maxLength?: number
  readonly maxItems?: number
  readonly minimum?: number
  readonly maximum?: number
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
}

const texts = [
  '',
  'a',
  '__proto__',
  '../../etc',
  '\u001b[2J\n',
  'x'.repeat(200),
  `sha256:${'a'.repeat(64)}`,
  '/a',
]

/** Returns a value that the schema accepts, with extreme numbers and odd texts. */
function sampleOf(random: Random, schema: Schema): unknown {
  const { type, pattern = '', maxLength = Infinity, maxItems = 20, items = {}, properties = {} } = schema
  if ('const' in schema) return schema.const
  if (schema.enum !== undefined) return pick(random, schema.enum)
  if (schema.anyOf !== undefined) return sampleOf(random, pick(random, schema.anyOf))
  switch (type ?? 'null') {
    case 'string':
      return pick(
        random,
        texts.filter((text) => text.length <= maxLength && new RegExp(pattern).test(text)),
      )
    case 'integer':
    case 'number':
      return pick(random, [schema.minimum ?? -1e300, schema.maximum ?? 1e300])
    case 'boolean':
      return random() < 0.5
    case 'array':
      return Array.from({ length: pick(random, [0, 1, 1, maxItems]) }, () => sampleOf(random, items))
    case 'object':
      return Object.fromEntries(
        Object.entries(properties).map(([name, field]) => [name, sampleOf(random, field)]),
      )
    default:
      return null
  }
}

/** One call that a hostile node has received. */
export interface ReceivedCall {
  readonly env: Pick<Env, 'after'>
  readonly call: Call
  readonly connection: Duplex
  readonly random: Random
}

const message = (value: unknown) => frameBytes(FrameType.Message, JSON.stringify(value) ?? '')
const valid = ({ call, random }: ReceivedCall) => sampleOf(random, call.reply.schema)

/** Returns a valid reply. If it has a status, that lets the manager go on to read the stream. */
function accepted(received: ReceivedCall): Buffer {
  const reply = valid(received)
  const hasStatus = typeof reply === 'object' && reply !== null && 'status' in reply
  return message(hasStatus ? { ...reply, status: pick(received.random, [200, 200, 200, 201]) } : reply)
}

const streamOf = (text: string) => {
  const pieces = text.match(/[^]{1,65536}/g) ?? []
  return Buffer.concat([
    ...pieces.map((piece) => frameBytes(FrameType.Chunk, piece)),
    frameBytes(FrameType.End, ''),
  ])
}

/** Returns JSON of almost this size that is slow to parse, because each object has a new field name. */
const smallObjects = (bytes: number) =>
  `[${Array.from({ length: bytes / 11 }, (_, n) => `{"${n.toString(36)}":0}`).join()}]`

/** Writes `start`, and then repeats `unit` for as long as the other end reads. */
function endless({ connection }: ReceivedCall, start: Buffer, unit: Buffer): void {
  const block = Buffer.alloc(unit.length * Math.ceil(16_384 / unit.length), unit)
  const source = new Readable({ read: () => setImmediate(() => source.push(block)) })
  connection.once('close', () => source.destroy()).write(start)
  source.pipe(connection)
}

/** The ways in which a hostile node answers a call, by name. Each one fits any call. */
export const badReplies: Readonly<Record<string, (received: ReceivedCall) => void>> = {
  absent: () => undefined,
  'hang-up': ({ connection }) => connection.destroy(),
  garbage: ({ connection, random }) => connection.write(randomBytes(random, 5 + below(random, 200))),
  HTTP: ({ connection }) => connection.write('HTTP/1.1 099 x\r\n\r\n'),
  malformed: (received) => received.connection.end(message(mutateJson(received.random, valid(received)))),
  extreme: (received) =>
    received.connection.write(Buffer.concat([message(valid(received)), streamOf('null')])),
  error: ({ connection, random }) => {
    const failure = {
      code: pick(random, ['NotFound', 'Unavailable', 'x']),
      message: '\u001b[2J'.repeat(5000),
    }
    connection.write(frameBytes(FrameType.Failure, JSON.stringify(failure)))
  },
  costly: ({ connection, call }) =>
    connection.write(frameBytes(FrameType.Message, smallObjects(call.limits.replyBytes))),
  huge: (received) => endless(received, frameBytes(FrameType.Message, '', 2 ** 32 - 1), Buffer.from('[{},')),
  slow: ({ env, connection, call }) => {
    connection.write(frameBytes(FrameType.Message, '', call.limits.replyBytes))
    const drip = () => {
      if (!connection.destroyed && !connection.readableEnded) env.after(call.limits.timeoutMs / 20, drip)
      connection.write(' ')
    }
    drip()
  },
  'endless replies': (received) => endless(received, accepted(received), accepted(received)),
  'endless stream': (received) =>
    endless(received, accepted(received), frameBytes(FrameType.Chunk, Buffer.alloc(60_000, '['))),
  'endless tiny chunks': (received) =>
    endless(received, accepted(received), frameBytes(FrameType.Chunk, '[')),
  'endless empty chunks': (received) =>
    endless(received, accepted(received), frameBytes(FrameType.Chunk, '')),
  'stalled stream': (received) => received.connection.write(accepted(received)),
  'stream that is cut off': (received) =>
    received.connection.end(Buffer.concat([accepted(received), frameBytes(FrameType.Chunk, '{', 9)])),
  'costly stream': (received) =>
    received.connection.write(Buffer.concat([accepted(received), streamOf(smallObjects(2_000_000))])),
  'odd stream': (received) => {
    const container = {
      Id: 'ab',
      Mounts: [{ Source: '/a' }],
      NetworkSettings: { Networks: { a: {} }, Ports: {} },
    }
    const json = JSON.stringify(mutateJson(received.random, container)) ?? ''
    received.connection.write(Buffer.concat([accepted(received), streamOf(json)]))
  },
}
