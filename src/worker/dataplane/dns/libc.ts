import { getSystemErrorName } from 'node:util'
import koffi from 'koffi'

/** System calls that Node.js lacks. Each throws an error that names the call and its `errno`. */

const libc = koffi.load(null)
const CLONE_NEWNET = 0x4000_0000

function systemCall(name: string, parameters: readonly string[]): (...args: (string | number)[]) => void {
  const call = libc.func(name, 'int', [...parameters])
  return (...args) => {
    if (call(...args) === -1) throw new Error(`${name}: ${getSystemErrorName(-koffi.errno())}`)
  }
}

const setns = systemCall('setns', ['int', 'int'])

/** Moves the calling thread into the network namespace that `fd` refers to. */
export const enterNetworkNamespace = (fd: number): void => setns(fd, CLONE_NEWNET)

export const chroot: (path: string) => void = systemCall('chroot', ['str'])

function bindTrim(): ((keepBytes: number) => unknown) | undefined {
  try {
    return libc.func('int malloc_trim(size_t)')
  } catch {
    // Only glibc has `malloc_trim`.
    return undefined
  }
}

const trim = bindTrim()

/** Returns `malloc`'s free pages to the kernel. V8's compiler and bursts of queries leave megabytes of them behind. */
export const trimMalloc = (): void => void trim?.(0)
