import type { RawData, WebSocket } from 'ws'
import { CloseCode, closeReason, Inbox, type Connection } from './connection.js'

/**
 * Wraps an open WebSocket as a `Connection`. A socket error closes it, with the error as the close reason.
 * @param onSend called with each outgoing message.
 */
export function webSocketConnection(socket: WebSocket, onSend?: Connection['send']): Connection {
  return new WebSocketConnection(socket, onSend)
}

class WebSocketConnection extends Inbox implements Connection {
  readonly #socket: WebSocket
  readonly #onSend: Connection['send'] | undefined
  #error = ''

  constructor(socket: WebSocket, onSend: Connection['send'] | undefined) {
    super()
    this.#onSend = onSend
    this.#socket = socket
    socket.on('message', (data: RawData, isBinary: boolean) => {
      const bytes = wholeBuffer(data)
      this.arrived(isBinary ? bytes : bytes.toString())
    })
    socket.on('error', (error) => {
      this.#error = error.message
    })
    socket.on('close', (code: number, reason: Buffer) => this.ended(code, reason.toString() || this.#error))
    if (socket.readyState === socket.CLOSED) this.ended(CloseCode.Broken, '')
  }

  get bufferedAmount(): number {
    return this.#socket.bufferedAmount
  }

  send(data: string | Uint8Array): void {
    this.#onSend?.(data)
    // Send errors can be ignored here: they close the connection, which `onClose` reports.
    if (this.#socket.readyState === this.#socket.OPEN) this.#socket.send(data, () => undefined)
  }

  close(code: number, reason: string): void {
    if (this.#socket.readyState === this.#socket.OPEN) this.#socket.close(code, closeReason(reason))
    else if (this.#socket.readyState === this.#socket.CONNECTING) this.#socket.terminate()
  }
}

/** Converts a `ws` message to a single Buffer. */
export function wholeBuffer(data: RawData): Buffer {
  if (Buffer.isBuffer(data)) return data
  return Array.isArray(data) ? Buffer.concat(data) : Buffer.from(data)
}
