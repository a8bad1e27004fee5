// The sending side of a volume move: turns a directory tree into an archive (see format.ts). It runs in a helper
// process (archive-main.ts), so it can use blocking calls.
import { createCipheriv, createHash } from 'node:crypto'
import { closeSync, readlinkSync, readSync } from 'node:fs'
import { errorText } from '../../../model/errors.js'
import { ArchiveWriter, blockBytes, type ArchiveRecord, type ArchiveEntry } from './format.js'
import { encodePath, dataRanges, readAttributes } from './syscalls.js'
import { changedText, openFile, sharedInode, walk, type Visit } from './walk.js'

/** Receives one archive record. `data` is valid only during the call. */
type Emit = (record: ArchiveRecord, data?: Buffer) => void

/** Writes a directory tree's archive. It ends with an error record if the tree is unreadable or changes meanwhile. */
export function pack(root: string, fd: number): void {
  const writer = new ArchiveWriter(fd)
  try {
    const before = changeTimes(root)
    const checksum = scan(root, (record, data) => writer.record(record, data))
    if (changeTimes(root) !== before) throw new Error(changedText)
    writer.record({ type: 'end', checksum })
  } catch (error) {
    writer.record({ type: 'error', message: errorText(error) })
  }
  writer.flush()
}

/** Hashes the inode, change time and size of all files. A different hash means that the tree has changed. */
function changeTimes(root: string): string {
  const hash = createHash('sha256')
  for (const { stats } of walk(root)) hash.update(`${stats.ino} ${stats.ctimeNs} ${stats.size}\n`)
  return hash.digest('hex')
}

/** Reads a whole tree, and returns the checksum of its names, metadata, hard links and contents. */
export function scan(root: string, emit: Emit = () => undefined): string {
  const checksum = new Checksum()
  const linkIds = new Map<string, number>()
  let count = 0
  for (const visit of walk(root)) {
    const inode = sharedInode(visit.stats)
    const linkId = inode === undefined ? undefined : linkIds.get(inode)
    if (linkId !== undefined) {
      const link = { type: 'link', depth: visit.depth, name: visit.name, linkId } as const
      checksum.add(link)
      emit(link)
      continue
    }
    const entry = toEntry(visit)
    // The checksum omits `linkId`, because the file's other hard links may be outside the tree.
    checksum.add(entry)
    emit(inode === undefined ? entry : { ...entry, linkId: count })
    if (inode !== undefined) linkIds.set(inode, count)
    if (entry.size > 0) scanContent(visit, checksum, emit)
    count++
  }
  return checksum.digest()
}

/** Returns the checksum of one file's metadata and content. Its name and its hard links do not count. */
export function checksumFile(visit: Visit): string {
  const checksum = new Checksum()
  const entry = toEntry({ ...visit, name: '', depth: 0 })
  checksum.add(entry)
  if (entry.size > 0) scanContent(visit, checksum, () => undefined)
  return checksum.digest()
}

function toEntry({ path, name, depth, stats }: Visit): ArchiveEntry {
  return {
    type: 'entry',
    depth,
    name,
    mode: Number(stats.mode),
    uid: Number(stats.uid),
    gid: Number(stats.gid),
    mtimeNs: String(stats.mtimeNs),
    // Omits SELinux labels, because each host assigns its own.
    attributes: readAttributes(path).filter(([attribute]) => attribute !== 'security.selinux'),
    size: stats.isFile() ? Number(stats.size) : 0,
    device: Number(stats.rdev),
    target: stats.isSymbolicLink() ? readlinkSync(encodePath(path), 'latin1') : '',
  }
}

const buffer = Buffer.alloc(blockBytes)
const zeros = Buffer.alloc(blockBytes)

/**
 * Emits a file's content and adds it to the checksum. The checksum covers aligned blocks and skips all-zero ones, so it
 * does not depend on where a file system puts the holes in a sparse file.
 */
function scanContent({ path, stats }: Visit, checksum: Checksum, emit: Emit): void {
  const size = Number(stats.size)
  // Looking for holes costs as much as reading a small file.
  const isSmallAndDense = size <= blockBytes && stats.blocks * 512n >= stats.size
  const fd = openFile(path)
  try {
    let blockStart = -blockBytes
    for (const [start, end] of isSmallAndDense ? [[0, size] as const] : dataRanges(fd)) {
      for (let offset = start; offset < end;) {
        if (offset >= blockStart + blockBytes) {
          blockStart = offset - (offset % blockBytes)
          const block = readBlock(fd, blockStart, Math.min(blockBytes, size - blockStart))
          if (!block.equals(zeros.subarray(0, block.length))) checksum.add({ blockStart }, block)
        }
        const data = buffer.subarray(offset - blockStart, end - blockStart)
        emit({ type: 'data', offset, length: data.length }, data)
        offset += data.length
      }
    }
  } finally {
    closeSync(fd)
  }
}

/** Reads `maxLength` bytes, or fewer if the file has shrunk. */
function readBlock(fd: number, offset: number, maxLength: number): Buffer {
  let length = 0
  while (length < maxLength) {
    const count = readSync(fd, buffer, length, maxLength - length, offset + length)
    if (count === 0) break
    length += count
  }
  return buffer.subarray(0, length)
}

/**
 * A 128-bit checksum that uses GMAC with a fixed key, which is several times faster than SHA-256. It only needs to
 * detect accidental damage, because TLS protects the transfer and the source controls the content anyway.
 */
class Checksum {
  readonly #gmac = createCipheriv('aes-128-gcm', Buffer.alloc(16), Buffer.alloc(12))

  add(header: object, data?: Buffer): void {
    this.#gmac.setAAD(Buffer.from(JSON.stringify(header)))
    if (data !== undefined) this.#gmac.setAAD(data)
  }

  digest(): string {
    this.#gmac.final()
    return this.#gmac.getAuthTag().toString('hex')
  }
}
