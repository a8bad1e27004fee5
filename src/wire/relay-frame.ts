import { Type, type Static } from 'typebox'
import { badRequest } from '../model/errors.js'
import { Shape } from '../model/validation/shape.js'

/**
 * The frames with which a manager relays agent sessions to the leader. One connection carries the sessions of many
 * nodes, each in its own channel.
 *
 * A frame has one byte for its kind, the channel (4 bytes, big-endian), and a payload: a raw message, or JSON.
 */
export type RelayFrame =
  /** Sent to the leader when a node connects. The next frame on this channel carries the node's hello message. */
  | { readonly kind: 'open'; readonly channel: number; readonly peer: RelayedPeer }
  /** Sent in either direction: carries one message between the agent and the leader. */
  | { readonly kind: 'message'; readonly channel: number; readonly data: string | Buffer }
  /** In both directions: the session or its connection has ended. */
  | { readonly kind: 'close'; readonly channel: number; readonly code: number; readonly reason: string }
  /** Sent to the leader: reports how many bytes the relaying manager still has buffered for the node. */
  | { readonly kind: 'buffered'; readonly channel: number; readonly bytes: number }
  /** Sent to the leader as the first frame, on channel 0. Lists the nodes that recently lost their connection. */
  | { readonly kind: 'lost'; readonly channel: number; readonly nodes: readonly LostNode[] }

const RelayedPeerSchema = Type.Object({
  nodeId: Type.String(),
  /** The node's address, as the relaying manager sees it. */
  addr: Type.String(),
})
export type RelayedPeer = Readonly<Static<typeof RelayedPeerSchema>>

const LostNodeSchema = Type.Object({
  nodeId: Type.String(),
  /** The time since the node's connection broke. */
  agoMs: Type.Number({ minimum: 0 }),
})
export type LostNode = Readonly<Static<typeof LostNodeSchema>>

const checks = {
  open: new Shape(RelayedPeerSchema),
  close: new Shape(Type.Object({ code: Type.Integer(), reason: Type.String() })),
  buffered: new Shape(Type.Object({ bytes: Type.Number({ minimum: 0 }) })),
  lost: new Shape(Type.Object({ nodes: Type.Array(LostNodeSchema) })),
}

const kinds = { open: 1, text: 2, binary: 3, close: 4, buffered: 5, lost: 6 } as const
const headerBytes = 5

export function encodeRelayFrame(frame: RelayFrame): Buffer {
  const { channel } = frame
  switch (frame.kind) {
    case 'open':
      return withHeader(kinds.open, channel, JSON.stringify(frame.peer))
    case 'message':
      return withHeader(typeof frame.data === 'string' ? kinds.text : kinds.binary, channel, frame.data)
    case 'close': {
      const { code, reason } = frame
      return withHeader(kinds.close, channel, JSON.stringify({ code, reason }))
    }
    case 'buffered':
      return withHeader(kinds.buffered, channel, JSON.stringify({ bytes: frame.bytes }))
    case 'lost':
      return withHeader(kinds.lost, channel, JSON.stringify({ nodes: frame.nodes }))
    default:
      return frame satisfies never
  }
}

/**
 * Decodes a relay frame. Returns undefined if this version of Skep does not know the frame's kind.
 * @throws {SwarmError} InvalidArgument if the frame is malformed.
 */
export function decodeRelayFrame(data: Buffer): RelayFrame | undefined {
  if (data.length < headerBytes) malformed('no header')
  const channel = data.readUInt32BE(1)
  const content = data.subarray(headerBytes)
  switch (data[0]) {
    case kinds.open:
      return { kind: 'open', channel, peer: checks.open.parse(content) ?? malformed('unknown peer') }
    case kinds.text:
      return { kind: 'message', channel, data: content.toString() }
    case kinds.binary:
      return { kind: 'message', channel, data: content }
    case kinds.close:
      return { kind: 'close', channel, ...(checks.close.parse(content) ?? malformed('unknown end')) }
    case kinds.buffered:
      return { kind: 'buffered', channel, ...(checks.buffered.parse(content) ?? malformed('unknown size')) }
    case kinds.lost:
      return { kind: 'lost', channel, ...(checks.lost.parse(content) ?? malformed('unknown list of nodes')) }
    default:
      return undefined
  }
}

function withHeader(kind: number, channel: number, content: string | Uint8Array): Buffer {
  const length = typeof content === 'string' ? Buffer.byteLength(content) : content.length
  const frame = Buffer.allocUnsafe(headerBytes + length)
  frame[0] = kind
  frame.writeUInt32BE(channel, 1)
  if (typeof content === 'string') frame.write(content, headerBytes)
  else frame.set(content, headerBytes)
  return frame
}

function malformed(what: string): never {
  throw badRequest(`malformed frame between managers: ${what}`)
}
