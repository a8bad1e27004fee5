import { join } from 'node:path'
import { SealError, type Sealer } from '../../env/db/index.js'
import { replaceFile, type Files } from '../../env/io.js'
import { SerialQueue } from '../../env/serial-queue.js'
import type { ManagerDisk } from '../../manager/part.js'
import type { SealedStore } from './data-key-rotation.js'

const suffix = '.sealed'

/** The files that features keep on a manager. Each is encrypted with the data key, and stored in Base64. */
export class SealedFiles implements ManagerDisk, SealedStore {
  readonly #files: Files
  readonly #directory: string
  readonly #sealer: Sealer
  /** Keeps a write with the old key from ending after `reseal`. */
  readonly #writes = new SerialQueue()

  constructor(files: Files, directory: string, sealer: Sealer) {
    this.#files = files
    this.#directory = directory
    this.#sealer = sealer
  }

  read(name: string): string | undefined {
    const stored = this.#files.read(this.#getPath(name))
    if (stored === undefined) return undefined
    return Buffer.from(this.#sealer.open(Buffer.from(stored, 'base64'), `file/${name}`)).toString()
  }

  write(name: string, content: string): Promise<void> {
    return this.#writes.run(() => this.#write(name, content))
  }

  reseal(): Promise<void> {
    return this.#writes.run(async () => {
      for (const file of this.#files.list(this.#directory)) {
        if (file.endsWith(suffix)) await this.#reseal(file.slice(0, -suffix.length))
      }
    })
  }

  async #reseal(name: string): Promise<void> {
    try {
      const content = this.read(name)
      if (content !== undefined) await this.#write(name, content)
    } catch (error) {
      if (!(error instanceof SealError)) throw error
      // A damaged file must not block the rotation.
      await this.#files.remove(this.#getPath(name))
    }
  }

  #write(name: string, content: string): Promise<void> {
    const sealed = this.#sealer.seal(Buffer.from(content), `file/${name}`)
    return replaceFile(this.#files, this.#getPath(name), Buffer.from(sealed).toString('base64'), 0o600)
  }

  #getPath(name: string): string {
    return join(this.#directory, name + suffix)
  }
}
