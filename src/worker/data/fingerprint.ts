// Hashes the files of a mount, to find out later whether a container has changed them. See DESIGN.md.
import { createHash } from 'node:crypto'
import { constants, type BigIntStats } from 'node:fs'
import { lstat, open, opendir, readlink, stat } from 'node:fs/promises'
import { O_PATH } from '../../env/libc.js'
import { mapLimit } from '../../env/map-limit.js'
import { wrongState } from '../../model/errors.js'
import { withExactFile } from '../engine/host-paths.js'

/** A task's start waits for the fingerprint, so Skep gives up on larger trees. */
export const treeLimits = { entries: 25_000, depth: 64 } as const
/** The first few small files are compared by content, and all others by size, time and inode. */
export const contentLimits = { files: 64, bytesPerFile: 256 * 1024 } as const

const parallelCalls = 16

/** Files that are not data: PID files, and the index that SQLite rebuilds from its write-ahead log. */
const runtimeFile = /(\.pid|-shm)$/
/** A database creates these files merely by opening its data, so they count only if they are not empty. */
const placeholderFile = /(-wal|-journal|\.lock)$/

/**
 * Returns a hash of the files and links at or below `path`. It ignores owners, modes, empty directories, sockets, FIFOs
 * and devices. It follows no link, even if a container swaps one in meanwhile.
 * @param path a directory or a file, without links.
 * @throws if the tree exceeds `treeLimits`, if it cannot be read, or if the signal aborts.
 */
export async function fingerprintFiles(path: string, signal: AbortSignal): Promise<string> {
  const tree = new TreeHash(signal)
  await withExactFile(path, (file) => tree.addRoot(file))
  return tree.digest()
}

class TreeHash {
  readonly #hash = createHash('sha256')
  readonly #signal: AbortSignal
  #entries = 0
  #filesRead = 0

  constructor(signal: AbortSignal) {
    this.#signal = signal
  }

  digest(): string {
    return this.#hash.digest('hex')
  }

  /** @param root the path of an open file descriptor, such as `/proc/12/fd/3`. */
  async addRoot(root: string): Promise<void> {
    const stats = await stat(root, { bigint: true })
    if (stats.isDirectory()) await this.#addDirectory(root, [])
    else if (stats.isFile()) await this.#addFile([], stats, () => readStart(root))
  }

  /**
   * @param directory the `/proc` path of an open file descriptor. Unlike a plain path, it is immune to renames.
   * @param parents the names that lead to it from the root.
   */
  async #addDirectory(directory: string, parents: readonly string[]): Promise<void> {
    if (parents.length > treeLimits.depth) throw wrongState('the directories are nested too deeply')
    const names = await this.#list(directory)
    const entries = await Promise.all(
      mapLimit(names, parallelCalls, async (name) => {
        this.#signal.throwIfAborted()
        const path = Buffer.from(`${directory}/${name}`, 'latin1')
        return { name, path, stats: await lstat(path, { bigint: true }) }
      }),
    )
    for (const { name, path, stats } of entries) {
      this.#signal.throwIfAborted()
      const location = [...parents, name]
      if (stats.isDirectory())
        await withDescriptor(path, 'isDirectory', (child) => this.#addDirectory(child, location))
      else if (stats.isSymbolicLink()) this.#add(location, `link to ${await readlink(path, 'latin1')}`)
      else if (stats.isFile() && isDataFile(name, stats))
        await this.#addFile(location, stats, () => withDescriptor(path, 'isFile', readStart))
    }
  }

  /** Returns the sorted names in a directory. Latin-1 keeps each byte, because a name need not be UTF-8. */
  async #list(directory: string): Promise<readonly string[]> {
    const names = []
    for await (const { name } of await opendir(directory, { encoding: 'latin1', bufferSize: 512 })) {
      if (++this.#entries > treeLimits.entries) throw wrongState('there are too many files')
      names.push(name)
    }
    return names.sort()
  }

  async #addFile(
    location: readonly string[],
    stats: BigIntStats,
    read: () => Promise<Buffer>,
  ): Promise<void> {
    const { size, mtimeNs, ino } = stats
    if (size <= contentLimits.bytesPerFile && this.#filesRead < contentLimits.files) {
      this.#filesRead++
      const content = createHash('sha256').update(await read())
      this.#add(location, `content ${content.digest('hex')}`)
    } else {
      // Leave out the change time (ctime), because `chown` and `chmod` set it too.
      this.#add(location, `file ${size} ${mtimeNs} ${ino}`)
    }
  }

  #add(location: readonly string[], description: string): void {
    this.#hash.update(`${location.join('/')}\0${description}\0`, 'latin1')
  }
}

function isDataFile(name: string, { size }: BigIntStats): boolean {
  if (runtimeFile.test(name)) return false
  return size > 0 || !placeholderFile.test(name)
}

/**
 * Opens the entry at `path`, and calls `work` with its path in `/proc`, which no rename can redirect. Opening a FIFO or
 * a device may block or have effects, so this checks the type first.
 * @throws if the entry has another type by now.
 */
async function withDescriptor<T>(
  path: Buffer,
  isExpected: 'isFile' | 'isDirectory',
  work: (descriptor: string) => Promise<T>,
): Promise<T> {
  const handle = await open(path, O_PATH | constants.O_NOFOLLOW)
  try {
    const stats = await handle.stat()
    if (!stats[isExpected]()) throw wrongState('a file was replaced')
    return await work(`/proc/self/fd/${handle.fd}`)
  } finally {
    await handle.close()
  }
}

/**
 * Reads a small file up to the size limit, because it may have grown since it was listed. Fails if another process
 * holds a file lease (`F_SETLEASE`) on it, instead of blocking.
 */
async function readStart(file: string): Promise<Buffer> {
  const handle = await open(file, constants.O_RDONLY | constants.O_NONBLOCK)
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(contentLimits.bytesPerFile + 1))
    return buffer.subarray(0, bytesRead)
  } finally {
    await handle.close()
  }
}
