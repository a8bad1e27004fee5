import type { SendHandle } from 'node:child_process'
import { Socket as UdpSocket } from 'node:dgram'
import { Socket } from 'node:net'
import { closeSocket, type ChannelMessage } from '../channel.js'
import type { DialResponse } from '../protocol.js'
import { isResponseTo, maxTcpLength } from './messages.js'
import { readFrames, writeFrame } from './tcp-frames.js'

/** A socket for sending one query to an upstream DNS server. The privileged helper (`skep-dns`) opens it. */
export class UpstreamSocket {
  readonly isLast: boolean
  readonly #isReusable: boolean
  readonly #socket: SendHandle
  /** Resolves with a function that sends a query, or with undefined if the server is unreachable. */
  readonly #connected: Promise<((query: Buffer) => void) | undefined>
  #receive: (message: Buffer | undefined) => void = () => undefined

  constructor({ body, socket }: ChannelMessage<DialResponse>) {
    this.isLast = body.isLast
    this.#isReusable = body.isReusable
    this.#socket = socket
    this.#connected = new Promise((resolve) => {
      const fail = () => {
        resolve(undefined)
        this.#receive(undefined)
      }
      if (socket instanceof UdpSocket) {
        socket.on('error', fail).on('message', (message) => this.#receive(message))
        // Connects the socket, so that the kernel drops datagrams from other senders and reports a closed port at once.
        socket.on('connect', () => resolve((query) => socket.send(query))).connect(body.port, body.address)
      } else if (socket instanceof Socket) {
        const first = readFrames(socket.on('error', fail), maxTcpLength).next()
        first.then(({ value }) => this.#receive(value ?? undefined), fail)
        resolve((query) => void writeFrame(socket, query))
      } else fail()
    })
  }

  /**
   * Sends a query and waits for its response, without a timeout.
   * @returns undefined if the server is unreachable.
   */
  async exchange(query: Buffer): Promise<Buffer | undefined> {
    const send = await this.#connected
    if (send === undefined) return undefined
    return new Promise((resolve) => {
      this.#receive = (message) => {
        if (message === undefined || isResponseTo(query, message)) resolve(message)
      }
      send(query)
    })
  }

  /** Hands the UDP socket over to the caller for further queries. Returns undefined if it is not reusable. */
  takeReusable(): UdpSocket | undefined {
    return this.#isReusable && this.#socket instanceof UdpSocket
      ? this.#socket.removeAllListeners()
      : undefined
  }

  close(): void {
    closeSocket(this.#socket)
  }
}
