import { createSocket } from 'node:dgram'
import { createConnection, isIPv6 } from 'node:net'
import type { Env } from '../../env/env.js'
import { isReplyTo, withId } from './messages.js'
import { readFrames, writeFrame } from './tcp-frames.js'

export type DnsTransport = 'udp' | 'tcp'

export interface NameServerAddress {
  readonly address: string
  readonly port: number
}

/** A datagram may be lost; the client's own patience is several times as long. */
const resendAfterMs = 1000

/**
 * Sends a query to a server, from a port and with an ID that are hard to guess, and calls `done` once: with the reply, or
 * with the reason why none will come. There is no timeout.
 * @returns ends the exchange without calling `done`.
 */
export function exchange(
  env: Env,
  transport: DnsTransport,
  server: NameServerAddress,
  query: Buffer,
  done: (result: Buffer | Error) => void,
): () => void {
  const id = env.randomInt(65536)
  const start = transport === 'udp' ? overUdp : overTcp
  let ended = false
  const stop = start(env, server, withId(query, id), (result) => {
    if (ended || (Buffer.isBuffer(result) && !isReplyTo(id, result))) return
    end()
    done(result)
  })
  const end = () => {
    ended = true
    stop()
  }
  return end
}

type Exchange = (
  env: Env,
  server: NameServerAddress,
  query: Buffer,
  take: (result: Buffer | Error) => void,
) => () => void

const overUdp: Exchange = (env, { address, port }, query, take) => {
  const socket = createSocket(isIPv6(address) ? 'udp6' : 'udp4')
  let cancelResend = () => {}
  const send = () => {
    socket.send(query)
    cancelResend = env.after(resendAfterMs, send)
  }
  // Connected, so that other senders' datagrams are dropped and a closed port is reported at once.
  socket.on('connect', send).on('message', take).on('error', take).connect(port, address)
  return () => {
    cancelResend()
    socket.close()
  }
}

const overTcp: Exchange = (_env, { address, port }, query, take) => {
  const socket = createConnection({ host: address, port }, () => writeFrame(socket, query))
  readFrames(socket, take)
  socket.on('error', take).on('end', () => take(new Error('connection closed without an answer')))
  return () => socket.destroy()
}
