import { Type, type Static } from 'typebox'
import type { Env } from '../../../env/env.js'
import { tryOr } from '../../../env/expected-errors.js'
import { replaceFile, type Files } from '../../../env/io.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { Shape } from '../../../model/validation/shape.js'

const RecordSchema = Type.Object({
  id: Type.String(),
  /** The names under which Skep pulled the image, in the form of `imageKey`. */
  names: Type.Array(Type.String()),
})
const fileShape = new Shape(Type.Array(RecordSchema))
export type PullRecord = Static<typeof RecordSchema>

/**
 * Remembers in a file which images Skep has pulled, because the disk cleaner may remove only those. The list is ordered
 * from least to most recently used, so it needs no timestamps. Losing the file is safe, because Skep then treats the
 * images as the user's, and keeps them.
 */
export class PullRecords {
  readonly #env: Env
  readonly #files: Files
  readonly #path: string
  readonly #records: Map<string, PullRecord>
  readonly #writes = new SerialQueue()

  constructor(env: Env, files: Files, path: string) {
    this.#env = env
    this.#files = files
    this.#path = path
    this.#records = new Map(this.#read().map((record) => [record.id, record]))
  }

  get all(): readonly PullRecord[] {
    return [...this.#records.values()]
  }

  get(id: string): PullRecord | undefined {
    return this.#records.get(id)
  }

  /** Stores the record as the most recently used one. */
  use(record: PullRecord): void {
    if (this.all.at(-1) === record) return
    this.#records.delete(record.id)
    this.#records.set(record.id, record)
    this.#save()
  }

  forget(ids: readonly string[]): void {
    for (const id of ids) this.#records.delete(id)
    if (ids.length > 0) this.#save()
  }

  /** Resolves when the last change is on disk, or could not be written. */
  idle(): Promise<void> {
    return this.#writes.idle()
  }

  #read(): readonly PullRecord[] {
    const records = tryOr(undefined, () => fileShape.parse(this.#files.read(this.#path) ?? '[]'))
    if (records !== undefined) return records
    this.#env.log.warn(
      { path: this.#path },
      'this file is damaged; the images that it lists will not be removed',
    )
    return []
  }

  #save(): void {
    this.#writes
      .run(() => replaceFile(this.#files, this.#path, JSON.stringify(this.all), 0o600))
      .catch((error: unknown) => {
        // The next change writes all records again.
        this.#env.log.warn({ err: error }, 'could not save the list of pulled images')
      })
  }
}
