// The client side of the cluster port: opens TLS connections for RPCs ("calls") between nodes.

import { once } from 'node:events'
import { isIP } from 'node:net'
import type { ConnectionOptions, TLSSocket } from 'node:tls'
import type { IoEnv } from '../../env/io.js'
import { asError } from '../../env/as-error.js'
import { inTime } from '../../env/deadline.js'
import { SwarmError, clusterError } from '../../model/errors.js'
import type { CallPeer } from '../../wire/rpc/index.js'
import { defaultClusterPort, formatHostPort, parseHostPort, type HostPort } from './addresses.js'
import { keepAliveMs } from './open-socket.js'

/** The URL path of a connection on which the connecting node calls the listening node. */
export const callPath = '/call'
/** The URL path of a tunnel, on which the listening manager calls the connecting node. The query is the tunnel's ID. */
export const tunnelPath = '/tunnel'

export interface ConnectOptions {
  readonly tls: ConnectionOptions
  /** Checks the peer after the TLS handshake, before anything is sent. If it throws, the connection fails. */
  readonly verify?: (socket: TLSSocket) => void
}

/**
 * Opens a connection for calls on another node's cluster port. The port also serves WebSockets, so the connection
 * starts with an HTTP upgrade request. On success, the server sends no HTTP response, so that a caller never has to
 * parse HTTP from another node.
 * @throws {Error} if the connection fails; the reason of `signal` if it aborts first.
 */
export async function connectForCalls(
  env: IoEnv,
  address: HostPort,
  path: string,
  { tls, verify }: ConnectOptions,
  signal: AbortSignal,
): Promise<TLSSocket> {
  const socket = env.network.connect({ ...tls, ...address }) as TLSSocket
  // Keep an error from crashing the process. `once` below reports errors during the handshake, and the RPC layer later.
  socket.on('error', () => undefined)
  try {
    await once(socket, 'secureConnect', { signal })
    verify?.(socket)
  } catch (error) {
    socket.destroy()
    signal.throwIfAborted()
    throw error
  }
  socket.setNoDelay(true).setKeepAlive(true, keepAliveMs)
  socket.write(`GET ${path} HTTP/1.1\r\nHost: skep\r\nConnection: Upgrade\r\nUpgrade: skep-call\r\n\r\n`)
  return socket
}

/**
 * Describes the manager at `address` to a `CallClient`: how to connect to it, and how to report a failed connection.
 */
export function managerPeer(env: IoEnv, address: HostPort, options: ConnectOptions): CallPeer {
  return {
    id: formatHostPort(address),
    connect: (signal) => connectForCalls(env, address, callPath, options, signal),
    unreachable: (cause) => (cause instanceof SwarmError ? cause : unreachable(address, asError(cause))),
  }
}

const hostTimeoutMs = 3000

/**
 * Checks that the host of a cluster port is reachable, before its node listens there. Even a refused connection counts.
 * @param addr `HOST:PORT`.
 * @returns the reason if it is not reachable. Never rejects.
 */
export async function explainWhyUnreachable(env: IoEnv, addr: string): Promise<string | undefined> {
  const address = parseHostPort(addr, defaultClusterPort)
  if (address === undefined || isIP(address.host) === 0) return 'it is no valid address'
  // The node has not chosen its port yet.
  if (address.port === 0) return undefined
  const socket = env.network.connect({ ...address, rejectUnauthorized: false })
  const response = new Promise<string>((resolve) => {
    socket.on('error', ({ code = '' }: NodeJS.ErrnoException) => resolve(code))
    socket.once('secureConnect', () => resolve(''))
  })
  const code = await inTime(env, hostTimeoutMs, response)
  socket.destroy()
  if (code === undefined) return 'it does not answer'
  return code === 'EHOSTUNREACH' || code === 'ENETUNREACH' ? 'no route leads there' : undefined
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
