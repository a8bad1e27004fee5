import type { ChildProcess, SendHandle } from 'node:child_process'
import { Socket } from 'node:net'
import { errorText } from '../../../model/errors.js'

/** The body of a message, and the socket that travels with it. */
export interface ChannelMessage<T> {
  readonly body: T
  readonly socket?: SendHandle
}

type Envelope =
  | { readonly id: number; readonly request: unknown }
  | { readonly id: number; readonly response?: unknown; readonly error?: string }

/** Sends and serves requests over a Node.js IPC channel. A socket that is sent to the peer is closed on this side. */
export class Channel<Request, Response> {
  readonly #peer: Pick<ChildProcess, 'send'> & NodeJS.EventEmitter
  readonly #pending = new Map<number, (result: ChannelMessage<Response> | Error) => void>()
  #nextId = 0

  /** @param handle serves the peer's requests. */
  constructor(
    peer: ChildProcess | NodeJS.Process,
    handle?: (request: ChannelMessage<unknown>) => Promise<ChannelMessage<unknown>>,
  ) {
    if (peer.send === undefined) throw new Error('this program has no IPC channel: only skepd can start it')
    this.#peer = peer as ChildProcess
    this.#peer.on('message', (envelope: unknown, socket: SendHandle) => {
      // Validate every message. The receiver may be the DNS server's helper process (`DnsMonitor`), which runs as root
      // and must not trust the unprivileged server.
      if (!isEnvelope(envelope)) {
        closeSocket(socket)
        return
      }
      const { id } = envelope
      if ('request' in envelope) {
        handle?.({ body: envelope.request, socket }).then(
          (response) => this.#send({ id, response: response.body }, response.socket),
          (error: unknown) => this.#send({ id, error: errorText(error) }),
        )
      } else {
        const { error, response } = envelope
        this.#settle(id, error === undefined ? { body: response as Response, socket } : new Error(error))
      }
    })
    this.#peer.on('disconnect', () => {
      for (const id of this.#pending.keys()) this.#settle(id, new Error('the DNS process has ended'))
    })
  }

  /** @throws if the peer's handler fails, or the peer exits. */
  request(request: Request, socket?: SendHandle): Promise<ChannelMessage<Response>> {
    const id = this.#nextId++
    return new Promise((resolve, reject) => {
      this.#pending.set(id, (result) => (result instanceof Error ? reject(result) : resolve(result)))
      this.#send({ id, request }, socket)
    })
  }

  #send(envelope: Envelope, socket?: SendHandle): void {
    this.#peer.send(envelope, socket, (error) => {
      closeSocket(socket)
      if (error && 'request' in envelope) this.#settle(envelope.id, error)
    })
  }

  #settle(id: number, result: ChannelMessage<Response> | Error): void {
    this.#pending.get(id)?.(result)
    this.#pending.delete(id)
  }
}

function isEnvelope(message: unknown): message is Envelope {
  if (typeof message !== 'object' || message === null) return false
  return (
    'id' in message &&
    typeof message.id === 'number' &&
    (!('error' in message) || typeof message.error === 'string')
  )
}

export function closeSocket(socket: SendHandle): void {
  if (socket instanceof Socket) socket.destroy()
  else socket?.close()
}
