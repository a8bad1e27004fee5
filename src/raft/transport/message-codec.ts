import { tryOr } from '../../env/expected-errors.js'
import {
  decodeChange,
  isMember,
  type Entry,
  type EntryKind,
  type MemberId,
  type Message,
  type MessageBody,
  type SnapshotMetadata,
} from '../core/index.js'
import { type ByteReader, type ByteWriter, MalformedError, maxNumberBytes } from './bytes.js'

/** A type's index is its number on the wire, so add new types only at the end. */
const messageTypes = [
  'preVote',
  'preVoteReply',
  'vote',
  'voteReply',
  'append',
  'appendReply',
  'heartbeat',
  'heartbeatReply',
  'snapshot',
  'timeoutNow',
  'readIndex',
  'readIndexReply',
] as const satisfies readonly MessageBody['type'][]

const entryKinds = ['data', 'membership', 'noop'] as const satisfies readonly EntryKind[]

/** The maximum size of a message header: the type, the term and up to five more numbers. */
const maxHeadBytes = 1 + 6 * maxNumberBytes
const maxEntryHeadBytes = 1 + 2 * maxNumberBytes

/** Returns an upper bound for the encoded size of `message`. */
export function maxEncodedBytes(message: Message): number {
  if (message.type === 'append') {
    return message.entries.reduce((sum, { data }) => sum + maxEntryHeadBytes + data.byteLength, maxHeadBytes)
  }
  return message.type === 'snapshot'
    ? maxHeadBytes + 3 * JSON.stringify(message.snapshot).length
    : maxHeadBytes
}

/** Encodes a message without its sender and receiver, which the connection implies. */
export function writeMessage(out: ByteWriter, message: Message): void {
  out.byte(messageTypes.indexOf(message.type))
  out.number(message.term)
  switch (message.type) {
    case 'preVote':
    case 'vote':
      out.number(message.lastIndex)
      out.number(message.lastTerm)
      out.byte(message.force ? 1 : 0)
      return
    case 'preVoteReply':
    case 'voteReply':
      out.byte(message.granted ? 1 : 0)
      return
    case 'append':
      out.number(message.prevIndex)
      out.number(message.prevTerm)
      out.number(message.commit)
      out.number(message.entries.length)
      for (const entry of message.entries) writeEntry(out, entry)
      return
    case 'appendReply':
      out.byte(message.refused ? 1 : 0)
      out.number(message.index)
      if (!message.refused) return
      out.number(message.hintIndex)
      out.number(message.hintTerm)
      return
    case 'heartbeat':
      out.number(message.commit)
      out.number(message.readSequence)
      return
    case 'heartbeatReply':
      out.number(message.readSequence)
      return
    case 'snapshot':
      out.bytes(Buffer.from(JSON.stringify(message.snapshot)))
      return
    case 'timeoutNow':
      return
    case 'readIndex':
      out.number(message.context)
      return
    case 'readIndexReply':
      out.number(message.context)
      out.number(message.index)
      return
    default:
      message satisfies never
  }
}

/** Encodes a log entry. Its index is omitted, because the entries in an append message have consecutive indexes. */
function writeEntry(out: ByteWriter, { term, kind, data }: Entry): void {
  out.byte(entryKinds.indexOf(kind))
  out.number(term)
  out.bytes(data)
}

/** Decodes one message. @throws {MalformedError} if the bytes are not a valid message. */
export function readMessage(from: ByteReader, envelope: { from: MemberId; to: MemberId }): Message {
  const type = messageTypes[from.byte()]
  if (type === undefined) throw new MalformedError('a message of an unknown type')
  const head = { ...envelope, term: from.number() }
  switch (type) {
    case 'preVote':
    case 'vote':
      return { ...head, type, lastIndex: from.number(), lastTerm: from.number(), force: from.flag() }
    case 'preVoteReply':
    case 'voteReply':
      return { ...head, type, granted: from.flag() }
    case 'append': {
      const prevIndex = from.number()
      const prevTerm = from.number()
      const commit = from.number()
      return { ...head, type, prevIndex, prevTerm, commit, entries: readEntries(from, prevIndex) }
    }
    case 'appendReply': {
      const refused = from.flag()
      const index = from.number()
      if (!refused) return { ...head, type, refused, index }
      return { ...head, type, refused, index, hintIndex: from.number(), hintTerm: from.number() }
    }
    case 'heartbeat':
      return { ...head, type, commit: from.number(), readSequence: from.number() }
    case 'heartbeatReply':
      return { ...head, type, readSequence: from.number() }
    case 'snapshot':
      return { ...head, type, snapshot: readMetadata(from.bytes()) }
    case 'timeoutNow':
      return { ...head, type }
    case 'readIndex':
      return { ...head, type, context: from.number() }
    case 'readIndexReply':
      return { ...head, type, context: from.number(), index: from.number() }
    default:
      return type satisfies never
  }
}

function readEntries(from: ByteReader, prevIndex: number): Entry[] {
  const count = from.number()
  const entries: Entry[] = []
  for (let index = prevIndex + 1; index <= prevIndex + count; index++) {
    const kind = entryKinds[from.byte()]
    if (kind === undefined) throw new MalformedError('an entry of an unknown kind')
    const entry = { index, kind, term: from.number(), data: copyBytes(from.bytes()) }
    if (kind === 'membership') checkMembershipEntry(entry)
    entries.push(entry)
  }
  return entries
}

/** Copies the payload, because the log keeps entries for a long time. A view would retain the whole socket buffer. */
function copyBytes(bytes: Buffer): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  bytes.copy(copy)
  return copy
}

/** Rejects a malformed membership change on arrival. If it got into the log, it would stop every member. */
function checkMembershipEntry({ data }: Entry): void {
  try {
    decodeChange(data)
  } catch (error) {
    throw new MalformedError('a malformed change of members', { cause: error })
  }
}

function readMetadata(bytes: Buffer): SnapshotMetadata {
  const metadata = tryOr(undefined, () => JSON.parse(bytes.toString()) as Partial<SnapshotMetadata> | null)
  if (metadata === undefined) throw new MalformedError('the description of a snapshot is no JSON')
  if (
    !Number.isSafeInteger(metadata?.index) ||
    !Number.isSafeInteger(metadata?.term) ||
    !(Array.isArray(metadata?.membership?.members) && metadata.membership.members.every(isMember)) ||
    !Array.isArray(metadata.membership.removedIds)
  ) {
    throw new MalformedError('the description of a snapshot lacks a part')
  }
  return metadata as SnapshotMetadata
}
