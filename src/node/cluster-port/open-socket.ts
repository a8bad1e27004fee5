import type { ConnectionOptions, TLSSocket } from 'node:tls'
import { WebSocket, type ClientOptions } from 'ws'
import type { IoEnv } from '../../env/io.js'
import { formatHostPort, type HostPort } from './addresses.js'

/**
 * The idle time before TCP keepalive probes start. The kernel closes the connection if they go unanswered for ten
 * seconds, so a node notices that its peer has lost power even if the heartbeat interval is long.
 */
export const keepAliveMs = 5000

export interface SocketOptions {
  readonly tls: ConnectionOptions
  readonly timeoutMs: number
  /** Checks the peer after the handshake. If it throws, the connection fails. */
  readonly verify?: (socket: TLSSocket) => void
  readonly limits?: ClientOptions
}

/**
 * Opens a WebSocket to another node's cluster port. Once it is open, an error is always followed by a `close` event.
 * @throws {Error} if the node does not respond in time, or refuses.
 */
export function openSocket(
  env: IoEnv,
  address: HostPort,
  path: string,
  { tls, timeoutMs, verify, limits }: SocketOptions,
): Promise<WebSocket> {
  return new Promise((resolve, reject) => {
    const socket = new WebSocket(`wss://${formatHostPort(address)}${path}`, {
      ...limits,
      createConnection: () => env.network.connect({ ...tls, ...address }) as TLSSocket,
      perMessageDeflate: false,
      // Leave the mask at zero, so that `ws` skips WebSocket masking. Masking exists to protect HTTP proxies from
      // malicious browser scripts, and neither is involved here.
      generateMask: () => undefined,
    })
    const fail = (error: unknown) => {
      cancelTimer()
      reject(error)
      if (socket.readyState === socket.CONNECTING) socket.terminate()
    }
    const cancelTimer = env.after(timeoutMs, () => fail(new Error('the handshake has timed out')))
    socket.on('error', fail)
    socket.once('unexpected-response', (_request, response) =>
      fail(new Error(`the manager refuses this node: ${response.statusCode}`)),
    )
    socket.once('upgrade', (response) => {
      response.socket.setKeepAlive(true, keepAliveMs)
      try {
        verify?.(response.socket as TLSSocket)
      } catch (error) {
        fail(error)
      }
    })
    socket.once('open', () => {
      cancelTimer()
      resolve(socket)
    })
  })
}
