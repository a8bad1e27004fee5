import { cutText } from './bounds.js'

/**
 * A message connection between an agent and a manager, independent of the transport. It preserves message boundaries
 * and order, and loses nothing while it is open.
 */
export interface Connection {
  /** Queues a message. Does nothing if the connection has closed; `onClose` reports that. */
  send(data: string | Uint8Array): void
  /** The bytes that are queued but not yet written to the network. */
  readonly bufferedAmount: number
  /**
   * Sends the queued messages, and then closes the connection with `code` (see `CloseCode`) and `reason` (truncated to
   * 123 bytes of UTF-8). May be called twice.
   */
  close(code: number, reason: string): void
  /**
   * Sets the connection's single message listener. It also receives any messages that arrived before this call. Text
   * messages are passed as strings, binary ones as Buffers.
   */
  onMessage(listener: (data: string | Buffer) => void): void
  /** Calls `listener` once the connection has closed, even if it closed before this call. */
  onClose(listener: (code: number, reason: string) => void): void
}

/** The receiving half of a connection. It keeps early messages and the close until their listeners are set. */
export class Inbox<Message = string | Buffer> {
  readonly #early: Message[] = []
  #onMessage: ((data: Message) => void) | undefined
  #onClose: ((code: number, reason: string) => void) | undefined
  #closed: { readonly code: number; readonly reason: string } | undefined

  get isClosed(): boolean {
    return this.#closed !== undefined
  }

  onMessage(listener: (data: Message) => void): void {
    this.#onMessage = listener
    for (const data of this.#early.splice(0)) listener(data)
  }

  onClose(listener: (code: number, reason: string) => void): void {
    this.#onClose = listener
    if (this.#closed !== undefined) listener(this.#closed.code, this.#closed.reason)
  }

  arrived(data: Message): void {
    if (this.#onMessage === undefined) this.#early.push(data)
    else this.#onMessage(data)
  }

  /** Reports the close. Only the first call counts. */
  ended(code: number, reason: string): void {
    if (this.#closed !== undefined) return
    this.#closed = { code, reason }
    this.#onClose?.(code, reason)
  }
}

/** Why a connection was closed. Numbers below 4000 are WebSocket's own. */
export const CloseCode = {
  /** The process is shutting down gracefully. */
  GoingAway: 1001,
  /** The connection broke. This code is only reported locally, never sent. */
  Broken: 1006,
  /** The manager that relayed the connection is gone. This code is only reported locally, never sent. */
  RelayGone: 4000,
  /** A message exceeds the receiver's size limit. */
  TooLong: 1009,
  /** A message violates the protocol. */
  BadMessage: 4400,
  /** The node is not authorized for this request. */
  Refused: 4403,
  /** The manager does not know this node. */
  NotFound: 4404,
  /** The peer was silent for too long. */
  Silent: 4408,
  /** A newer session of the same node replaced this one. */
  Replaced: 4409,
  /** The node was removed from the swarm, and can never reconnect with its ID. */
  NodeRemoved: 4410,
  /** The node should connect to another manager. */
  Elsewhere: 4421,
  /** The two sides run incompatible generations of Skep (their `epoch` differs). */
  Version: 4426,
  /** The node has opened too many sessions in a short time. */
  RateLimit: 4429,
  /** This manager is not the leader, or has lost leadership. The node should try another one. */
  NotLeader: 4503,
} as const

/** Truncates `reason` to fit into a WebSocket close frame. */
export function closeReason(reason: string): string {
  return cutText(reason, 123)
}
