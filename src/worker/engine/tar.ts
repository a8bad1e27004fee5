import { Readable } from 'node:stream'
import { extract, pack } from 'tar-stream'
import { asError } from '../../env/as-error.js'

export interface TarFile {
  readonly name: string
  readonly size: number
  readonly content: AsyncIterable<Buffer> | Iterable<Buffer>
}

export function tarFile(name: string, content: string): TarFile {
  const bytes = Buffer.from(content)
  return { name, size: bytes.length, content: [bytes] }
}

/**
 * Yields the regular files of a tar archive. Read each file to its end before you request the next one.
 * @throws {Error} if the archive is malformed or truncated, or `input` fails.
 */
export async function* readTar(input: AsyncIterable<Buffer>): AsyncGenerator<TarFile> {
  const entries = extract()
  void feed(input, entries)
  for await (const entry of entries) {
    const { name, size, type } = entry.header
    if (type === 'file') yield { name, size, content: entry as AsyncIterable<Buffer> }
    else entry.resume()
  }
}

/** Packs files into a tar stream, with backpressure. An error from `files` fails the stream. */
export function writeTar(files: AsyncIterable<TarFile> | Iterable<TarFile>): Readable {
  const archive = pack()
  async function fill(): Promise<void> {
    for await (const { name, size, content } of files) {
      await new Promise<void>((resolve, reject) => {
        const entry = archive.entry({ name, size }, (error) => (error ? reject(error) : resolve()))
        void feed(content, entry.on('error', reject))
      })
    }
    archive.finalize()
  }
  fill().catch((error: unknown) => archive.destroy(asError(error)))
  return Readable.from(archive, { objectMode: false })
}

/** A writable stream of `tar-stream`, which does not use the stream classes of Node.js. */
type Sink = ReturnType<typeof extract> | ReturnType<ReturnType<typeof pack>['entry']>

/** Writes `chunks` to `sink`, with backpressure. Never rejects: an error from `chunks` destroys the sink. */
async function feed(
  chunks: TarFile['content'],
  sink: Pick<Sink, 'write' | 'end' | 'destroy' | 'destroyed'> & {
    on(event: 'drain' | 'close', listener: () => void): unknown
  },
): Promise<void> {
  let resume: () => void = () => undefined
  sink.on('drain', () => resume())
  sink.on('close', () => resume())
  try {
    for await (const chunk of chunks) {
      if (sink.destroyed) return
      if (!sink.write(chunk)) await new Promise<void>((resolve) => (resume = resolve))
    }
    sink.end(undefined)
  } catch (error) {
    sink.destroy(asError(error))
  }
}
