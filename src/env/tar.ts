// A thin wrapper around tar-stream. It turns streams into iterables, and bounds the cost of a hostile archive.
import { extract, pack, type Extract, type Pack } from 'tar-stream'
import { asError } from './as-error.js'

/** A file to write. Large content comes in pieces, whose total size must be known first. */
export interface TarFile {
  readonly name: string
  readonly content: Buffer | { readonly sizeBytes: number; readonly pieces: AsyncIterable<Buffer> }
}

/** A file that is being read. Content that is still unread when the next file is requested is skipped. */
export interface TarEntry {
  readonly name: string
  readonly sizeBytes: number
  /** False for a directory, a link or a device. */
  readonly isFile: boolean
  /** Empty unless the entry is a link. */
  readonly linkTarget: string
  readonly content: AsyncIterable<Buffer>
}

/**
 * Limits for reading an archive. tar-stream copies all global PAX records for each PAX header, so a few megabytes could
 * keep it busy for minutes.
 */
const limits = { bytesBetweenFiles: 32 * 1024, bytesAtOnce: 64 * 1024, paxRecords: 100 }

/**
 * Yields an archive of files that only their owner may read. It takes the next item of `files` only after it has read
 * the previous one completely.
 * @throws during iteration, if a file's pieces throw, or do not add up to its size.
 */
export async function* writeTar(files: Iterable<TarFile>, mtimeMs = 0): AsyncGenerator<Buffer> {
  const archive = pack()
  // oxlint-disable-next-line no-restricted-globals -- converts a given time, reads no clock
  const mtime = new Date(mtimeMs)
  async function fill(): Promise<void> {
    for (const { name, content } of files) {
      const { sizeBytes: size, pieces } = Buffer.isBuffer(content)
        ? { sizeBytes: content.length, pieces: [content] }
        : content
      // The archive reports the errors of its entries.
      const entry = archive.entry({ name, size, mode: 0o600, mtime }).on('error', () => undefined)
      for await (const piece of pieces) if (!(await write(entry, piece))) return
      entry.end(undefined)
    }
    archive.finalize()
  }
  fill().catch((error: unknown) => archive.destroy(asError(error)))
  yield* archive as AsyncIterable<Buffer>
}

/**
 * Yields the files of an archive in order. An archive that is cut between two files looks complete.
 * @throws during iteration, if the input throws, is no tar archive, or ends within a file.
 */
export async function* readTar(archive: AsyncIterable<Uint8Array>): AsyncGenerator<TarEntry> {
  const entries = extract()
  let failure: Error | undefined
  entries.on('error', (error) => (failure = error))
  feed(entries, archive).catch((error: unknown) => entries.destroy(asError(error)))
  for await (const entry of entries) {
    const { name, size, type, linkname, pax } = entry.header
    if (Object.keys(pax ?? {}).length > limits.paxRecords) throw new Error('a tar header is too long')
    // tar-stream would never end the content of such entries.
    if (!Number.isSafeInteger(size)) throw new Error('a file in the archive has an invalid size')
    if (type === 'directory' && size > 0) throw new Error('a directory in the archive has a size')
    const pieces = (entry as AsyncIterable<Buffer>)[Symbol.asyncIterator]()
    // Prefer `failure`, because an entry that fails before its first read loses the original error.
    const next = () => pieces.next().catch((error: unknown) => Promise.reject(failure ?? asError(error)))
    // This iterator has no `return`, which would destroy the whole archive when a reader leaves one file early.
    const content = { [Symbol.asyncIterator]: () => ({ next }) }
    yield { name, sizeBytes: size, isFile: type === 'file', linkTarget: linkname ?? '', content }
    for await (const _ of content);
  }
}

/**
 * Passes the archive to the parser. Leaves it open if the reader stops early, because an HTTP request must still get
 * its response.
 */
async function feed(entries: Extract, archive: AsyncIterable<Uint8Array>): Promise<void> {
  let [position, endOfFile] = [0, 0]
  entries.on('entry', ({ size }, { offset }) => (endOfFile = offset + size))
  const input = archive[Symbol.asyncIterator]()
  for (let next = await input.next(); next.done !== true; next = await input.next()) {
    for (let at = 0; at < next.value.length; at += limits.bytesAtOnce) {
      if (position > endOfFile + limits.bytesBetweenFiles) throw new Error('a tar header is too long')
      const piece = next.value.subarray(at, at + limits.bytesAtOnce)
      position += piece.length
      if (!(await write(entries, piece))) return
    }
  }
  entries.end(undefined)
}

/** Writes a piece, and waits until the stream accepts the next. @returns false if the stream takes no more. */
async function write(stream: ReturnType<Pack['entry']>, piece: Uint8Array): Promise<boolean> {
  if (!stream.destroying && !stream.write(piece))
    await new Promise<void>((resolve) => {
      const resume = () => {
        stream.off('drain', resume).off('close', resume)
        resolve()
      }
      stream.on('drain', resume).on('close', resume)
    })
  return !stream.destroying
}
