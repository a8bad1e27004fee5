import type { Duplex, Readable } from 'node:stream'
import type { TSchema } from 'typebox'
import { anySignal } from '../../env/any-signal.js'
import type { Env } from '../../env/env.js'
import { clusterError, errorText, SwarmError } from '../../model/errors.js'
import type { Spec } from '../../model/spec/index.js'
import { cutText } from '../bounds.js'
import { headShape, kilobytes, type Call, type Caller, type Origin } from './call.js'
import { CallChannel, callEnded, FrameType, jsonFrame, maxFailureBytes, type CallFrame } from './channel.js'
import { parseMessage } from './message.js'
import { KeyedSemaphore } from './keyed-semaphore.js'

export interface CallContext {
  readonly caller: Caller
  /** The caller's stream. Read it only if the call has `streams.input`. */
  readonly input: Readable
  /** Aborts when the call has ended, or the caller has hung up. */
  readonly signal: AbortSignal
}

interface Outcome<Reply> {
  readonly reply: Reply
  /** If this stream fails, so does the caller's, with the same error. */
  readonly output?: AsyncIterable<Buffer>
}

export interface Handler {
  readonly call: Call
  /** @param request has passed the call's schema. */
  run(request: unknown, context: CallContext): Promise<Outcome<unknown>>
}

/** Returns the handler of a call with `streams.output`. The caller gets the code and message of a `SwarmError`. */
export function handleStream<Request extends TSchema, Reply extends TSchema>(
  call: Call<Request, Reply>,
  run: (request: Spec<Request>, context: CallContext) => Promise<Outcome<Spec<Reply>>>,
): Handler {
  return { call, run }
}

/** Like `handleStream`, for a call without output. */
export function handle<Request extends TSchema, Reply extends TSchema>(
  call: Call<Request, Reply>,
  run: (request: Spec<Request>, context: CallContext) => Spec<Reply> | Promise<Spec<Reply>>,
): Handler {
  return handleStream(call, async (request, context) => ({ reply: await run(request, context) }))
}

/** The other end of a connection, as its TLS certificate shows it. */
export interface Sender {
  /** A sender without a certificate gets one call per connection, so that each call costs it a TLS handshake. */
  readonly isAnonymous: boolean
  /**
   * Returns the caller, with its current role instead of the one in its certificate.
   * @throws {SwarmError} if the certificate or `origin` is refused.
   */
  identify(call: Call, origin: Origin | undefined): Caller
  /** Waits until the sender's rate limit allows a request. @throws {SwarmError} Unavailable if that takes too long. */
  admit?(requestBytes: number): Promise<void>
  /** Charges a reply to the sender's rate limit. */
  charge?(replyBytes: number): void
}

const maxHeadBytes = kilobytes
/**
 * The limit for `jsonWeight` of a request that does not come from a manager. The largest legitimate one lists a
 * container's 256 DNS names.
 */
const maxRequestWeight = 1024
const maxErrorBytes = 8 * kilobytes
/** Time for a sender to send a request, and to take its reply. */
const messageTimeoutMs = 20_000
/** How long a connection may stay idle between calls. A client that reuses connections must close them sooner. */
const idleTimeoutMs = 60_000
/** Time for a caller to read a refusal. Closing a connection that has unread data would discard the refusal. */
const closeGraceMs = 1000

/** Serves calls, and enforces what their definitions declare. */
export class CallServer {
  readonly #env: Env
  readonly #handlers: ReadonlyMap<string, Handler>
  readonly #semaphore = new KeyedSemaphore()

  constructor(env: Env, handlers: readonly Handler[]) {
    this.#env = env
    this.#handlers = new Map(handlers.map((handler) => [handler.call.name, handler]))
  }

  /** Serves the calls on a connection, one after the other. Resolves when the connection is done, and never rejects. */
  async serve(connection: Duplex, sender: Sender): Promise<void> {
    const channel = new CallChannel(this.#env, connection)
    try {
      for (let waitMs = messageTimeoutMs; await this.#serveNext(channel, sender, waitMs);)
        waitMs = idleTimeoutMs
    } catch (error) {
      if (!channel.closed.aborted) void channel.write(this.#failure(error, undefined, true))
      this.#closeAfter(channel, closeGraceMs)
    }
  }

  /** Serves one call, and returns whether another may follow. @throws the reason for refusing it. */
  async #serveNext(channel: CallChannel, sender: Sender, waitMs: number): Promise<boolean> {
    const first = await channel.within(waitMs, channel.read(FrameType.Message, maxHeadBytes))
    const head = parseMessage(headShape, first.payload, maxRequestWeight)
    if (head === undefined) throw clusterError('InvalidArgument', 'malformed call')
    const handler = this.#handlers.get(head.name)
    if (handler === undefined) throw clusterError('Unimplemented', `this node knows no call ${head.name}`)
    const { call } = handler
    const caller = sender.identify(call, head.origin)
    requireAllowed(call, caller)
    const ended = new AbortController()
    const { signal } = anySignal([ended.signal, channel.closed])
    const key = `${caller.identity?.nodeId ?? caller.remoteAddress} ${call.name}`
    // Hold the permit until the handler is done. A caller that hangs up at once could otherwise start any number of
    // handlers.
    const release = await channel.within(
      call.limits.timeoutMs,
      this.#semaphore.take(key, call.limits.perPeer, signal),
    )
    try {
      await this.#run(channel, sender, handler, await readRequest(channel, sender, call, caller), {
        caller,
        signal,
      })
    } finally {
      release()
      ended.abort(callEnded)
    }
    if (call.streams === undefined && !sender.isAnonymous) return true
    // The end of a stream may still be on its way to a slow reader, so the caller closes the connection.
    this.#closeAfter(channel, call.streams?.stallMs ?? closeGraceMs)
    return false
  }

  async #run(
    channel: CallChannel,
    sender: Sender,
    handler: Handler,
    request: unknown,
    { caller, signal }: Omit<CallContext, 'input'>,
  ): Promise<void> {
    const { streams = { stallMs: 0 } } = handler.call
    const write = (frame: CallFrame) => channel.within(messageTimeoutMs, channel.write(frame))
    const input = channel.receive(streams, interrupted)
    try {
      const { reply, output } = await handler.run(request, { caller, input, signal })
      const frame = jsonFrame(FrameType.Message, reply)
      sender.charge?.(frame.payload.length)
      await write(frame)
      if (output !== undefined) await channel.send(output, streams)
    } catch (error) {
      if (!channel.closed.aborted) await write(this.#failure(error, caller, false))
    }
    // Discard the rest of the input. Otherwise, the channel would not notice when the caller hangs up.
    if (streams.input === true) input.unpipe().resume()
  }

  /** Encodes an error. Only a manager may read the text of an unexpected one, which could reveal anything. */
  #failure(error: unknown, caller: Caller | undefined, isLast: boolean): CallFrame {
    const isExpected = error instanceof SwarmError
    if (!isExpected) this.#env.log.error({ err: error }, 'a call from another node failed')
    const isShown = isExpected || caller?.identity?.role === 'manager'
    const failure = {
      code: isExpected ? error.code : 'Internal',
      message: isShown
        ? cutText(errorText(error), maxErrorBytes)
        : 'the manager could not do this; its log says why',
      ...(isLast && { isLast }),
    }
    const detailed = jsonFrame(FrameType.Failure, {
      ...failure,
      ...(isExpected && { details: error.details }),
    })
    // Drop the details if they make the frame too large, as they can when they quote a long name from the request.
    return detailed.payload.length <= maxFailureBytes ? detailed : jsonFrame(FrameType.Failure, failure)
  }

  /** Gives the caller time to read the last frames and to hang up. */
  #closeAfter(channel: CallChannel, graceMs: number): void {
    if (channel.closed.aborted || graceMs === Infinity) return
    channel.closed.addEventListener(
      'abort',
      this.#env.after(graceMs, () => channel.close(callEnded)),
    )
  }
}

async function readRequest(
  channel: CallChannel,
  sender: Sender,
  call: Call,
  { identity }: Caller,
): Promise<unknown> {
  const { payload } = await channel.within(
    messageTimeoutMs,
    channel.read(FrameType.Message, call.limits.requestBytes),
  )
  await sender.admit?.(payload.length)
  const request = parseMessage(
    call.request,
    payload,
    identity?.role === 'manager' ? Infinity : maxRequestWeight,
  )
  if (request === undefined) throw clusterError('InvalidArgument', `malformed request for ${call.name}`)
  return request
}

function requireAllowed({ callers }: Call, { identity }: Caller): void {
  if (callers === 'anyone' || (identity !== undefined && callers.includes(identity.role))) return
  if (callers.includes('worker'))
    throw clusterError('PermissionDenied', 'Permission denied: only nodes of the swarm may do that')
  throw clusterError('PermissionDenied', 'Permission denied: only managers may do that', {
    details: { reason: 'managers-only' },
  })
}

function interrupted(cause: unknown): SwarmError {
  return new SwarmError('Unavailable', 'the caller did not finish its stream', { cause })
}
