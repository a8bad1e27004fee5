import { readFileSync } from 'node:fs'
import { rename, rm, writeFile } from 'node:fs/promises'
import Type, { type TSchema, type TUnsafe } from 'typebox'
import type { Env } from '../../env/env.js'
import { systemFiles } from '../../env/system-files.js'
import { Shape } from '../../model/validation/shape.js'
import { Coalescer } from './coalescer.js'
import { readSavedState } from './saved-state.js'

/**
 * A file whose data survives a restart of skepd, but not a reboot. Its first line is the boot ID, and a file from an
 * earlier boot is ignored. That is also why it needs no fsync: a power failure always means a reboot.
 */
export class BootFile<T> {
  readonly #env: Pick<Env, 'log'>
  readonly #path: string
  readonly #shape: Shape<TUnsafe<T>>
  readonly #changes = new Coalescer(() => this.#save())
  #state: T | undefined

  /** @param schema describes the fields of `T` that are validated when the file is read. It may omit the others. */
  constructor(env: Pick<Env, 'log'>, path: string, schema: TSchema) {
    this.#env = env
    this.#path = path
    this.#shape = new Shape(Type.Unsafe<T>(schema))
  }

  /** Returns undefined if the file is missing, damaged, unreadable or from an earlier boot. */
  async read(): Promise<T | undefined> {
    return readSavedState(this.#env, this.#path, this.#shape, readBootText)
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
    await writeBootText(this.#path, JSON.stringify(this.#state))
  }
}

/** Returns the text after a file's first line. Undefined if the file is missing or from an earlier boot. */
export function readBootText(path: string): string | undefined {
  const content = systemFiles.read(path)
  if (content === undefined) return undefined
  const firstLine = `${readBootId()}\n`
  return content.startsWith(firstLine) ? content.slice(firstLine.length) : undefined
}

/** Replaces a file with the boot ID and `text`, in one step. */
export async function writeBootText(path: string, text: string): Promise<void> {
  const temporary = `${path}.new`
  await writeFile(temporary, `${readBootId()}\n${text}`, { mode: 0o600 })
  await rename(temporary, path)
}

let bootId: string | undefined
const readBootId = () => (bootId ??= readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim())
