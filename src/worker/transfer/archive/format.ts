import { readSync, writeSync } from 'node:fs'
import { Type, type Static } from 'typebox'
import { SwarmError } from '../../../model/errors.js'
import { Shape } from '../../../model/shape.js'

/**
 * An archive is a sequence of records. A record is its length in four bytes, and then JSON. Entries come depth first,
 * starting with the root. An archive contains no paths, so it cannot name anything outside its root.
 */

/** Upper limit of a record, and of the bytes after a `data` record. */
export const blockBytes = 1024 * 1024

const Count = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER })
const position = {
  /** 0 for the root. The parent is the latest directory with the next lower depth. */
  depth: Count,
  /** Latin-1 without `/` and NUL, and neither `.` nor `..`. A wider character would be cut to a byte, perhaps to `/`. */
  name: Type.String({ pattern: String.raw`^(?!\.\.?$)[\x01-\x2e\x30-\xff]+$` }),
}

const EntrySchema = Type.Object({
  type: Type.Literal('entry'),
  ...position,
  /** Includes the type of the file, as in `stat`. */
  mode: Type.Integer({ minimum: 0, maximum: 0xffff }),
  uid: Count,
  gid: Count,
  mtimeNs: Type.String({ pattern: String.raw`^-?\d{1,28}$` }),
  attributes: Type.Array(Type.Tuple([Type.String(), Type.String()])),
  /** 0 unless this is a regular file. */
  size: Count,
  device: Count,
  /** The content of a symbolic link. */
  target: Type.String(),
  /** Present if hard links can follow. */
  linkId: Type.Optional(Count),
})
export type ArchiveEntry = Static<typeof EntrySchema>

const recordShape = new Shape(
  Type.Union([
    EntrySchema,
    Type.Object({ type: Type.Literal('link'), ...position, linkId: Count }),
    // `length` bytes of the latest entry follow.
    Type.Object({
      type: Type.Literal('data'),
      offset: Count,
      length: Type.Integer({ minimum: 1, maximum: blockBytes }),
    }),
    Type.Object({ type: Type.Literal('end'), checksum: Type.String() }),
    Type.Object({ type: Type.Literal('error'), message: Type.String() }),
  ]),
)
export type ArchiveRecord = Static<typeof recordShape.schema>

export function writeRecord(fd: number, record: ArchiveRecord, data?: Buffer): void {
  const bytes = Buffer.from(`\0\0\0\0${JSON.stringify(record)}`)
  bytes.writeUInt32BE(bytes.length - 4)
  writeFully(fd, bytes)
  if (data !== undefined) writeFully(fd, data)
}

/** @param offset in the file. Default: its current position. */
export function writeFully(fd: number, bytes: Buffer, offset?: number): void {
  for (let done = 0; done < bytes.length;) {
    done += writeSync(fd, bytes, done, bytes.length - done, offset === undefined ? null : offset + done)
  }
}

/** Its methods throw a `SwarmError` with the code Unavailable if the input ends early. */
export class ArchiveReader {
  readonly #fd: number
  readonly #buffer = Buffer.alloc(blockBytes)

  constructor(fd: number) {
    this.#fd = fd
  }

  record(): ArchiveRecord {
    const length = this.bytes(4).readUInt32BE()
    if (length > blockBytes) throw malformed('a record is too long')
    const record: unknown = JSON.parse(this.bytes(length).toString())
    if (!recordShape.validate(record)) throw malformed('a record is invalid')
    return record
  }

  /** The result is valid until the next read. */
  bytes(length: number): Buffer {
    for (let done = 0; done < length;) {
      const count = readSync(this.#fd, this.#buffer, done, length - done, null)
      if (count === 0) throw new SwarmError('Unavailable', 'the source stopped sending')
      done += count
    }
    return this.#buffer.subarray(0, length)
  }
}

export function malformed(reason: string): Error {
  return new Error(`the source sent a malformed archive: ${reason}`)
}
