import { constants } from 'node:os'
import { getSystemErrorName } from 'node:util'
import koffi from 'koffi'

/** Linux file system calls that Node.js does not expose (64-bit only). None of them follows symbolic links. */

const libc = koffi.load(null)
const { ENOTSUP, ENXIO } = constants.errno
const AT_FDCWD = -100
const AT_SYMLINK_NOFOLLOW = 0x100
const SEEK_DATA = 3
const SEEK_HOLE = 4
const SYNC_FILE_RANGE_WAIT_BEFORE = 1
const SYNC_FILE_RANGE_WRITE = 2
const XATTR_SIZE_MAX = 65_536

/**
 * Wraps a libc function. The symbol is looked up on the first call, so that a missing one only affects callers that
 * need it: glibc before 2.33 does not export `mknod`, which few volumes require.
 * @param expectedErrno if the call fails with this errno, the wrapper returns -1. It throws for any other error.
 */
function bind(result: string, name: string, parameters: string, expectedErrno?: number) {
  let call: ((...args: unknown[]) => unknown) | undefined
  return (...args: readonly (Buffer | BigInt64Array | number | bigint)[]): number => {
    call ??= libc.func(`${result} ${name}(${parameters})`)
    const value = Number(call(...args))
    if (value !== -1 || koffi.errno() === expectedErrno) return value
    throw new Error(`${name}: ${getSystemErrorName(-koffi.errno())}`)
  }
}

const llistxattr = bind('long', 'llistxattr', 'void *, void *, size_t', ENOTSUP)
const lgetxattr = bind('long', 'lgetxattr', 'void *, void *, void *, size_t')
const lsetxattr = bind('int', 'lsetxattr', 'void *, void *, void *, size_t, int')
const lseek = bind('long', 'lseek', 'int, long, int', ENXIO)
const mknod = bind('int', 'mknod', 'void *, uint32_t, uint64_t')
const utimensat = bind('int', 'utimensat', 'int, void *, void *, int')
const syncFileRange = bind('int', 'sync_file_range', 'int, long, long, uint32_t')

export const syncFileSystem: (fd: number) => void = bind('int', 'syncfs', 'int')

/**
 * Converts a path to its bytes. The archive code holds paths as Latin-1 strings, one character per byte, because file
 * names need not be UTF-8.
 */
export const bytesOf = (path: string): Buffer => Buffer.from(path, 'latin1')

const cString = (text: string) => bytesOf(`${text}\0`)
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
  for (let start = lseek(fd, 0, SEEK_DATA); start !== -1;) {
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
