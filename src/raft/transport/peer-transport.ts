import type { Env } from '../../env/env.js'
import { findMember, type Member, type MemberId, type RaftMembership, type Message } from '../core/index.js'
import type { MessageOf } from '../core/index.js'
import type { Transport } from '../interfaces.js'
import { memberRemovedText, PeerClose, type PeerConnection } from './connection.js'
import { connectTo, type Dial } from './dialing.js'
import { transportVersion, type Hello } from './frames.js'
import { Inbound, type InboundHost } from './inbound.js'
import { Peer } from './peer.js'
import { streamSnapshot } from './snapshot-sender.js'
import { findPeerRefusal, type Listener, type PeerNode } from './peer-identity.js'

/** Receives the messages of a transport. `RaftDriver` implements it. */
export interface Receiver {
  /** @throws {RefusedMessageError} */
  receive(messages: readonly Message[]): void
  receiveSnapshot(message: MessageOf<'snapshot'>, content: AsyncIterable<Uint8Array>): Promise<void>
  reportUnreachable(id: MemberId): void
  /** Reports that a connection to the member was refused, which means that its process is no longer running. */
  reportGone(id: MemberId): void
}

export interface PeerTransportOptions extends Listener {
  /** Returns this member's encoded node ID and address. They are sent to peers, which may not know them yet. */
  readonly context: () => string
  readonly dial: Dial
  /** Called when a peer reports that this member was removed. May be called more than once. */
  readonly onRemoved?: () => void
}

/**
 * Carries Raft messages between members. Each pair of members has one connection per direction, and each snapshot is
 * sent on a separate connection. The cluster port admits managers and the witness (a vote-only member).
 * `findPeerRefusal` then checks that the caller may act as the Raft member it claims to be.
 */
export class PeerTransport implements Transport {
  readonly #env: Env
  readonly #options: PeerTransportOptions
  readonly #peers = new Map<MemberId, Peer>()
  readonly #inbounds = new Set<Inbound>()
  /**
   * The node ID and address that each peer announced in its `Hello` frame. Stored only if the Raft membership does not
   * list the peer, or lists different values.
   */
  readonly #learned = new Map<MemberId, string>()
  readonly #inboundHost: InboundHost
  #membership: RaftMembership = { members: [], removedIds: [] }
  #receiver: Receiver | undefined
  /** The outgoing snapshot connections, each with its recipient. */
  readonly #snapshots = new Map<PeerConnection, MemberId>()
  #stopped = false

  constructor(env: Env, options: PeerTransportOptions) {
    this.#env = env
    this.#options = options
    this.#inboundHost = {
      id: options.id,
      check: (hello, node) => findPeerRefusal(hello, node, options, this.#membership),
      onHello: (inbound, hello) => this.#onHello(inbound, hello),
      onMessages: (messages) => this.#receiver?.receive(messages),
      onSnapshot: (message, content) => this.#onSnapshot(message, content),
      onClosed: (inbound) => this.#inbounds.delete(inbound),
    }
  }

  /** Sets the receiver of messages. Incoming connections are refused until then. */
  attach(receiver: Receiver): void {
    this.#receiver = receiver
  }

  /** Serves an incoming connection. The caller has already authenticated `node`. */
  accept(connection: PeerConnection, node: PeerNode): void {
    if (this.#stopped || this.#receiver === undefined) {
      connection.close(PeerClose.NotReady, 'this member is not ready')
      return
    }
    this.#inbounds.add(new Inbound(this.#env, this.#inboundHost, connection, node))
  }

  /**
   * Returns a member's node ID and address (its context), from its last `Hello` frame or else from the Raft membership.
   * Undefined for an unknown member.
   */
  getContext(id: MemberId): string | undefined {
    return this.#learned.get(id) ?? findMember(this.#membership, id)?.context
  }

  send(to: MemberId, messages: readonly Message[]): void {
    this.#peer(to)?.send(messages)
  }

  async sendSnapshot(
    to: MemberId,
    message: MessageOf<'snapshot'>,
    content: AsyncIterable<Uint8Array>,
  ): Promise<void> {
    const member = this.#getMember(to)
    if (member === undefined || this.#stopped) throw new Error(`there is no way to ${to}`)
    const connection = await connectTo(this.#env, this.#options.dial, member)
    this.#snapshots.set(connection, to)
    try {
      this.#endSnapshots()
      await streamSnapshot(this.#env, connection, this.#hello(to, 'snapshot'), message, content)
    } finally {
      this.#snapshots.delete(connection)
    }
  }

  updateMembers(membership: RaftMembership): void {
    const before = this.#membership
    this.#membership = membership
    for (const { id, context } of membership.members) {
      // If the Raft membership has a new address for this member, forget the one learned from its `Hello` frame.
      if (findMember(before, id)?.context !== context) this.#learned.delete(id)
    }
    for (const id of membership.removedIds) this.#learned.delete(id)
    for (const [id, peer] of this.#peers) {
      const member = this.#getMember(id)
      if (member !== undefined) {
        peer.update(member)
        continue
      }
      this.#peers.delete(id)
      peer.stop()
    }
    for (const inbound of this.#inbounds) this.#recheck(inbound)
    this.#endSnapshots()
  }

  /** Closes all connections. */
  stop(): void {
    this.#stopped = true
    for (const peer of this.#peers.values()) peer.stop()
    this.#peers.clear()
    for (const inbound of this.#inbounds) inbound.close(PeerClose.GoingAway, 'this member stops')
    for (const connection of this.#snapshots.keys())
      connection.close(PeerClose.GoingAway, 'this member stops')
  }

  /** Aborts the snapshot transfers to removed members, which must receive no more state. */
  #endSnapshots(): void {
    for (const [connection, to] of this.#snapshots)
      if (this.#getMember(to) === undefined) connection.close(PeerClose.Removed, memberRemovedText)
  }

  #peer(to: MemberId): Peer | undefined {
    if (this.#stopped) return undefined
    const known = this.#peers.get(to)
    if (known !== undefined) return known
    const member = this.#getMember(to)
    if (member === undefined) return undefined
    const { id, context, dial, onRemoved } = this.#options
    const peer = new Peer(
      this.#env,
      {
        id,
        context,
        dial,
        onUnreachable: (unreachable) => this.#receiver?.reportUnreachable(unreachable),
        onGone: (gone) => this.#receiver?.reportGone(gone),
        onRemoved: () => onRemoved?.(),
      },
      member,
    )
    this.#peers.set(to, peer)
    return peer
  }

  #getMember(id: MemberId): Member | undefined {
    const context = this.getContext(id)
    if (context === undefined) return undefined
    return { id, kind: findMember(this.#membership, id)?.kind ?? 'learner', context }
  }

  #hello(to: MemberId, carries: Hello['carries']): Hello {
    const { id, context } = this.#options
    return { version: transportVersion, from: id, to, context: context(), carries }
  }

  /** Closes an incoming connection if the new membership no longer permits its sender. */
  #recheck(inbound: Inbound): void {
    if (inbound.hello === undefined) return
    const refusal = findPeerRefusal(inbound.hello, inbound.node, this.#options, this.#membership)
    if (refusal !== undefined) inbound.close(refusal.code, refusal.reason)
  }

  #onHello(inbound: Inbound, hello: Hello): void {
    for (const other of this.#inbounds) {
      if (other === inbound || other.hello?.from !== hello.from || other.hello.carries !== hello.carries)
        continue
      other.close(PeerClose.Replaced, 'a newer connection took over')
    }
    if (findMember(this.#membership, hello.from)?.context === hello.context) this.#learned.delete(hello.from)
    else this.#learned.set(hello.from, hello.context)
    const peer = this.#peers.get(hello.from)
    const member = this.#getMember(hello.from)
    if (peer === undefined || member === undefined) return
    peer.update(member)
    peer.retryNow()
  }

  #onSnapshot(message: MessageOf<'snapshot'>, content: AsyncIterable<Uint8Array>): Promise<void> {
    const receiver = this.#receiver
    if (receiver === undefined) return Promise.reject(new Error('this member is not ready'))
    return receiver.receiveSnapshot(message, content)
  }
}
