import type { WebSocket } from 'ws'
import { Type } from 'typebox'
import type { Env } from '../env/env.js'
import { clusterError, errorText, type SwarmError } from '../model/errors.js'
import type { LogBatch, LogRequest } from '../model/logs.js'
import { Shape } from '../model/shape.js'
import {
  LogOptionsSchema,
  LogStartsSchema,
  decodeLogFrame,
  decodeLogStarts,
  encodeLogFrame,
  encodeLogStarts,
  wholeBuffer,
} from '../wire/index.js'
import { decodeError, encodeError } from './cluster-port/cluster-calls.js'

/**
 * The WebSocket path on which a follower fetches service logs from the leader. The follower sends one request. The
 * leader replies with log frames, ends with an error or `null` for success, and closes the socket. Neither side waits
 * for the close handshake, which can take 30 s if the other side is busy.
 */
export const logsPath = '/logs'

const RequestSchema = Type.Object({
  selector: Type.Object({ serviceIds: Type.Array(Type.String()), taskIds: Type.Array(Type.String()) }),
  options: LogOptionsSchema,
  starts: LogStartsSchema,
})
const requestShape = new Shape(RequestSchema)

type ReadLogs = (request: LogRequest, signal: AbortSignal) => AsyncIterable<LogBatch>

const closeNormal = 1000
/** Backpressure limit: the sender waits once this much is unsent, and the receiver pauses once this much is unread. */
const windowBytes = 256 * 1024

/** Runs on the leader: responds to one log request with the batches from `read`. */
export function serveLogs(env: Env, socket: WebSocket, read: ReadLogs): void {
  const gone = new AbortController()
  socket.on('error', (error) => env.log.debug({ err: error.message }, 'lost the connection to a log reader'))
  socket.once('close', () => gone.abort())
  socket.once('message', (data) => {
    sendLogs(socket, wholeBuffer(data), read, gone.signal).catch((error: unknown) => {
      socket.send(JSON.stringify(encodeError(error)))
      socket.close(closeNormal)
    })
  })
}

async function sendLogs(
  socket: WebSocket,
  request: Buffer,
  read: ReadLogs,
  signal: AbortSignal,
): Promise<void> {
  const desired: unknown = JSON.parse(request.toString())
  if (!requestShape.validate(desired)) throw clusterError('InvalidArgument', 'malformed request for logs')
  const { selector, options, starts } = desired
  for await (const batch of read({ selector, options, starts: decodeLogStarts(starts) }, signal)) {
    if (signal.aborted) return
    const sent = send(socket, encodeLogFrame({ subscriptionId: '', ...batch }))
    if (socket.bufferedAmount > windowBytes) await sent
  }
  socket.send('null')
  socket.close(closeNormal)
}

/** Resolves when the frame has been written to the socket, or the connection has closed. */
function send(socket: WebSocket, frame: Uint8Array): Promise<void> {
  return new Promise((resolve) => socket.send(frame, () => resolve()))
}

/**
 * Runs on a follower: streams logs from the leader. Connects only on the first read.
 * @throws {SwarmError} the errors of the leader's `Dispatcher.logs`; Unavailable if there is no leader, or the
 * connection to it breaks.
 */
export async function* readLogs(
  dial: () => Promise<WebSocket>,
  { selector, options, starts }: LogRequest,
  signal: AbortSignal,
): AsyncGenerator<LogBatch, void, undefined> {
  if (signal.aborted) return
  const socket = await dial().catch((error: unknown) => {
    throw clusterError('Unavailable', errorText(error), { cause: error })
  })
  // The signal may have aborted while we were connecting, and the listener added below would miss that.
  if (signal.aborted) {
    socket.terminate()
    return
  }
  const unread: { readonly batch: LogBatch; readonly bytes: number }[] = []
  let unreadBytes = 0
  let end: { readonly error: SwarmError | undefined } | undefined
  let wake: () => void = () => undefined
  const finish = (error?: SwarmError) => {
    end ??= { error }
    wake()
  }
  const onAbort = () => socket.terminate()
  signal.addEventListener('abort', onAbort)
  socket.on('message', (data, isBinary) => {
    try {
      const bytes = wholeBuffer(data)
      if (!isBinary) {
        const error: unknown = JSON.parse(bytes.toString())
        finish(error === null ? undefined : decodeError(error))
        return
      }
      unread.push({ batch: decodeLogFrame(bytes), bytes: bytes.length })
      unreadBytes += bytes.length
      if (unreadBytes > windowBytes) socket.pause()
      wake()
    } catch (error) {
      finish(clusterError('Internal', 'malformed logs from the leader', { cause: error }))
    }
  })
  socket.once('close', (code) => {
    if (code === closeNormal || signal.aborted) finish()
    else finish(clusterError('Unavailable', 'the connection with the leader broke while it read the logs'))
  })
  try {
    socket.send(JSON.stringify({ selector, options, starts: encodeLogStarts(starts) }))
    for (;;) {
      const next = unread.shift()
      if (next !== undefined) {
        unreadBytes -= next.bytes
        yield next.batch
      } else if (end !== undefined) {
        if (end.error !== undefined) throw end.error
        return
      } else {
        const awake = new Promise<void>((resolve) => (wake = resolve))
        socket.resume()
        await awake
      }
    }
  } finally {
    signal.removeEventListener('abort', onAbort)
    socket.terminate()
  }
}
