import type { ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import type { FastifyReply } from 'fastify'
import type { Env } from '../../env/env.js'
import { stringifyExact } from '../convert/json.js'
import type { ExtraMembers, Sendable } from '../schema/infer.js'

/** How much of a list to encode per turn of the event loop. This takes a few milliseconds, unless it is cached. */
export const sliceLimits = { objects: 200, bytes: 512 * 1024 } as const

/**
 * The interval of heartbeats in a wait or a watch. Java's generated client times out after 10 s, and many proxies after
 * 60 s.
 */
export const heartbeatMs = 5000

declare const json: unique symbol
/** A reply whose body must be a `T`. The `json` member exists only for the type checker. */
export type JsonReply<T> = FastifyReply & { readonly [json]?: readonly [T] }

/** Causes a compile error that lists the members which a response has, but its schema lacks. */
type Without<Extra> = [Extra] extends [never] ? unknown : { readonly notInSchema: Extra }

/** Sends JSON as Docker does: no HTML escapes, a trailing newline, and no charset in the content type. */
export function sendJson<Body, const T extends Sendable<Body>>(
  reply: JsonReply<Body>,
  value: T & NoInfer<Without<ExtraMembers<T, Body>>>,
): FastifyReply {
  return sendUnchecked(reply, value)
}

/** Like `sendJson`, but without a type check. For JSON that contains an engine's response, whose members vary. */
export function sendUnchecked(reply: FastifyReply, value: unknown): FastifyReply {
  return sendEncoded(reply, `${stringifyExact(value)}\n`)
}

/** Like `sendJson`, for JSON that is already encoded. */
export function sendEncoded(reply: FastifyReply, json: string | Buffer): FastifyReply {
  if (reply.raw.headersSent) {
    reply.hijack().raw.end(json)
    return reply
  }
  reply.raw.setHeader('Content-Type', 'application/json')
  return reply.send(typeof json === 'string' ? Buffer.from(json) : json)
}

/**
 * Sends a space every `heartbeatMs` until the JSON follows, because clients and proxies close silent connections. The
 * first space commits the response to status 200.
 */
export function keepAlive(env: Env, response: ServerResponse): void {
  const beat = () => {
    if (response.writableEnded || response.destroyed) return
    // The second header keeps nginx from buffering the spaces.
    if (!response.headersSent)
      response.writeHead(200, { 'Content-Type': 'application/json', 'X-Accel-Buffering': 'no' })
    response.write(' ')
    cancel = env.after(heartbeatMs, beat)
  }
  let cancel = env.after(heartbeatMs, beat)
  response.once('close', () => cancel())
}

/** Sends one object, encoded with `encode`. */
export function sendObject<T>(reply: FastifyReply, object: T, encode: (object: T) => Buffer): FastifyReply {
  return sendEncoded(reply, Buffer.concat([encode(object), newline]))
}

/** Sends a success response without a body or content type. */
export function sendNothing(reply: JsonReply<undefined>): FastifyReply {
  return reply.send()
}

/** The texts before and after the items of a list. */
type Frame = readonly [open: string, close: string]

const brackets: Frame = ['[', ']\n']
const comma = Buffer.from(',')
const newline = Buffer.from('\n')

/**
 * Sends a JSON array. A long array is encoded and written in slices, so that it neither blocks the event loop nor fills
 * memory when the client reads slowly.
 * @param frame for an array that is the last member of an object.
 */
export function sendList<T>(
  reply: FastifyReply,
  objects: readonly T[],
  encode: (object: T) => Buffer,
  frame = brackets,
): FastifyReply {
  const first = encodeSlice(objects, 0, encode, frame)
  if (first.end === objects.length) return sendEncoded(reply, Buffer.concat(first.parts))
  async function* slices() {
    let current = first
    yield Buffer.concat(current.parts)
    while (current.end < objects.length) {
      await nextTurn()
      current = encodeSlice(objects, current.end, encode, frame)
      yield Buffer.concat(current.parts)
    }
  }
  reply.raw.setHeader('Content-Type', 'application/json')
  return reply.send(Readable.from(slices(), { objectMode: false }))
}

/** Encodes a JSON array into one buffer, for a response that is cached. Yields to the event loop between slices. */
export async function assembleList<T>(objects: readonly T[], encode: (object: T) => Buffer): Promise<Buffer> {
  let last = encodeSlice(objects, 0, encode)
  if (last.end === objects.length) return Buffer.concat(last.parts)
  const slices = [last]
  while (last.end < objects.length) {
    await nextTurn()
    last = encodeSlice(objects, last.end, encode)
    slices.push(last)
  }
  const list = Buffer.allocUnsafeSlow(slices.reduce((sum, { bytes }) => sum + bytes, 0))
  let at = 0
  for (const { parts } of slices) {
    await nextTurn()
    for (const part of parts) at += part.copy(list, at)
  }
  return list
}

/** Encodes the slice from `start` to the returned `end`. The first and last slices include the array's brackets. */
function encodeSlice<T>(
  objects: readonly T[],
  start: number,
  encode: (object: T) => Buffer,
  [open, close] = brackets,
) {
  const parts: Buffer[] = []
  let bytes = 0
  let end = start
  const add = (part: Buffer) => {
    parts.push(part)
    bytes += part.length
  }
  if (start === 0) add(Buffer.from(open))
  for (const object of objects.slice(start, start + sliceLimits.objects)) {
    if (end > 0) add(comma)
    end++
    add(encode(object))
    if (bytes >= sliceLimits.bytes) break
  }
  if (end === objects.length) add(Buffer.from(close))
  return { parts, bytes, end }
}

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
