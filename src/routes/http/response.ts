import { Readable } from 'node:stream'
import type { FastifyReply } from 'fastify'
import { stringifyExact } from '../convert/json.js'

/** Objects that are encoded and written in one turn of the event loop: some milliseconds at the first time. */
const sliceLength = 200

/** JSON as Docker writes it: no HTML escapes, a newline at the end, no charset in the type. */
export function sendJson(reply: FastifyReply, value: unknown, status = 200): FastifyReply {
  return sendEncoded(reply, `${stringifyExact(value)}\n`, status)
}

/** The same for JSON that is encoded already. */
export function sendEncoded(reply: FastifyReply, json: string | Buffer, status = 200): FastifyReply {
  reply.raw.setHeader('Content-Type', 'application/json')
  return reply.code(status).send(typeof json === 'string' ? Buffer.from(json) : json)
}

/** One object, encoded with `encode`. */
export function sendObject<T>(reply: FastifyReply, object: T, encode: (object: T) => Buffer): FastifyReply {
  return sendEncoded(reply, Buffer.concat([encode(object), newline]))
}

/** Success that has nothing to say: no body, no type. */
export function sendNothing(reply: FastifyReply, status = 200): FastifyReply {
  return reply.code(status).send()
}

const open = Buffer.from('[')
const comma = Buffer.from(',')
const close = Buffer.from(']\n')
const newline = Buffer.from('\n')

/**
 * A list out of its objects' encoded forms. A long one is encoded and written in slices, so that it
 * neither stalls the process nor fills its memory when the client reads slowly.
 */
export function sendList<T>(
  reply: FastifyReply,
  objects: readonly T[],
  encode: (object: T) => Buffer,
): FastifyReply {
  if (objects.length <= sliceLength) return sendEncoded(reply, Buffer.concat(slice(objects, 0, encode)))
  reply.raw.setHeader('Content-Type', 'application/json')
  return reply.code(200).send(Readable.from(slices(objects, encode), { objectMode: false }))
}

/** A list as one piece, for answers that are given more than once. Long ones are put together in slices, too. */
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

async function* slices<T>(objects: readonly T[], encode: (object: T) => Buffer): AsyncGenerator<Buffer> {
  for (let start = 0; start < objects.length; start += sliceLength) {
    if (start > 0) await nextTurn()
    yield Buffer.concat(slice(objects, start, encode))
  }
}

/** The JSON of the slice at `start`, with the brackets of the list if it is the first or last one. */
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
