import type { Env } from '../../../env/env.js'
import { SwarmError } from '../../../model/errors.js'
import { Inbox } from '../../../wire/connection.js'
import {
  CloseCode,
  decodeRelayFrame,
  encodeRelayFrame,
  maxManagerMessageBytes,
  type Connection,
  type LostNode,
  type RelayedPeer,
  type RelayFrame,
} from '../../../wire/index.js'

/** The leader's callbacks for sessions that another manager relays. */
export interface RelayLinkHost {
  /** The node ID of the relaying manager. */
  readonly relayId: string
  accept(connection: Connection, peer: RelayedPeer): void
  onLost(nodes: readonly LostNode[]): void
  onClosed(link: RelayLink): void
}

/**
 * The leader's end of a connection from a follower that relays agent sessions (see `session-relay.ts`). The connection
 * is multiplexed: each channel carries the session of one node.
 */
export class RelayLink {
  readonly #env: Env
  readonly #connection: Connection
  readonly #host: RelayLinkHost
  readonly #channels = new Map<number, RelayedConnection>()
  /** The session of the relaying manager's own agent. Undefined if that agent is connected through another manager. */
  #own: RelayedConnection | undefined

  constructor(env: Env, connection: Connection, host: RelayLinkHost) {
    this.#env = env
    this.#connection = connection
    this.#host = host
    connection.onMessage((data) => this.#receive(data))
    connection.onClose((_code, reason) => {
      // The relaying manager's own agent has probably died with it. The other agents get `RelayGone`, which gives them
      // extra time to connect to another manager.
      this.#own?.ended(CloseCode.Broken, reason)
      this.#end(CloseCode.RelayGone, reason)
    })
  }

  close(code: number, reason: string): void {
    this.#connection.close(code, reason)
    this.#end(code, reason)
  }

  #receive(data: string | Buffer): void {
    try {
      const frame = typeof data === 'string' ? undefined : decodeRelayFrame(data)
      if (frame !== undefined) this.#take(frame)
    } catch (error) {
      if (!(error instanceof SwarmError)) throw error
      this.#env.log.warn({ err: error }, 'bad message from a manager that relays sessions')
      this.close(CloseCode.BadMessage, error.message)
    }
  }

  #take(frame: RelayFrame): void {
    switch (frame.kind) {
      case 'open': {
        const channel = new RelayedConnection(this.#connection, frame.channel, () =>
          this.#channels.delete(frame.channel),
        )
        this.#channels.set(frame.channel, channel)
        if (frame.peer.nodeId === this.#host.relayId) this.#own = channel
        this.#host.accept(channel, frame.peer)
        break
      }
      case 'message':
        this.#channels.get(frame.channel)?.arrived(frame.data)
        break
      case 'buffered':
        this.#channels.get(frame.channel)?.buffered(frame.bytes)
        break
      case 'close':
        this.#channels.get(frame.channel)?.ended(frame.code, frame.reason)
        break
      case 'lost':
        this.#host.onLost(frame.nodes)
        break
      default:
        frame satisfies never
    }
  }

  #end(code: number, reason: string): void {
    this.#host.onClosed(this)
    for (const channel of this.#channels.values()) channel.ended(code, reason)
  }
}

/** One node's connection on the leader, carried by a channel of a relay link. */
class RelayedConnection extends Inbox implements Connection {
  readonly #link: Connection
  readonly #channel: number
  readonly #forget: () => void
  #unsentBytes = 0

  constructor(link: Connection, channel: number, forget: () => void) {
    super()
    this.#link = link
    this.#channel = channel
    this.#forget = forget
  }

  get bufferedAmount(): number {
    return this.#unsentBytes + this.#link.bufferedAmount
  }

  send(data: string | Uint8Array): void {
    if (this.isClosed) return
    const message = typeof data === 'string' ? data : Buffer.from(data.buffer, data.byteOffset, data.length)
    const frame = encodeRelayFrame({ kind: 'message', channel: this.#channel, data: message })
    // If the message is too large, close only this node's channel. Sending it would close the whole relay link, and
    // disconnect every other node that shares the link.
    if (frame.length > maxManagerMessageBytes)
      this.close(
        CloseCode.TooLong,
        `the node is to be told more than ${maxManagerMessageBytes} bytes at once`,
      )
    else this.#link.send(frame)
  }

  close(code: number, reason: string): void {
    if (this.isClosed) return
    this.#link.send(encodeRelayFrame({ kind: 'close', channel: this.#channel, code, reason }))
    this.ended(code, reason)
  }

  /** Records how many bytes the relaying manager still has to send to the node. */
  buffered(bytes: number): void {
    this.#unsentBytes = bytes
  }

  override ended(code: number, reason: string): void {
    this.#forget()
    super.ended(code, reason)
  }
}
