import { Readable } from 'node:stream'
import type { FastifyReply } from 'fastify'
import { stringifyExact } from '../convert/json.js'

/** How many objects to encode per turn of the event loop. This many take a few milliseconds, unless cached. */
const sliceLength = 200

/** Sends JSON as Docker does: no HTML escapes, a trailing newline, and no charset in the content type. */
export function sendJson(reply: FastifyReply, value: unknown, status = 200): FastifyReply {
  return sendEncoded(reply, `${stringifyExact(value)}\n`, status)
}

/** Like `sendJson`, for JSON that is already encoded. */
export function sendEncoded(reply: FastifyReply, json: string | Buffer, status = 200): FastifyReply {
  reply.raw.setHeader('Content-Type', 'application/json')
  return reply.code(status).send(typeof json === 'string' ? Buffer.from(json) : json)
}

/** Sends one object, encoded with `encode`. */
export function sendObject<T>(reply: FastifyReply, object: T, encode: (object: T) => Buffer): FastifyReply {
  return sendEncoded(reply, Buffer.concat([encode(object), newline]))
}

/** Sends a success response without a body or content type. */
export function sendNothing(reply: FastifyReply, status = 200): FastifyReply {
  return reply.code(status).send()
}

const open = Buffer.from('[')
const comma = Buffer.from(',')
const close = Buffer.from(']\n')
const newline = Buffer.from('\n')

/**
 * Sends a JSON array. A long array is encoded and written in slices, so that it neither blocks the event loop nor fills
 * memory when the client reads slowly.
 */
export function sendList<T>(
  reply: FastifyReply,
  objects: readonly T[],
  encode: (object: T) => Buffer,
): FastifyReply {
  if (objects.length <= sliceLength) return sendEncoded(reply, Buffer.concat(slice(objects, 0, encode)))
  reply.raw.setHeader('Content-Type', 'application/json')
  return reply.code(200).send(Readable.from(listSlices(objects, encode), { objectMode: false }))
}

/** Encodes a JSON array into one buffer, for a response that is cached. Yields to the event loop between slices. */
export async function assembleList<T>(objects: readonly T[], encode: (object: T) => Buffer): Promise<Buffer> {
  if (objects.length <= sliceLength) return Buffer.concat(slice(objects, 0, encode))
  const sliced: (readonly Buffer[])[] = []
  let bytes = 0
  for (let start = 0; start < objects.length; start += sliceLength) {
    const parts = slice(objects, start, encode)
    sliced.push(parts)
    for (const part of parts) bytes += part.length
    await nextTurn()
  }
  const list = Buffer.allocUnsafeSlow(bytes)
  let at = 0
  for (const parts of sliced) {
    for (const part of parts) at += part.copy(list, at)
    await nextTurn()
  }
  return list
}

/** Encodes a JSON array, one slice in each turn of the event loop. */
async function* listSlices<T>(objects: readonly T[], encode: (object: T) => Buffer): AsyncGenerator<Buffer> {
  for (let start = 0; start === 0 || start < objects.length; start += sliceLength) {
    if (start > 0) await nextTurn()
    yield Buffer.concat(slice(objects, start, encode))
  }
}

/** Encodes the slice that begins at `start`. The first and last slices include the array's brackets. */
function slice<T>(objects: readonly T[], start: number, encode: (object: T) => Buffer): readonly Buffer[] {
  const parts: Buffer[] = [start === 0 ? open : comma]
  for (const object of objects.slice(start, start + sliceLength)) {
    if (parts.length > 1) parts.push(comma)
    parts.push(encode(object))
  }
  if (start + sliceLength >= objects.length) parts.push(close)
  return parts
}

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
