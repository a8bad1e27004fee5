import { fstatSync } from 'node:fs'
import { open, rm, type FileHandle } from 'node:fs/promises'
import { namespaceAt } from '../namespace-at.js'
import { namespacePath } from './kernel.js'
import type { CommandRunner } from './command-runner.js'

/**
 * A network namespace's file in `/run/netns`. skepd holds it open, so if someone deletes or replaces the file, the
 * namespace and the containers' interfaces in it survive and the file can be restored.
 */
export class NamespaceFile {
  readonly #name: string
  readonly #runner: CommandRunner
  #handle: FileHandle | undefined

  constructor(name: string, runner: CommandRunner) {
    this.#name = name
    this.#runner = runner
  }

  /** Whether the file exists, and still refers to the namespace that skepd holds open. */
  exists(): boolean {
    const inode = namespaceAt(namespacePath(this.#name))
    return inode !== undefined && (this.#handle === undefined || inode === fstatSync(this.#handle.fd).ino)
  }

  /** Creates the namespace, or restores its file if that was deleted or replaced. */
  async ensure(): Promise<'found' | 'created' | 'restored'> {
    const path = namespacePath(this.#name)
    const missing = !this.exists()
    if (missing) {
      // Another process may have given the name to a new namespace.
      if (namespaceAt(path) !== undefined) await this.#runner.run('ip', ['netns', 'del', this.#name])
      // If someone unmounted the namespace without deleting its file, the empty mount point is still there. Remove it.
      await rm(path, { force: true })
      if (this.#handle === undefined) {
        await this.#runner.run('ip', ['netns', 'add', this.#name])
      } else {
        await (await open(path, 'wx')).close()
        // Bind-mount the namespace from our open descriptor. `--no-canonicalize` stops `mount` from resolving the /proc
        // symlink, which points to no real path once the namespace has lost its name.
        const openFile = `/proc/${process.pid}/fd/${this.#handle.fd}`
        await this.#runner.run('mount', ['--no-canonicalize', '--bind', openFile, path])
      }
    }
    const wasOpen = this.#handle !== undefined
    this.#handle ??= await open(path)
    if (!missing) return 'found'
    return wasOpen ? 'restored' : 'created'
  }

  /** Deletes the namespace's file. The kernel frees the namespace once no process or socket uses it. */
  async remove(): Promise<void> {
    await this.close()
    if (this.exists()) await this.#runner.run('ip', ['netns', 'del', this.#name])
  }

  async close(): Promise<void> {
    await this.#handle?.close()
    this.#handle = undefined
  }
}
