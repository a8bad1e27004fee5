import { open, rm, statfs, type FileHandle } from 'node:fs/promises'
import { namespacePath } from './kernel.js'
import type { Programs } from './programs.js'

/** Type of the file system that namespaces are files of. */
const nsfs = 0x6e736673

/**
 * The name of a network namespace below `/run/netns`. It is held open: when somebody deletes the name, the namespace and
 * the containers' interfaces in it live on, and get their name back.
 */
export class NamespaceFile {
  readonly #name: string
  readonly #programs: Programs
  #handle: FileHandle | undefined

  constructor(name: string, programs: Programs) {
    this.#name = name
    this.#programs = programs
  }

  async exists(): Promise<boolean> {
    try {
      return (await statfs(namespacePath(this.#name))).type === nsfs
    } catch (error) {
      if (isMissing(error)) return false
      throw error
    }
  }

  /** Makes the namespace, or gives it its name back. */
  async ensure(): Promise<'found' | 'created' | 'restored'> {
    const path = namespacePath(this.#name)
    const missing = !(await this.exists())
    if (missing) {
      // A plain file is what is left of a name whose mount is gone.
      await rm(path, { force: true })
      if (this.#handle === undefined) {
        await this.#programs.run('ip', ['netns', 'add', this.#name])
      } else {
        await (await open(path, 'wx')).close()
        // The link of a namespace without a name leads nowhere, so `mount` must not follow it by itself.
        const held = `/proc/${process.pid}/fd/${this.#handle.fd}`
        await this.#programs.run('mount', ['--no-canonicalize', '--bind', held, path])
      }
    }
    const isHeld = this.#handle !== undefined
    this.#handle ??= await open(path)
    if (!missing) return 'found'
    return isHeld ? 'restored' : 'created'
  }

  /** The namespace ends with the last process or socket in it. */
  async remove(): Promise<void> {
    await this.close()
    if (await this.exists()) await this.#programs.run('ip', ['netns', 'del', this.#name])
  }

  async close(): Promise<void> {
    await this.#handle?.close()
    this.#handle = undefined
  }
}

const isMissing = (error: unknown) => error instanceof Error && 'code' in error && error.code === 'ENOENT'
