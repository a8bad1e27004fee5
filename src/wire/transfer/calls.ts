import { once } from 'node:events'
import { request } from 'node:http'
import { addAbortSignal, finished, type Duplex, type Readable } from 'node:stream'
import { Type, type Static, type TSchema } from 'typebox'
import { anySignal } from '../../env/any-signal.js'
import { asError } from '../../env/as-error.js'
import { SwarmError, errorText, isTransient } from '../../model/errors.js'
import { Shape } from '../../model/shape.js'
import { cutText, plain, withoutFrames } from '../index.js'
import { pump } from './pump.js'

/**
 * RPC from a manager to a node, with support for streaming any amount of data. Each call uses its own tunnel. After an
 * HTTP upgrade, each side sends one line of JSON, followed by its raw stream.
 */

export const transferPrefix = '/skep/v1/transfer/'
const protocol = 'skep-transfer'
const maxLineBytes = 8 * 1024 * 1024
const maxErrorBytes = 2000

export interface Call<Args extends TSchema, Result extends TSchema> {
  readonly name: string
  readonly args: Shape<Args>
  readonly result: Shape<Result>
}

export function defineCall<Args extends TSchema, Result extends TSchema>(
  name: string,
  args: Args,
  result: Result,
): Call<Args, Result> {
  return { name, args: new Shape(args), result: new Shape(result) }
}

const responseShape = new Shape(
  Type.Union([
    Type.Object({ error: Type.String(), isTemporary: Type.Boolean() }),
    Type.Object({ result: Type.Unknown() }),
  ]),
)

// ---- The node's side

export interface CallContext {
  /** The data that the manager streams to the node. */
  readonly input: Readable
  /** Aborts when the tunnel closes. */
  readonly signal: AbortSignal
}

export interface Handler {
  readonly name: string
  readonly run: (args: unknown, context: CallContext) => Promise<{ result: unknown; output?: Readable }>
}

export function handle<Args extends TSchema, Result extends TSchema>(
  call: Call<Args, Result>,
  run: (args: Static<Args>, context: CallContext) => Promise<{ result: Static<Result>; output?: Readable }>,
): Handler {
  return {
    name: call.name,
    run: (args, context) => {
      if (call.args.validate(args)) return run(args, context)
      throw new SwarmError('InvalidArgument', `malformed call ${call.name}${call.args.errors(args)}`)
    },
  }
}

/**
 * Accepts the HTTP upgrade and serves the call. If the handler throws, the error is sent to the manager.
 * @param framed the tunnel to the manager, as returned by `tunnelStream`.
 */
export async function serveCall(handler: Handler, framed: Duplex): Promise<void> {
  const tunnel = withoutFrames(framed)
  const closed = new AbortController()
  tunnel.once('close', () => closed.abort())
  framed.write(`HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${protocol}\r\n\r\n`)
  let output: Readable | undefined
  try {
    const response = await handler.run(await readLine(tunnel), { input: tunnel, signal: closed.signal })
    writeLine(tunnel, { result: response.result })
    output = response.output
  } catch (error) {
    writeLine(tunnel, { error: errorText(error), isTemporary: isTransient(error) })
  }
  // Discard the remaining input, because a tunnel with unread input never closes.
  tunnel.resume()
  if (output === undefined) tunnel.end()
  else
    pump(
      output.on('error', () => tunnel.destroy()),
      tunnel,
    )
}

// ---- The manager's side

export interface Callee {
  /** The node's name, which starts each error message. */
  readonly name: string
  readonly openTunnel: () => Promise<Duplex>
}

export interface NodeCall<Args extends TSchema, Result extends TSchema> {
  readonly peer: Callee
  readonly call: Call<Args, Result>
  readonly args: Static<Args>
}

/** Calls a node. @throws {SwarmError} Unavailable if a retry may help; FailedPrecondition if the node refuses. */
export function invoke<Args extends TSchema, Result extends TSchema>(
  invocation: NodeCall<Args, Result>,
  signal: AbortSignal,
): Promise<Static<Result>> {
  return withTunnel(invocation, signal, (tunnel) => readResult(invocation, tunnel.end()))
}

/**
 * Streams data from one node to another by piping the output of the `source` call into the `target` call. Returns the
 * target's result. The slower node sets the pace. The target must detect truncation from the data itself.
 * @throws {SwarmError} the same errors as `invoke`.
 */
export function relay<A extends TSchema, B extends TSchema, C extends TSchema, Result extends TSchema>(
  source: NodeCall<A, B>,
  target: NodeCall<C, Result>,
  onBytes: (count: number) => void,
  signal: AbortSignal,
): Promise<Static<Result>> {
  return withTunnel(target, signal, (output) =>
    withTunnel(source, signal, async (input) => {
      await readResult(source, input.end())
      return feed(input, output, target, onBytes, (error) => unreachable(source.peer, error))
    }),
  )
}

/**
 * Pipes a local stream into a call, and returns the target's result.
 * @param open opens the stream. Its signal aborts when the call has ended.
 * @throws the errors of `invoke`, or the stream's error.
 */
export function upload<Args extends TSchema, Result extends TSchema>(
  open: (signal: AbortSignal) => Promise<Readable>,
  target: NodeCall<Args, Result>,
  onBytes: (count: number) => void,
  signal: AbortSignal,
): Promise<Static<Result>> {
  const ended = new AbortController()
  return withTunnel(target, signal, async (output) =>
    feed(await open(anySignal([signal, ended.signal]).signal), output, target, onBytes, asError),
  ).finally(() => ended.abort())
}

function feed<Args extends TSchema, Result extends TSchema>(
  input: Readable,
  output: Duplex,
  target: NodeCall<Args, Result>,
  onBytes: (count: number) => void,
  inputError: (cause: unknown) => Error,
): Promise<Static<Result>> {
  const broken = once(input, 'error').then(([error]: unknown[]) => {
    throw inputError(error)
  })
  input.on('data', (chunk: Buffer) => onBytes(chunk.length))
  pump(input, output)
  return Promise.race([readResult(target, output), broken])
}

async function withTunnel<Args extends TSchema, Result extends TSchema, T>(
  { peer, call, args }: NodeCall<Args, Result>,
  signal: AbortSignal,
  work: (tunnel: Duplex) => Promise<T>,
): Promise<T> {
  let tunnel: Duplex
  try {
    signal.throwIfAborted()
    const framed = await peer.openTunnel()
    // Ignore errors here, because the next read reports them.
    framed.on('error', () => undefined)
    await upgrade(framed, call.name, signal)
    tunnel = withoutFrames(framed)
  } catch (error) {
    throw unreachable(peer, error)
  }
  try {
    writeLine(addAbortSignal(signal, tunnel), args)
    return await work(tunnel)
  } finally {
    tunnel.destroy()
  }
}

function upgrade(tunnel: Duplex, name: string, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const outgoing = request({
      createConnection: () => tunnel,
      path: `${transferPrefix}${name}`,
      headers: { Connection: 'Upgrade', Upgrade: protocol },
      signal,
    })
    outgoing.once('upgrade', () => resolve())
    outgoing.once('response', () => outgoing.destroy(new Error(`its skepd does not know the call ${name}`)))
    outgoing.on('error', reject).end()
  })
}

/** Reads an untrusted node's result: limits its size, validates it, and strips terminal control characters. */
async function readResult<Args extends TSchema, Result extends TSchema>(
  { peer, call }: NodeCall<Args, Result>,
  tunnel: Duplex,
): Promise<Static<Result>> {
  const response = await readLine(tunnel).catch((error: unknown) => {
    throw unreachable(peer, error)
  })
  if (responseShape.validate(response)) {
    if ('error' in response) {
      const text = String(plain(Type.String(), cutText(response.error, maxErrorBytes)))
      throw new SwarmError(
        response.isTemporary ? 'Unavailable' : 'FailedPrecondition',
        `${peer.name}: ${text}`,
      )
    }
    const result = plain(call.result.schema, response.result)
    if (call.result.validate(result)) return result
  }
  throw new SwarmError('FailedPrecondition', `${peer.name} sent a malformed response to ${call.name}`)
}

function unreachable({ name }: Callee, cause: unknown): SwarmError {
  return new SwarmError('Unavailable', `${name} cannot be reached: ${errorText(cause)}`, { cause })
}

function writeLine(tunnel: Duplex, value: unknown): void {
  tunnel.write(`${JSON.stringify(value)}\n`)
}

/** Reads one line of JSON, and leaves the rest in the stream. Returns undefined for a line that is not JSON. */
function readLine(stream: Readable): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let length = 0
    const stopWatching = finished(stream, { writable: false }, (error) =>
      reject(error ?? new Error('the connection ended early')),
    )
    const onData = (chunk: Buffer) => {
      const end = chunk.indexOf('\n')
      chunks.push(end === -1 ? chunk : chunk.subarray(0, end))
      length += chunk.length
      if (length > maxLineBytes) stream.destroy(new Error('the message is too long'))
      if (end === -1) return
      stopWatching()
      stream.pause().off('data', onData)
      stream.unshift(chunk.subarray(end + 1))
      try {
        resolve(JSON.parse(Buffer.concat(chunks).toString()))
      } catch {
        // Do not pass on the parser's error, which would quote untrusted bytes from the other node.
        resolve(undefined)
      }
    }
    stream.on('data', onData).resume()
  })
}
