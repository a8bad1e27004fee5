import asn1, { type Asn1 } from 'node-forge/lib/asn1.js'
import { formatTime, parseTime } from '../model/text/time.js'

/**
 * Small helpers that build and read ASN.1 values in DER, the binary format of certificates and signing requests. They
 * wrap node-forge's ASN.1 module.
 */

export type { Asn1 }

const { Class, Type: tag } = asn1

/** Thrown when bytes do not contain the expected ASN.1 structure. */
class DerError extends Error {
  override readonly name = 'DerError'
}

// Encoding.

export function sequence(...items: readonly Asn1[]): Asn1 {
  return asn1.create(Class.UNIVERSAL, tag.SEQUENCE, true, [...items])
}

export function set(...items: readonly Asn1[]): Asn1 {
  return asn1.create(Class.UNIVERSAL, tag.SET, true, [...items])
}

export function oid(dotted: string): Asn1 {
  return asn1.create(Class.UNIVERSAL, tag.OID, false, asn1.oidToDer(dotted).getBytes())
}

export function nullValue(): Asn1 {
  return asn1.create(Class.UNIVERSAL, tag.NULL, false, '')
}

export function boolean(value: boolean): Asn1 {
  return asn1.create(Class.UNIVERSAL, tag.BOOLEAN, false, value ? '\xff' : '\x00')
}

/** Encodes big-endian bytes as a positive INTEGER. */
export function unsignedInteger(bytes: Uint8Array): Asn1 {
  const firstSet = bytes.findIndex((byte) => byte !== 0)
  const digits = firstSet === -1 ? Buffer.of(0) : bytes.subarray(firstSet)
  const padded = (digits[0] ?? 0) & 0x80 ? Buffer.concat([Buffer.of(0), digits]) : digits
  return asn1.create(Class.UNIVERSAL, tag.INTEGER, false, binary(padded))
}

export function octetString(bytes: Uint8Array): Asn1 {
  return asn1.create(Class.UNIVERSAL, tag.OCTETSTRING, false, binary(bytes))
}

/** A BIT STRING without unused bits. */
export function bitString(bytes: Uint8Array): Asn1 {
  return asn1.create(Class.UNIVERSAL, tag.BITSTRING, false, `\x00${binary(bytes)}`)
}

/** Encodes flags, numbered from 0, as a BIT STRING (X.509's KeyUsage). DER requires omitting trailing zero bits. */
export function flagBits(...flags: readonly number[]): Asn1 {
  const highest = Math.max(...flags)
  const bytes = Buffer.alloc(Math.floor(highest / 8) + 1)
  for (const flag of flags) {
    const at = Math.floor(flag / 8)
    bytes[at] = (bytes[at] ?? 0) | (0x80 >> (flag % 8))
  }
  const unusedBits = bytes.length * 8 - 1 - highest
  return asn1.create(Class.UNIVERSAL, tag.BITSTRING, false, String.fromCharCode(unusedBits) + binary(bytes))
}

/** Encodes a name as Go does: as a PrintableString if its characters allow that, otherwise as a UTF8String. */
export function text(value: string): Asn1 {
  return /^[A-Za-z0-9 '()+,\-./:=?]*$/.test(value)
    ? asn1.create(Class.UNIVERSAL, tag.PRINTABLESTRING, false, value)
    : asn1.create(Class.UNIVERSAL, tag.UTF8, false, binary(Buffer.from(value, 'utf8')))
}

/** Wraps the items in the context-specific tag `[number] EXPLICIT`. */
export function explicit(number: number, ...items: readonly Asn1[]): Asn1 {
  return asn1.create(Class.CONTEXT_SPECIFIC, number, true, [...items])
}

/** Encodes the bytes with the context-specific tag `[number] IMPLICIT`. */
export function implicit(number: number, bytes: Uint8Array): Asn1 {
  return asn1.create(Class.CONTEXT_SPECIFIC, number, false, binary(bytes))
}

/** Encodes whole seconds as UTCTime for the years 1950 to 2049, otherwise as GeneralizedTime (RFC 5280). */
export function time(unixMs: number): Asn1 {
  const digits = formatTime(Math.floor(unixMs / 1000) * 1000).replace(/[-:T]/g, '')
  const year = Number(digits.slice(0, 4))
  return year >= 1950 && year < 2050
    ? asn1.create(Class.UNIVERSAL, tag.UTCTIME, false, digits.slice(2))
    : asn1.create(Class.UNIVERSAL, tag.GENERALIZEDTIME, false, digits)
}

export function toDer(value: Asn1): Buffer {
  return Buffer.from(asn1.toDer(value).getBytes(), 'latin1')
}

// Decoding.

/** @throws {DerError} when `der` is not exactly one well-formed value. */
export function fromDer(der: Uint8Array): Asn1 {
  try {
    return asn1.fromDer(binary(der), { strict: true, parseAllBytes: true, decodeBitStrings: false })
  } catch (error) {
    throw new DerError('malformed DER', { cause: error })
  }
}

/** Returns the items of a constructed value. @throws {DerError} if the value is primitive. */
export function children(value: Asn1 | undefined): Asn1[] {
  if (value === undefined || !Array.isArray(value.value)) throw new DerError('expected a constructed value')
  return value.value
}

/** Returns the bytes of a primitive value. @throws {DerError} if the value is constructed. */
export function decodeBytes(value: Asn1 | undefined): Buffer {
  if (value === undefined || typeof value.value !== 'string') throw new DerError('expected a plain value')
  return Buffer.from(value.value, 'latin1')
}

/** The bytes of a BIT STRING whose length is a multiple of eight. */
export function decodeBits(value: Asn1 | undefined): Buffer {
  const bytes = decodeBytes(value)
  if (bytes[0] !== 0) throw new DerError('expected a bit string of whole bytes')
  return bytes.subarray(1)
}

export function decodeOid(value: Asn1 | undefined): string {
  if (value === undefined || !isUniversal(value, tag.OID)) throw new DerError('expected an object identifier')
  return asn1.derToOid(decodeBytes(value).toString('latin1'))
}

export function decodeText(value: Asn1 | undefined): string {
  return decodeBytes(value).toString('utf8')
}

/** Decodes a UTCTime or GeneralizedTime to Unix ms. @throws {DerError} for other types or time zones. */
export function decodeTime(value: Asn1 | undefined): number {
  const digits = decodeBytes(value).toString('latin1')
  const utc = value !== undefined && isUniversal(value, tag.UTCTIME)
  const century = !utc ? '' : digits >= '50' ? '19' : '20'
  const [, year, ...rest] = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(century + digits) ?? []
  if (year === undefined) throw new DerError('expected a time in UTC')
  const written = `${year}-${rest.slice(0, 2).join('-')}T${rest.slice(2).join(':')}Z`
  const unixMs = parseTime(written)
  // Format the result again to detect impossible dates, because JavaScript reads 30 February as a day in March.
  if (unixMs === undefined || formatTime(unixMs) !== written) throw new DerError('no such date')
  return unixMs
}

export function isContext(value: Asn1 | undefined, number: number): boolean {
  return value !== undefined && value.tagClass === Class.CONTEXT_SPECIFIC && value.type === number
}

export function isBoolean(value: Asn1 | undefined): boolean {
  return value !== undefined && isUniversal(value, tag.BOOLEAN)
}

function isUniversal(value: Asn1, type: number): boolean {
  return value.tagClass === Class.UNIVERSAL && value.type === type
}

function binary(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1')
}
