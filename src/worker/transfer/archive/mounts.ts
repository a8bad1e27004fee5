// Keeps a backup's restic container from following symbolic links in the volumes that it mounts. This code runs in the
// helper process (archive-main.ts), because it leaves its own mount namespace.
import { openSync } from 'node:fs'
import { cFunction, libc } from '../../../env/libc.js'
import { AT_FDCWD } from './syscalls.js'

const CLONE_FS = 0x200
const CLONE_NEWNS = 0x2_0000
const AT_RECURSIVE = 0x8000
const MOUNT_ATTR_NOSYMFOLLOW = 0x20_0000n
const MS_PRIVATE = 0x4_0000n
/** The number of the system call `mount_setattr`, the same on all architectures. glibc wraps it only since 2.36. */
const SYS_MOUNT_SETATTR = 442

const unshare = cFunction('int', 'unshare', 'int')
const syscall = cFunction('long', 'syscall', 'long, long, const char *, long, void *, size_t')

/**
 * Sets `nosymfollow` on mounts of another process, and on all mounts below them. Processes can still read and create
 * links there. Docker's API cannot set this flag. This thread then stays in the other process's mount namespace.
 * @throws {SystemCallError} EINVAL or ENOSYS before Linux 5.14.
 */
export function setNoSymfollow(pid: string, mountPoints: readonly string[]): void {
  const namespace = openSync(`/proc/${pid}/ns/mnt`, 'r')
  // `setns` refuses a thread that shares its root and working directory with other threads, so unshare those first.
  unshare(CLONE_FS)
  libc.setns(namespace, CLONE_NEWNS)
  // Also make the mounts private. Otherwise later mounts from the host would propagate into them, without the flag.
  const attributes = BigUint64Array.of(MOUNT_ATTR_NOSYMFOLLOW, 0n, MS_PRIVATE, 0n)
  for (const path of mountPoints)
    syscall(SYS_MOUNT_SETATTR, AT_FDCWD, path, AT_RECURSIVE, attributes, attributes.byteLength)
}
