import {
  decode,
  encode,
  encodingLength,
  RECURSION_AVAILABLE,
  RECURSION_DESIRED,
  TRUNCATED_RESPONSE,
} from 'dns-packet'
import type { Answer, DecodedPacket, OptAnswer, Question as PacketQuestion } from 'dns-packet'

/** Response codes of RFC 1035 and RFC 2136. */
export const rcode = {
  noError: 0,
  formatError: 1,
  serverFailure: 2,
  nameError: 3,
  notImplemented: 4,
  refused: 5,
}

export interface DnsQuery {
  readonly id: number
  readonly question: PacketQuestion
  /** Bits of the header that a reply repeats. */
  readonly flags: number
  /** How long a reply over UDP may be. */
  readonly udpSize: number
  /** The query has an OPT record, so the reply needs one (RFC 6891). */
  readonly extended: boolean
}

export type RecordType = 'A' | 'AAAA' | 'PTR'

const headerLength = 12
const plainUdpSize = 512
const largestUdpSize = 4096
const responseBit = 0x8000
const opcodeMask = 0x7800

/**
 * Seconds for which clients may remember an answer. Zero, because a container leaves the answers just before it stops;
 * asking again costs a client less than 0.1 ms. Docker says 600, and clients that believe it talk to the dead.
 */
const ttl = 0

/**
 * A query with exactly one question. Otherwise the reply that says what is wrong with the message, or undefined if
 * nothing must answer it: two servers could keep each other busy with errors forever.
 */
export function readQuery(message: Buffer): DnsQuery | Buffer | undefined {
  if (message.length < headerLength) return undefined
  const flags = message.readUInt16BE(2)
  if ((flags & responseBit) !== 0) return undefined
  if ((flags & opcodeMask) !== 0) return headerOnly(message, rcode.notImplemented)

  let packet: DecodedPacket
  try {
    packet = decode(message)
  } catch {
    return headerOnly(message, rcode.formatError)
  }
  const [question, ...others] = packet.questions ?? []
  if (question === undefined || others.length > 0) return headerOnly(message, rcode.formatError)
  const option = packet.additionals?.find((record): record is OptAnswer => record.type === 'OPT')
  return {
    id: packet.id ?? 0,
    question,
    flags: flags & RECURSION_DESIRED,
    udpSize: Math.min(Math.max(option?.udpPayloadSize ?? 0, plainUdpSize), largestUdpSize),
    extended: option !== undefined,
  }
}

/** A reply without records. */
export function refusal(query: DnsQuery, code: number): Buffer {
  return encodeReply(query, [], code)
}

/**
 * A reply with one record for each value. Leaves out records beyond `limit` bytes and marks the reply as truncated: the
 * client asks again over TCP, or uses the records it has.
 */
export function answer(query: DnsQuery, type: RecordType, values: readonly string[], limit: number): Buffer {
  const records = values.map((data): Answer => ({ type, name: query.question.name, ttl, data }))
  const reply = encodeReply(query, records, rcode.noError)
  const [first] = records
  if (reply.length <= limit || first === undefined) return reply
  const recordLength = encodingLength({ answers: [first] }) - headerLength
  const surplus = Math.ceil((reply.length - limit) / recordLength)
  return encodeReply(query, records.slice(0, -surplus), rcode.noError | TRUNCATED_RESPONSE)
}

function encodeReply(query: DnsQuery, answers: Answer[], flags: number): Buffer {
  return encode({
    type: 'response',
    id: query.id,
    flags: query.flags | RECURSION_AVAILABLE | flags,
    questions: [query.question],
    answers,
    additionals: query.extended ? [ownOption] : [],
  })
}

const ownOption: OptAnswer = {
  type: 'OPT',
  name: '.',
  udpPayloadSize: largestUdpSize,
  extendedRcode: 0,
  ednsVersion: 0,
  flags: 0,
  flag_do: false,
  options: [],
}

function headerOnly(message: Buffer, code: number): Buffer {
  const reply = Buffer.alloc(headerLength)
  reply.writeUInt16BE(message.readUInt16BE(0), 0)
  reply.writeUInt16BE(responseBit | (message.readUInt16BE(2) & (opcodeMask | RECURSION_DESIRED)) | code, 2)
  return reply
}

/** Whether `message` answers the query with that ID. */
export function isReplyTo(id: number, message: Buffer): boolean {
  return (
    message.length >= headerLength &&
    message.readUInt16BE(0) === id &&
    (message.readUInt16BE(2) & responseBit) !== 0
  )
}

/** The response code of a message that has a whole header. */
export const codeOf = (message: Buffer): number => message.readUInt16BE(2) & 0xf

export function withId(message: Buffer, id: number): Buffer {
  const copy = Buffer.from(message)
  copy.writeUInt16BE(id, 0)
  return copy
}
