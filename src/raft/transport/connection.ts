/** One end of a binary connection to another manager. It preserves message boundaries and order. */
export interface PeerConnection {
  /** Queues a message. Calls `onSent` once it is written to the network, or dropped by a closed connection. */
  send(data: Uint8Array, onSent: () => void): void
  /** Sends the queued messages, and then closes the connection with `code` and `reason`. */
  close(code: number, reason: string): void
  /** Sets the only message listener. It also receives the messages that arrived before this call. */
  onMessage(listener: (data: Uint8Array) => void): void
  /** Calls `listener` once when the connection closes. It is also called if the connection is already closed. */
  onClose(listener: (code: number, reason: string) => void): void
}

/** The WebSocket close codes of connections between members. Codes from 4000 on are Skep's own. */
export const PeerClose = {
  /** The process is shutting down gracefully. */
  GoingAway: 1001,
  /** The connection broke. This code is only reported locally, never sent. */
  Broken: 1006,
  /** A message violates the protocol. */
  BadMessage: 4400,
  /** The peer is not the member it claims to be, or it meant to connect to a different member. */
  Refused: 4403,
  /** The peer was silent for too long. */
  Silent: 4408,
  /** A newer connection from the same member replaced this one. */
  Replaced: 4409,
  /** The peer was permanently removed from the cluster. */
  Removed: 4410,
  /** The member cannot accept connections, because it is starting or stopping. */
  NotReady: 4503,
} as const

/** The close reason that a removed member receives. It is the same text as swarmkit's. */
export const memberRemovedText = 'raft: member was removed from the cluster'
