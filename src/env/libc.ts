import { closeSync, openSync } from 'node:fs'
import { constants } from 'node:os'
import { getSystemErrorMap, getSystemErrorName, promisify } from 'node:util'
import koffi from 'koffi'

/** The system calls that Node.js lacks. Each symbol is looked up on first use, so this also loads on other systems. */

const { EAGAIN, EALREADY, EINPROGRESS, EMSGSIZE, ENOBUFS } = constants.errno
const CLONE_NEWNET = 0x4000_0000
/** Gets a handle for a file of any type, without opening the file itself. Node.js does not export this flag. */
export const O_PATH = 0o10000000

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

type Arguments = readonly (number | bigint | string | NodeJS.TypedArray | readonly (string | null)[])[]

function lookUp(result: string, name: string, parameters: string) {
  let found: ReturnType<ReturnType<typeof koffi.load>['func']> | undefined
  return () => (found ??= koffi.load(null).func(`${result} ${name}(${parameters})`))
}

/**
 * Binds a function of the C library.
 * @param expected the `errno` values for which a call returns `-errno`. It throws `SystemCallError` for all others.
 */
export function cFunction(result: string, name: string, parameters: string, ...expected: number[]) {
  const find = lookUp(result, name, parameters)
  return (...args: Arguments): number => {
    const value = Number(find()(...args))
    if (value !== -1) return value
    const errno = koffi.errno()
    if (expected.includes(errno)) return -errno
    throw new SystemCallError(name, errno)
  }
}

/** Binds a C function that runs in libuv's thread pool. A call resolves to the raw result, even on failure. */
export function cFunctionInPool(result: string, name: string, parameters: string) {
  const find = lookUp(result, name, parameters)
  return async (...args: Arguments): Promise<number> => Number(await promisify(find().async)(...args))
}

/** The calls for sockets and network namespaces. Tests replace them. */
export const libc = {
  socket: cFunction('int', 'socket', 'int, int, int'),
  bind: cFunction('int', 'bind', 'int, void *, int'),
  connect: cFunction('int', 'connect', 'int, void *, int', EINPROGRESS, EALREADY),
  setsockopt: cFunction('int', 'setsockopt', 'int, int, int, void *, int'),
  getsockopt: cFunction('int', 'getsockopt', 'int, int, int, void *, void *', EAGAIN),
  send: cFunction('long', 'send', 'int, void *, size_t, int'),
  sendto: cFunction('long', 'sendto', 'int, void *, size_t, int, void *, int', EMSGSIZE),
  recv: cFunction('long', 'recv', 'int, void *, size_t, int', EAGAIN, ENOBUFS, EMSGSIZE),
  setns: cFunction('int', 'setns', 'int, int'),
  poll: (fd: number, wake: () => void) => koffi.node.poll(fd, wake),

  /** Moves this thread into the network namespace whose file is at `path`. */
  enterNamespace(path: string): void {
    const fd = openSync(path, 'r')
    try {
      libc.setns(fd, CLONE_NEWNET)
    } finally {
      closeSync(fd)
    }
  },

  /**
   * Runs the synchronous function `work` with this thread in another network namespace. Sockets and `/proc/sys/net`
   * files that it opens stay in that namespace. Meanwhile, `/proc/self/net` shows that namespace to other threads too,
   * so they must read `/proc/thread-self/net`.
   * @param path undefined for the namespace of this process.
   */
  inNamespace<T>(path: string | undefined, work: () => T): T {
    if (path === undefined) return work()
    // Saves the current namespace. It may not be the host's, because a DNS process also enters container namespaces.
    const previous = openSync('/proc/thread-self/ns/net', 'r')
    try {
      libc.enterNamespace(path)
      return work()
    } finally {
      libc.setns(previous, CLONE_NEWNET)
      closeSync(previous)
    }
  },
}
