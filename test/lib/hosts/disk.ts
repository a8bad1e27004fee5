import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/**
 * The extent of a loss. With `content`, the journal survives, so files that were not flushed keep their names and
 * lose their bytes. With `everything`, all changes of directories since the last flush are lost too.
 */
export type Loss = 'content' | 'everything'

/** Returns a shell command that stops the ext4 file system at `directory`, as a power loss would. */
export function stopDiskCommand(directory: string, loss: Loss = 'content'): string {
  const [shutdown, flags] = ['0x8004587D', { content: 1, everything: 2 }[loss]]
  const script = `open F, "<", shift or die; ioctl F, ${shutdown}, $flags = pack "L", ${flags} or die $!`
  return `perl -e '${script}' ${directory}`
}

/**
 * Returns a shell command that gives the image of a stopped disk a new inode. Otherwise `mount` would find the stopped
 * file system again, as long as any process or namespace holds it.
 */
export const detachImageCommand = (image: string): string =>
  `cp ${image} ${image}.new && rm ${image} && mv ${image}.new ${image}`

/** A file system of its own on an empty directory, which can lose its power. Needs root. */
export class Disk {
  readonly directory: string
  readonly #image: string
  readonly #mount: string

  /** @param mountOptions more options of ext4. */
  constructor(directory: string, mountOptions: readonly string[] = []) {
    this.directory = directory
    this.#image = `${directory}.disk`
    // The machine keeps its power, so a flush need not reach its own disk.
    this.#mount = `mount -o ${['loop', 'nobarrier', 'noinit_itable', ...mountOptions].join()} ${this.#image} ${directory}`
  }

  /** The image is sparse, so its size costs nothing. */
  create(): Promise<void> {
    const format = `mkfs.ext4 -q -m0 -J size=16 -O sparse_super2,^resize_inode -E lazy_journal_init ${this.#image} 16G`
    return shell(`${format} && ${this.#mount}`)
  }

  flush(): Promise<void> {
    return shell(`sync -f ${this.directory}`)
  }

  /** From now on, no write reaches the disk. */
  stop(loss?: Loss): Promise<void> {
    return shell(stopDiskCommand(this.directory, loss))
  }

  /** Mounts what has reached the disk before `stop`. */
  restart(): Promise<void> {
    return shell(`umount --lazy ${this.directory} && ${detachImageCommand(this.#image)} && ${this.#mount}`)
  }

  /** Leaves the empty directory. Safe to call twice. */
  remove(): Promise<void> {
    return shell(`[ ! -e ${this.#image} ] || { rm ${this.#image} && umount --lazy ${this.directory}; }`)
  }
}

async function shell(line: string): Promise<void> {
  await promisify(execFile)('sh', ['-c', line])
}
