// Linux file system calls that Node.js does not expose, for copying volumes exactly (64-bit only). None of them follows
// symbolic links. An error number after a signature is returned as a negative result instead of being thrown.
import { constants } from 'node:os'
import { cFunction } from '../../../env/libc.js'

const { ENOTSUP, ENXIO } = constants.errno
export const AT_FDCWD = -100
const AT_SYMLINK_NOFOLLOW = 0x100
const SEEK_DATA = 3
const SEEK_HOLE = 4
const SYNC_FILE_RANGE_WAIT_BEFORE = 1
const SYNC_FILE_RANGE_WRITE = 2
const XATTR_SIZE_MAX = 65_536

const llistxattr = cFunction('long', 'llistxattr', 'void *, void *, size_t', ENOTSUP)
const lgetxattr = cFunction('long', 'lgetxattr', 'void *, void *, void *, size_t')
const lsetxattr = cFunction('int', 'lsetxattr', 'void *, void *, void *, size_t, int')
const lseek = cFunction('long', 'lseek', 'int, long, int', ENXIO)
const mknod = cFunction('int', 'mknod', 'void *, uint32_t, uint64_t')
const utimensat = cFunction('int', 'utimensat', 'int, void *, void *, int')
const syncFileRange = cFunction('int', 'sync_file_range', 'int, long, long, uint32_t')

export const syncFileSystem: (fd: number) => void = cFunction('int', 'syncfs', 'int')

/**
 * Converts a path to its bytes. The archive code holds paths as Latin-1 strings, one character per byte, because file
 * names need not be UTF-8.
 */
export const encodePath = (path: string): Buffer => Buffer.from(path, 'latin1')

const cString = (text: string) => encodePath(`${text}\0`)
const scratch = Buffer.alloc(XATTR_SIZE_MAX)

/** Returns a file's extended attributes, including ACLs and capabilities, sorted by name with values in base64. */
export function readAttributes(path: string): [name: string, value: string][] {
  const file = cString(path)
  const length = llistxattr(file, scratch, scratch.length)
  if (length <= 0) return []
  const names = scratch.toString('latin1', 0, length - 1).split('\0')
  return names
    .toSorted()
    .map((name) => [
      name,
      scratch.toString('base64', 0, lgetxattr(file, cString(name), scratch, scratch.length)),
    ])
}

export function writeAttribute(path: string, name: string, base64: string): void {
  const value = Buffer.from(base64, 'base64')
  lsetxattr(cString(path), cString(name), value, value.length, 0)
}

/** Yields the byte ranges of a file that contain data, skipping holes. */
export function* dataRanges(fd: number): Generator<readonly [start: number, end: number]> {
  for (let start = lseek(fd, 0, SEEK_DATA); start !== -ENXIO;) {
    const end = lseek(fd, start, SEEK_HOLE)
    yield [start, end]
    start = lseek(fd, end, SEEK_DATA)
  }
}

/** Creates a FIFO, socket or device. */
export function createSpecialFile(path: string, mode: number, device: number): void {
  mknod(cString(path), mode, device)
}

/** Sets a file's access and modification time with nanosecond precision, which Node.js's own functions lose. */
export function setTimes(path: string, unixNs: bigint): void {
  const second = 1_000_000_000n
  const nanos = ((unixNs % second) + second) % second
  const time = [(unixNs - nanos) / second, nanos]
  utimensat(AT_FDCWD, cString(path), BigInt64Array.of(...time, ...time), AT_SYMLINK_NOFOLLOW)
}

/** Starts flushing the file's dirty pages to disk, after waiting for any earlier flush to finish. */
export function startWriteback(fd: number): void {
  syncFileRange(fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE)
}
