import { parseIp } from '../../../../model/networks/ip.js'

/**
 * Encodes and decodes the subset of DNS messages (RFC 1035) that the server needs. The parser reads only the question
 * and the EDNS size, and never follows compression pointers, so a large query takes no extra CPU time.
 */

export const rcode = {
  noError: 0,
  formatError: 1,
  serverFailure: 2,
  nameError: 3,
  notImplemented: 4,
  refused: 5,
}

export interface DnsQuery {
  /** The queried name in lower case, without the trailing dot. */
  readonly name: string
  /** The record type. Queries of any class except IN count as `other`. */
  readonly type: 'A' | 'AAAA' | 'PTR' | 'MX' | 'other'
  /** Largest response that the client accepts over UDP, in bytes. */
  readonly udpSize: number
  /** Header and question, as the client sent them. */
  readonly head: Buffer
}

/** Maximum size of a query in bytes. Real queries are a few hundred bytes at most. */
export const maxQueryLength = 4096
export const maxTcpLength = 65_535

const headerLength = 12
const recordHeaderLength = 12
const maxLabelLength = 63
const maxNameLength = 255
const minUdpSize = 512
const maxUdpSize = 65_507
const flag = {
  response: 0x8000,
  opcode: 0x7800,
  truncated: 0x200,
  recursionDesired: 0x100,
  recursionAvailable: 0x80,
}
const types: Readonly<Record<number, DnsQuery['type']>> = { 1: 'A', 12: 'PTR', 15: 'MX', 28: 'AAAA' }
const zeroCode = '0'.charCodeAt(0)
const optType = 41
const internetClass = 1
/** A compression pointer to the name in the question. */
const questionPointer = 0xc000 | headerLength

/**
 * The TTL of every record, in seconds. Docker uses 600, but Skep removes a container's records just before it stops, so
 * clients must not cache them.
 */
const ttl = 0

/**
 * Parses a DNS query.
 * @returns the query, or an error response to send if it is malformed. Returns undefined if the message is itself a
 * response or is too short for a header. Replying to those could make two servers exchange errors forever.
 */
export function readQuery(message: Buffer): DnsQuery | Buffer | undefined {
  if (message.length < headerLength || isResponse(message)) return undefined
  const failure = (code: number) => encodeResponse(message.subarray(0, headerLength), code)
  if ((message.readUInt16BE(2) & flag.opcode) !== 0) return failure(rcode.notImplemented)
  if (message.length > maxQueryLength || message.readUInt16BE(4) !== 1) return failure(rcode.formatError)

  const labels: string[] = []
  let at = headerLength
  for (let length = message[at++]; length !== 0; length = message[at++]) {
    if (length === undefined || length > maxLabelLength) return failure(rcode.formatError)
    labels.push(message.toString('latin1', at, (at += length)))
    if (at - headerLength >= maxNameLength) return failure(rcode.formatError)
  }
  const end = at + 4
  if (end > message.length) return failure(rcode.formatError)
  const type = message.readUInt16BE(at + 2) === internetClass ? types[message.readUInt16BE(at)] : undefined
  return {
    name: labels.join('.').toLowerCase(),
    type: type ?? 'other',
    udpSize: getUdpSize(message.subarray(end)),
    head: message.subarray(0, end),
  }
}

/** Returns the client's maximum UDP size, which an OPT record (RFC 6891) stores in its class field. */
function getUdpSize(record: Buffer): number {
  const isOpt = record.length >= 5 && record[0] === 0 && record.readUInt16BE(1) === optType
  return isOpt ? Math.min(Math.max(record.readUInt16BE(3), minUdpSize), maxUdpSize) : minUdpSize
}

export const errorResponse = ({ head }: DnsQuery, code: number): Buffer => encodeResponse(head, code)

/**
 * Builds a response with one record per value, and sets the truncated flag if they do not all fit in `limit` bytes. As
 * in Docker, the response omits the OPT record, which leaves space for one more address.
 */
export function recordsResponse({ head, type }: DnsQuery, values: readonly string[], limit: number): Buffer {
  const records: Buffer[] = []
  let length = head.length
  for (const value of values) {
    const data = type === 'PTR' ? encodeName(value) : encodeAddress(value)
    if (data === undefined) continue
    length += recordHeaderLength + data.length
    if (length > limit) return encodeResponse(head, flag.truncated, records)
    records.push(data)
  }
  return encodeResponse(head, rcode.noError, records)
}

/** Builds a DNS response. `records` holds the RDATA of each answer record. */
function encodeResponse(head: Buffer, flags: number, records: readonly Buffer[] = []): Buffer {
  const response = Buffer.allocUnsafe(
    records.reduce((sum, data) => sum + recordHeaderLength + data.length, head.length),
  )
  response.set(head)
  const repeated = head.readUInt16BE(2) & (flag.opcode | flag.recursionDesired)
  response.writeUInt16BE(flag.response | flag.recursionAvailable | repeated | flags, 2)
  response.writeUInt16BE(head.length > headerLength ? 1 : 0, 4)
  response.writeUInt16BE(records.length, 6)
  response.writeUInt32BE(0, 8)
  const typeAndClass = head.readUInt32BE(head.length - 4)
  let at = head.length
  for (const data of records) {
    at = response.writeUInt16BE(questionPointer, at)
    at = response.writeUInt32BE(typeAndClass, at)
    at = response.writeUInt32BE(ttl, at)
    at = response.writeUInt16BE(data.length, at)
    response.set(data, at)
    at += data.length
  }
  return response
}

/** Encodes a DNS name. Returns undefined if it is invalid, as when a container name is too long for DNS. */
function encodeName(name: string): Buffer | undefined {
  const labels = name.split('.').map((label) => Buffer.from(label))
  if (labels.some(({ length }) => length === 0 || length > maxLabelLength)) return undefined
  const encoded = Buffer.concat([
    ...labels.flatMap((label) => [Buffer.of(label.length), label]),
    Buffer.of(0),
  ])
  return encoded.length > maxNameLength ? undefined : encoded
}

function encodeAddress(address: string): Buffer {
  if (address.includes(':'))
    return Buffer.from((parseIp(address)?.value ?? 0n).toString(16).padStart(32, '0'), 'hex')
  // Parse the IPv4 address by hand: `split` alone would take as long as building the rest of the response.
  const bytes = Buffer.allocUnsafe(4)
  for (let at = 0, index = 0, value = 0; at <= address.length; at++) {
    if (at < address.length && address[at] !== '.') value = 10 * value + address.charCodeAt(at) - zeroCode
    else [bytes[index++], value] = [value, 0]
  }
  return bytes
}

/** The name in a PTR query: `10.0.1.5` → `5.1.0.10.in-addr.arpa`, `fd00::5` → `5.0.0.0.….d.f.ip6.arpa`. */
export function reverseName(address: string): string {
  const bytes = encodeAddress(address)
  if (bytes.length === 4) return `${bytes.reverse().join('.')}.in-addr.arpa`
  return `${bytes.toString('hex').split('').reverse().join('.')}.ip6.arpa`
}

const isResponse = (message: Buffer): boolean => (message.readUInt16BE(2) & flag.response) !== 0

export function isResponseTo(query: Buffer, message: Buffer): boolean {
  return (
    message.length >= headerLength && isResponse(message) && message.readUInt16BE(0) === query.readUInt16BE(0)
  )
}

export const getResponseCode = (response: Buffer): number => response.readUInt16BE(2) & 0xf
