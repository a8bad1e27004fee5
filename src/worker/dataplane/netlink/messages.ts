import { formatIp, parseIp } from '../../../model/networks/ip.js'
import { AF_INET, AF_INET6 } from './constants.js'

/** Encodes and decodes netlink messages (`man 7 netlink`). Assumes little-endian, as on all supported processors. */

export interface NetlinkMessage {
  readonly type: number
  readonly flags: number
  readonly sequence: number
  /** Everything after the netlink header. */
  readonly payload: Buffer
}

export type NetlinkRequest = Pick<NetlinkMessage, 'type' | 'flags' | 'payload'>

const headerBytes = 16
const attributeHeaderBytes = 4
/** Masks out the flags `NLA_F_NESTED` and `NLA_F_NET_BYTEORDER`. */
const attributeTypeMask = 0x3fff

const aligned = (bytes: number) => (bytes + 3) & ~3

export function encodeMessage({ type, flags, payload }: NetlinkRequest, sequence: number): Buffer {
  const message = Buffer.alloc(headerBytes + aligned(payload.length))
  message.writeUInt32LE(headerBytes + payload.length, 0)
  message.writeUInt16LE(type, 4)
  message.writeUInt16LE(flags, 6)
  message.writeUInt32LE(sequence, 8)
  payload.copy(message, headerBytes)
  return message
}

/** Splits a datagram into messages, whose payloads share the datagram's memory. */
export function decodeMessages(datagram: Buffer): NetlinkMessage[] {
  const messages: NetlinkMessage[] = []
  for (let at = 0; at + headerBytes <= datagram.length;) {
    const length = Math.max(headerBytes, datagram.readUInt32LE(at))
    messages.push({
      type: datagram.readUInt16LE(at + 4),
      flags: datagram.readUInt16LE(at + 6),
      sequence: datagram.readUInt32LE(at + 8),
      payload: datagram.subarray(at + headerBytes, at + length),
    })
    at += aligned(length)
  }
  return messages
}

/** @param value a string is zero-terminated, a number is encoded in 32 bits, and a list holds nested attributes. */
export function encodeAttribute(type: number, value: Buffer | string | number | readonly Buffer[]): Buffer {
  const data = toBytes(value)
  const attribute = Buffer.alloc(attributeHeaderBytes + aligned(data.length))
  attribute.writeUInt16LE(attributeHeaderBytes + data.length, 0)
  attribute.writeUInt16LE(type, 2)
  data.copy(attribute, attributeHeaderBytes)
  return attribute
}

function toBytes(value: Buffer | string | number | readonly Buffer[]): Buffer {
  if (typeof value === 'string') return Buffer.from(`${value}\0`)
  if (typeof value === 'number') return Buffer.from(Uint32Array.of(value).buffer)
  return Buffer.isBuffer(value) ? value : Buffer.concat(value)
}

/**
 * Returns attribute values by type. If a type occurs twice, the last value wins.
 * @param offset size in bytes of the fixed header that precedes the attributes, such as `ifinfomsg`.
 */
export function decodeAttributes(payload: Buffer, offset = 0): ReadonlyMap<number, Buffer> {
  const attributes = new Map<number, Buffer>()
  for (let at = offset; at + attributeHeaderBytes <= payload.length;) {
    const length = Math.max(attributeHeaderBytes, payload.readUInt16LE(at))
    const type = payload.readUInt16LE(at + 2) & attributeTypeMask
    attributes.set(type, payload.subarray(at + attributeHeaderBytes, at + length))
    at += aligned(length)
  }
  return attributes
}

/** Returns a nested attribute by the types that lead to it. It allocates less than `decodeAttributes`, for large dumps. */
export function attributeAt(attributes: Buffer, path: readonly number[]): Buffer | undefined {
  let [at, end] = [0, attributes.length]
  for (const type of path) {
    while (at < end && (attributes.readUInt16LE(at + 2) & attributeTypeMask) !== type)
      at += aligned(Math.max(attributeHeaderBytes, attributes.readUInt16LE(at)))
    if (at >= end) return undefined
    end = at + attributes.readUInt16LE(at)
    at += attributeHeaderBytes
  }
  return attributes.subarray(at, end)
}

/** Decodes a string attribute. Returns an empty string if it is absent. */
export const attributeText = (value: Buffer | undefined): string => value?.toString().split('\0')[0] ?? ''

/** Formats an IPv4 or IPv6 address attribute. Returns an empty string if it is absent. */
export function attributeIp(value: Buffer | undefined): string {
  if (value === undefined) return ''
  return value.length === 4
    ? value.join('.')
    : formatIp({ family: 6, value: BigInt(`0x${value.toString('hex')}`) })
}

/** @throws {RangeError} if the text is not an IPv4 or IPv6 address. */
export function ipBytes(text: string): Buffer {
  const address = parseIp(text)
  if (address === undefined) throw new RangeError(`${text} is not an IP address`)
  return Buffer.from(address.value.toString(16).padStart(address.family === 4 ? 8 : 32, '0'), 'hex')
}

/** Returns a `struct sockaddr_in6`, or a `struct sockaddr_in` that is padded to the same 28 bytes. */
export function socketAddress(address: string, port = 0): Buffer {
  const ip = ipBytes(address)
  const [family, flowBytes] = ip.length === 4 ? [AF_INET, 0] : [AF_INET6, 4]
  return Buffer.concat([Buffer.of(family, 0, port >> 8, port & 0xff), Buffer.alloc(flowBytes), ip], 28)
}
