import { readFile, rename, rm, writeFile } from 'node:fs/promises'
import { systemFiles } from '../../env/system-files.js'
import { Coalescer } from './coalescer.js'

/**
 * A file whose data survives a restart of skepd, but not a reboot. Its first line is the boot ID, and a file from an
 * earlier boot is ignored. That is also why it needs no fsync: a power failure always means a reboot.
 */
export class BootFile<T> {
  readonly #path: string
  readonly #changes = new Coalescer(() => this.#save())
  #state: T | undefined

  constructor(path: string) {
    this.#path = path
  }

  /** Returns undefined if the file is missing or from an earlier boot. */
  async read(): Promise<T | undefined> {
    const content = systemFiles.read(this.#path)
    const boot = await bootId()
    return content?.startsWith(boot) === true ? (JSON.parse(content.slice(boot.length)) as T) : undefined
  }

  /** Saves the state. Resolves when the file contains this state or a later one. */
  write(state: T): Promise<void> {
    this.#state = state
    return this.#changes.run()
  }

  remove(): Promise<void> {
    this.#state = undefined
    return this.#changes.run()
  }

  async #save(): Promise<void> {
    if (this.#state === undefined) return rm(this.#path, { force: true })
    const text = JSON.stringify(this.#state)
    const temporary = `${this.#path}.new`
    await writeFile(temporary, `${await bootId()}\n${text}`, { mode: 0o600 })
    await rename(temporary, this.#path)
  }
}

let boot: string | undefined
const bootId = async () => (boot ??= (await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim())
