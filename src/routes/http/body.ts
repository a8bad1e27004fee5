import { IncomingMessage } from 'node:http'
import type { Env } from '../../env/env.js'
import { SwarmError } from '../../model/errors.js'
import { JsonValueCounter } from './json-values.js'

/** A body over the limit. It has its own HTTP status, which no other error has. */
export class BodyTooLargeError extends SwarmError {
  readonly statusCode = 413

  constructor(limit: number, unit = 'bytes') {
    super('InvalidArgument', `request body is too large: the limit is ${limit} ${unit}`)
  }
}

/** A client that sends nothing for so long in the middle of a body is cut off. */
const maxPauseMs = 60_000

/** What is over the limit is read and dropped up to so many times the limit: see `readBody`. */
const drainFactor = 16

/** Each value costs time to parse, check and store. A service has about a hundred. */
export const maxJsonValues = 10_000
/** Clients turn a range of ports into some values for each port. */
const maxValuesWithPorts = 500_000
const takesPorts = /^\/(containers\/create|services\/|skep\/v1\/stacks\/)/

/** Tiny chunks are joined in such groups, because each costs far more memory than its bytes. */
const chunksPerGroup = 1024

/**
 * Reads a request's body. One that is too large is read to its end all the same, unless it goes on and on:
 * a client that is still sending does not read answers, and would see a broken connection instead of why.
 * @throws {BodyTooLargeError} @throws {SwarmError} InvalidArgument when the client hangs up in the middle.
 */
export function readBody(
  env: Env,
  request: IncomingMessage,
  limitBytes: number,
  maxValues = takesPorts.test(request.url ?? '') ? maxValuesWithPorts : maxJsonValues,
): Promise<Buffer> {
  const drainLimitBytes = drainFactor * limitBytes
  if (Number(request.headers['content-length'] ?? 0) > drainLimitBytes)
    return Promise.reject(new BodyTooLargeError(limitBytes))
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    const values = new JsonValueCounter()
    let size = 0
    let received = 0
    const brokeOff = (cause?: Error) => {
      reject(new SwarmError('InvalidArgument', 'the client did not finish its request', { cause }))
    }
    const onClose = () => {
      cancelTimer()
      if (!request.complete) brokeOff()
    }
    const onData = (chunk: Buffer) => {
      size += chunk.length
      if (size <= limitBytes) {
        values.add(chunk)
        chunks.push(chunk)
        if (++received % chunksPerGroup === 0) chunks.push(Buffer.concat(chunks.splice(-chunksPerGroup)))
      } else chunks.length = 0
      if (size <= drainLimitBytes) return
      cancelTimer()
      request.off('data', onData).pause()
      reject(new BodyTooLargeError(limitBytes))
    }
    const watch = (seen: number) =>
      env.after(maxPauseMs, () => {
        if (size === seen) request.destroy(new Error('the rest of the body did not come'))
        else cancelTimer = watch(size)
      })
    let cancelTimer = watch(0)
    request.on('data', onData)
    request.once('error', brokeOff)
    request.once('close', onClose)
    request.once('end', () => {
      cancelTimer()
      const [first = Buffer.alloc(0)] = chunks
      if (size > limitBytes) reject(new BodyTooLargeError(limitBytes))
      else if (values.count > maxValues) reject(new BodyTooLargeError(maxValues, 'JSON values'))
      else resolve(chunks.length > 1 ? Buffer.concat(chunks) : first)
    })
  })
}

/** The same request once more, for who wants to read a body that has been read. */
export function withBody(request: IncomingMessage, body: Buffer): IncomingMessage {
  const again = new IncomingMessage(request.socket)
  again.complete = true
  again.method = request.method
  again.url = request.url
  again.headers = request.headers
  again.rawHeaders = request.rawHeaders
  again.push(body)
  again.push(null)
  return again
}

/** Parses a body that the engine validates. Returns an empty object for a malformed one, which the engine will refuse. */
export function parseForEngine<T extends object>(body: Buffer): Partial<T> {
  try {
    const parsed: unknown = JSON.parse(body.toString())
    return typeof parsed === 'object' && parsed !== null ? parsed : {}
  } catch {
    return {}
  }
}
