import { finished, Readable } from 'node:stream'
import { asError } from '../../../env/as-error.js'
import type { Env } from '../../../env/env.js'

/** How many unread bytes a reader may have buffered before the image export pauses. */
const bufferBytes = 512 * 1024
const checkEveryMs = 1000
/** A reader is disconnected after the periodic check has caught it holding up the other readers this many times. */
const maxDelays = 10

type Save = (digest: string, signal: AbortSignal) => Promise<Readable>

/**
 * Thrown to a reader of a shared image export that is so slow that it holds up the other readers. It can retry with a
 * separate export.
 */
export class FellBehind extends Error {
  override readonly name = 'FellBehind'
}

/**
 * Lets concurrent transfers of one image share a single export. Docker's classic image store writes the whole image to
 * disk before it sends the first byte, so all transfers that start during that time can read the same stream.
 */
export class SharedExports {
  readonly #env: Pick<Env, 'after'>
  readonly #save: Save
  /** Exports that have not sent data yet and can still be joined, by image digest. */
  readonly #starting = new Map<string, SharedExport>()

  constructor(env: Pick<Env, 'after'>, save: Save) {
    this.#env = env
    this.#save = save
  }

  /** Returns a stream of the image's archive. The stream fails with the engine's error, or with `FellBehind`. */
  open(digest: string, signal: AbortSignal): Readable {
    const joined = this.#starting.get(digest)
    if (joined?.isJoinable === true) return joined.addReader(signal)
    const shared = new SharedExport(this.#env)
    this.#starting.set(digest, shared)
    void this.#save(digest, shared.signal)
      .finally(() => this.#starting.get(digest) === shared && this.#starting.delete(digest))
      .then(
        (archive) => shared.start(archive),
        (error: unknown) => shared.fail(asError(error)),
      )
    return shared.addReader(signal)
  }
}

class SharedExport {
  /** Whether new readers may join. False once any reader has closed, because that may mean the export is stuck. */
  isJoinable = true
  readonly #env: Pick<Env, 'after'>
  readonly #unread = new AbortController()
  /** The readers, each with a count of how often the periodic check found it blocking the others. */
  readonly #readers = new Map<Readable, number>()
  #archive: Readable | undefined
  #cancelCheck: () => void = () => undefined

  constructor(env: Pick<Env, 'after'>) {
    this.#env = env
  }

  /** Aborts when the last reader has closed. */
  get signal(): AbortSignal {
    return this.#unread.signal
  }

  addReader(signal: AbortSignal): Readable {
    // Deferred, because Node.js calls `read` before the reader's buffer shrinks.
    const read = () => queueMicrotask(() => this.#setPace())
    const reader = new Readable({ signal, highWaterMark: bufferBytes, read })
    this.#readers.set(reader, 0)
    finished(reader, () => {
      this.isJoinable = false
      this.#readers.delete(reader)
      if (this.#readers.size > 0) return this.#setPace()
      this.#cancelCheck()
      this.#unread.abort()
    })
    return reader
  }

  start(archive: Readable): void {
    this.#archive = archive
    finished(archive, (error) => {
      this.#cancelCheck()
      if (error) this.fail(error)
      else for (const reader of this.#readers.keys()) reader.push(null)
    })
    archive.on('data', (chunk: Buffer) => {
      for (const reader of this.#readers.keys()) reader.push(chunk)
      this.#setPace()
    })
    if (this.#readers.size > 1) this.#dropSlowReaders()
  }

  fail(error: Error): void {
    for (const reader of this.#readers.keys()) reader.destroy(error)
  }

  #setPace(): void {
    if ([...this.#readers.keys()].some(isFull)) this.#archive?.pause()
    else this.#archive?.resume()
  }

  #dropSlowReaders(): void {
    const isOneWaiting = [...this.#readers.keys()].some(({ readableLength }) => readableLength === 0)
    for (const [reader, delays] of this.#readers) {
      if (!isOneWaiting || !isFull(reader)) continue
      if (delays < maxDelays) this.#readers.set(reader, delays + 1)
      else reader.destroy(new FellBehind('the node reads the image more slowly than others'))
    }
    this.#cancelCheck = this.#env.after(checkEveryMs, () => this.#dropSlowReaders())
  }
}

const isFull = (reader: Readable) => reader.readableLength >= bufferBytes
