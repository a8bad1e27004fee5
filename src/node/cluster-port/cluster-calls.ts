import { request as httpsRequest, Agent } from 'node:https'
import type { ConnectionOptions, TLSSocket } from 'node:tls'
import Type from 'typebox'
import Value from 'typebox/value'
import type { NodeIdentity } from '../../ca/index.js'
import type { IoEnv } from '../../env/io.js'
import { SwarmError, clusterError, type ErrorCode } from '../../model/errors.js'
import { formatHostPort, type HostPort } from '../addresses.js'

/** URL prefix of calls between nodes, which are JSON requests over HTTPS on the cluster port. */

export const callPrefix = '/call/'
/** HTTP header that identifies the original caller when a manager forwards a call. */
export const originHeader = 'skep-origin'

export interface Caller {
  /** The original caller's identity. Undefined if it has no certificate from this swarm. */
  readonly identity: NodeIdentity | undefined
  /** The peer of the TLS connection: the caller itself, or the manager that forwarded the call. */
  readonly sender: NodeIdentity | undefined
  /** The IP address of the original caller. */
  readonly remoteAddress: string
  readonly isForwarded: boolean
}

const OriginSchema = Type.Object({
  identity: Type.Optional(
    Type.Object({
      nodeId: Type.String(),
      role: Type.Union([Type.Literal('manager'), Type.Literal('worker'), Type.Literal('witness')]),
      clusterId: Type.String(),
    }),
  ),
  remoteAddress: Type.String(),
})

const ResponseSchema = Type.Object({
  result: Type.Optional(Type.Unknown()),
  code: Type.Optional(Type.String()),
  message: Type.Optional(Type.String()),
})

export interface CallOptions {
  readonly tls: ConnectionOptions
  /**
   * Default: `defaultTimeoutMs`.
   * Behaviour: moby/swarmkit ca/certificates.go, the timeout of its calls.
   */
  readonly timeoutMs?: number
  /** Connection pool. Without it, each call opens its own connection. */
  readonly agent?: Agent
  /** Checks the peer after the TLS handshake. If it throws, the call fails with that error. */
  readonly verify?: (socket: TLSSocket) => void
  /**
   * Size limit for the response. Set it when calling a node that might be a worker, because workers are less trusted.
   */
  readonly maxResponseBytes?: number
  /** The original caller. Set it when a manager forwards another node's call. */
  readonly origin?: Pick<Caller, 'identity' | 'remoteAddress'> | undefined
}

export interface CallResponse {
  readonly result: unknown
  /** The local address of the connection. */
  readonly localAddress: string
}

const defaultTimeoutMs = 5000

/** Keeps connections open for further calls, until they have been idle for `idleMs`. */
export function keepAliveAgent({ network }: IoEnv, idleMs: number): Agent {
  const createConnection = (options: ConnectionOptions) => network.connect(options)
  return Object.assign(new Agent({ keepAlive: true, timeout: idleMs }), { createConnection })
}

/**
 * Makes one call to another node.
 * @throws {SwarmError} the error that the remote handler threw; Unavailable if the connection fails; DeadlineExceeded.
 */
export function callNode(
  env: IoEnv,
  address: HostPort,
  name: string,
  args: unknown,
  { tls, timeoutMs = defaultTimeoutMs, agent, verify, origin, maxResponseBytes = Infinity }: CallOptions,
): Promise<CallResponse> {
  const body = Buffer.from(JSON.stringify(args ?? null))
  return new Promise((resolve, reject) => {
    const request = httpsRequest({
      ...tls,
      host: address.host,
      port: address.port,
      path: `${callPrefix}${name}`,
      method: 'POST',
      ...(agent === undefined
        ? { createConnection: () => env.network.connect({ ...tls, ...address }) }
        : { agent }),
      headers: {
        'Content-Type': 'application/json',
        'Content-Length': body.length,
        ...(origin === undefined ? {} : { [originHeader]: JSON.stringify(origin) }),
      },
    })
    const cancelTimer = env.after(timeoutMs, () => {
      request.destroy(clusterError('DeadlineExceeded', 'context deadline exceeded'))
    })
    let localAddress = ''
    request.on('socket', (socket) => {
      localAddress = socket.localAddress ?? ''
      // A reused connection has no TLS handshake. The listener below would never fire, and would keep the request body
      // in memory.
      if (request.reusedSocket) return
      socket.once('secureConnect', () => {
        localAddress = socket.localAddress ?? ''
        try {
          verify?.(socket as TLSSocket)
        } catch (error) {
          request.destroy(error as Error)
        }
      })
    })
    request.on('error', (error) => {
      cancelTimer()
      reject(error instanceof SwarmError ? error : unreachable(address, error))
    })
    request.on('response', (response) => {
      const chunks: Buffer[] = []
      let length = 0
      response.on('data', (chunk: Buffer) => {
        length += chunk.length
        if (length <= maxResponseBytes) chunks.push(chunk)
        else response.destroy(clusterError('Internal', `the answer to ${name} is too long`))
      })
      response.on('error', (error) => {
        cancelTimer()
        reject(error instanceof SwarmError ? error : unreachable(address, error))
      })
      response.on('end', () => {
        cancelTimer()
        try {
          resolve({ result: readResponse(name, Buffer.concat(chunks)), localAddress })
        } catch (error) {
          reject(error)
        }
      })
    })
    request.end(body)
  })
}

export function encodeError(error: unknown): { readonly code: ErrorCode; readonly message: string } {
  if (error instanceof SwarmError) return { code: error.code, message: error.message }
  return { code: 'Internal', message: 'the manager could not do this; its log says why' }
}

/** Reads the output of `encodeError`. */
export function decodeError(value: unknown): SwarmError {
  if (!Value.Check(ResponseSchema, value))
    return clusterError('Internal', 'malformed error of another manager')
  return new SwarmError(knownCode(value.code ?? ''), value.message ?? '')
}

/** Parses the header that identifies a forwarded call's original caller. @throws {SwarmError} InvalidArgument. */
export function decodeOrigin(text: string): Pick<Caller, 'identity' | 'remoteAddress'> {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (error) {
    throw new SwarmError('InvalidArgument', 'malformed origin of a call', { cause: error })
  }
  if (!Value.Check(OriginSchema, value)) throw new SwarmError('InvalidArgument', 'malformed origin of a call')
  return { identity: value.identity, remoteAddress: value.remoteAddress }
}

function readResponse(name: string, bytes: Buffer): unknown {
  let response: unknown
  try {
    response = JSON.parse(bytes.toString())
  } catch (error) {
    throw clusterError('Unimplemented', `the other node knows no call ${name}`, { cause: error })
  }
  if (!Value.Check(ResponseSchema, response)) throw clusterError('Internal', `malformed answer to ${name}`)
  if (response.code === undefined) return response.result
  throw decodeError(response)
}

const codes: readonly string[] = [
  'InvalidArgument',
  'FailedPrecondition',
  'OutOfRange',
  'Unauthenticated',
  'PermissionDenied',
  'NotFound',
  'AlreadyExists',
  'Unimplemented',
  'Unavailable',
  'DeadlineExceeded',
  'Aborted',
  'Internal',
  'Unknown',
] satisfies readonly ErrorCode[]

function knownCode(code: string): ErrorCode {
  return codes.includes(code) ? (code as ErrorCode) : 'Unknown'
}

const systemTexts: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connect: connection refused',
  EHOSTUNREACH: 'connect: no route to host',
  ENETUNREACH: 'connect: network is unreachable',
  ETIMEDOUT: 'i/o timeout',
  ECONNRESET: 'read: connection reset by peer',
}

/** OpenSSL's errors for a plain-text response, such as one from the API port. */
const notTls = /wrong version number|packet length too long/
/** Source: Go crypto/tls, RecordHeaderError. */
const notTlsText = 'tls: first record does not look like a TLS handshake'

/**
 * Formats a connection error with gRPC's wording, because clients print this text.
 * Behaviour: google.golang.org/grpc, as dockerd 28 shows it.
 */
function unreachable(address: HostPort, error: Error): SwarmError {
  const { code = '' } = error as NodeJS.ErrnoException
  const system = systemTexts[code]
  const desc =
    system === undefined
      ? `authentication handshake failed: ${notTls.test(error.message) ? notTlsText : error.message}`
      : `Error while dialing: dial tcp ${formatHostPort(address)}: ${system}`
  return clusterError('Unavailable', `connection error: desc = "transport: ${desc}"`, { cause: error })
}
