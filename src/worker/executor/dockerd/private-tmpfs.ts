import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { chmod, mkdir, stat, statfs, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { SerialQueue } from '../../../env/serial-queue.js'

const run = promisify(execFile)

/** The `f_type` value that statfs(2) reports for a tmpfs. */
const tmpfsMagic = 0x01021994

/**
 * The directory for the secret and config files of tasks. It is on a tmpfs of its own, so the files are not written to
 * disk, and only skepd's user can enter it. The mount outlives skepd, because the engine needs the sources of a running
 * container's mounts, for example for `docker cp`.
 */
export class PrivateTmpfs {
  /** The directory. It is usable after `mount`. */
  readonly path: string
  readonly #mountPoint: string
  readonly #changes = new SerialQueue()

  constructor(mountPoint: string) {
    this.#mountPoint = mountPoint
    this.path = join(mountPoint, 'tasks')
  }

  /**
   * Mounts the tmpfs, unless an earlier run or an administrator has done so.
   * @throws {Error} if skepd may not mount. The message names the remedy.
   */
  mount(): Promise<void> {
    return this.#changes.run(async () => {
      if (!(await this.isMounted())) await this.#mountNew()
      await chmod(this.#mountPoint, 0o700)
      await mkdir(this.path, { recursive: true, mode: 0o700 })
    })
  }

  /** Discards all files. Containers that still run keep theirs. */
  unmount(): Promise<void> {
    return this.#changes.run(async () => {
      if (await this.isMounted()) await run('umount', ['--lazy', this.#mountPoint])
    })
  }

  async isMounted(): Promise<boolean> {
    const point = this.#mountPoint
    if (!existsSync(point)) return false
    const [own, parent, { type }] = await Promise.all([stat(point), stat(dirname(point)), statfs(point)])
    return own.dev !== parent.dev && type === tmpfsMagic
  }

  async #mountNew(): Promise<void> {
    await mkdir(this.#mountPoint, { recursive: true, mode: 0o700 })
    // Before mounting, create a file at the directory's path. An engine that cannot see the mount finds that file, and
    // fails. Without the file, Podman would give the container an empty directory instead of its secret.
    await writeFile(this.path, '')
    const options = `mode=700,uid=${process.getuid?.() ?? 0}`
    const args = ['-t', 'tmpfs', '-o', options, 'tmpfs', this.#mountPoint]
    await run('mount', args).catch((cause: unknown) => {
      throw new Error(
        `skepd keeps such files only in memory, and could not mount a tmpfs: run skepd as root, or run \`mount ${args.join(' ')}\` as root on this node`,
        { cause },
      )
    })
  }
}
