import type { Socket as UdpSocket } from 'node:dgram'
import type { Server, Socket } from 'node:net'
import type { Env } from '../../../../env/env.js'
import { takeDatagrams } from './datagrams.js'
import { maxQueryLength } from './messages.js'
import { readFrames, writeFrame } from './tcp-frames.js'

/** Serves the DNS sockets of one container. Each limit in this file applies per container. */

/** Handles a DNS message. Calls `reply` exactly once, possibly later, with undefined if no response should be sent. */
export type DnsHandler = (message: Buffer, reply: (response: Buffer | undefined) => void) => void

const maxConnections = 128
/** The next two limits are the defaults of Docker's DNS library. */
const maxQueriesPerConnection = 128
const idleTimeoutMs = 8000

/** Socket errors are ignored, because a container can cause them at will and they affect only its own queries. */
const ignore = () => undefined

/** Serves DNS over UDP. Returns a function that closes the socket. */
export function serveUdp(socket: UdpSocket, handle: DnsHandler): () => void {
  const datagrams = takeDatagrams(socket, {
    message(message, reply) {
      handle(message, (response) => {
        if (response !== undefined) reply(response)
      })
    },
    error: ignore,
  })
  return () => datagrams.close()
}

/** Serves DNS over TCP. Returns a function that closes the socket and its connections. */
export function serveTcp(env: Env, server: Server, handle: DnsHandler): () => void {
  const connections = new Set<Socket>()
  server.maxConnections = maxConnections
  server.on('error', ignore).on('connection', (socket) => {
    connections.add(socket)
    socket.allowHalfOpen = true
    socket
      .setNoDelay()
      .on('error', ignore)
      .on('close', () => connections.delete(socket))
    serveConnection(env, socket, handle).catch(ignore)
  })
  return () => {
    server.close()
    for (const socket of connections) socket.destroy()
  }
}

/** Handles one query at a time, so a client that does not read its responses stalls only itself. */
async function serveConnection(env: Env, socket: Socket, handle: DnsHandler): Promise<void> {
  const startTimeout = () => env.after(idleTimeoutMs, () => socket.destroy())
  let cancelTimeout = startTimeout()
  let queries = 0
  try {
    for await (const message of readFrames(socket, maxQueryLength)) {
      cancelTimeout()
      const response = await new Promise<Buffer | undefined>((reply) => handle(message, reply))
      if (response === undefined) return
      cancelTimeout = startTimeout()
      await writeFrame(socket, response)
      if (++queries === maxQueriesPerConnection || socket.destroyed) return
      // Yields to the event loop, so that other containers are served too.
      await new Promise(setImmediate)
    }
  } finally {
    cancelTimeout()
  }
}
