import { closeSync, openSync } from 'node:fs'
import { getSystemErrorMap, getSystemErrorName } from 'node:util'
import type Koffi from 'koffi'

const CLONE_NEWNET = 0x4000_0000

/** A failed system call, or a request that the kernel refused. */
export class SystemCallError extends Error {
  override readonly name = 'SystemCallError'
  /** The name of the `errno` value, such as `ENOBUFS`. */
  readonly code: string
  /** The error's text, such as `file already exists`, followed by the kernel's explanation if there is one. */
  readonly reason: string

  /** @param errno the error number, as a positive value. */
  constructor(call: string, errno: number, detail = '') {
    const code = getSystemErrorName(-errno)
    super(`${call}: ${code}${detail === '' ? '' : `: ${detail}`}`)
    this.code = code
    const text = getSystemErrorMap().get(-errno)?.[1] ?? code
    this.reason = detail === '' ? text : `${text}: ${detail}`
  }
}

type SystemCall = (...args: readonly (number | Buffer | Int32Array)[]) => number

function bindAll(koffi: typeof Koffi) {
  const libc = koffi.load(null)
  /**
   * Binds a C library function.
   * @param expected the `errno` values for which the call returns `-errno`. It throws for all others.
   */
  const bind = (result: string, name: string, parameters: string, ...expected: number[]): SystemCall => {
    const call = libc.func(`${result} ${name}(${parameters})`)
    return (...args) => {
      const value = Number(call(...args))
      if (value !== -1) return value
      const errno = koffi.errno()
      if (expected.includes(errno)) return -errno
      throw new SystemCallError(name, errno)
    }
  }
  const setns = bind('int', 'setns', 'int, int')
  const enter = (path: string) => {
    const fd = openSync(path, 'r')
    try {
      setns(fd, CLONE_NEWNET)
    } finally {
      closeSync(fd)
    }
  }
  return {
    bind,
    /** Binds a C function that runs in libuv's thread pool. A call resolves to the raw result, even on failure. */
    bindAsync(this: void, result: string, name: string, parameters: string) {
      const call = libc.func(`${result} ${name}(${parameters})`)
      return (...args: readonly unknown[]) =>
        new Promise<number>((resolve, reject) => {
          call.async(...args, (error: Error | null, value: number) =>
            error ? reject(error) : resolve(value),
          )
        })
    },
    poll: koffi.node.poll,
    /**
     * Runs the synchronous function `work` with this thread in another network namespace. Sockets and `/proc/sys/net`
     * files that it opens stay in that namespace. Meanwhile, `/proc/self/net` shows that namespace to other threads
     * too, so they must read `/proc/thread-self/net`.
     * @param path undefined for the namespace of this process.
     */
    inNamespace<T>(path: string | undefined, work: () => T): T {
      if (path === undefined) return work()
      // Saves the current namespace. It may not be the host's, because a DNS process also enters container namespaces.
      const previous = openSync('/proc/thread-self/ns/net', 'r')
      try {
        enter(path)
        return work()
      } finally {
        setns(previous, CLONE_NEWNET)
        closeSync(previous)
      }
    },
  }
}

export type Libc = ReturnType<typeof bindAll>

let loading: Promise<Libc> | undefined

/** Loads bindings for the system calls that Node.js lacks. Rejects on a host where koffi does not load. */
export function loadLibc(): Promise<Libc> {
  loading ??= import('koffi').then((koffi) => bindAll(koffi.default))
  return loading
}
