import { closeSync } from 'node:fs'
import { Socket } from 'node:net'
import { libc } from '../../../env/libc.js'
import { AF_INET, SOCK_STREAM_NONBLOCK_CLOEXEC } from '../netlink/constants.js'

/** Connects to an IPv4 address from a network namespace. @throws {SystemCallError} */
export function connectInside(sandbox: string, address: string, port: number): Socket {
  // Let Node.js connect the socket, instead of passing it a connected one. Otherwise the reply to a TLS hello can
  // arrive before an HTTP request takes the socket, and Node.js 24 then fails the request with "socket hang up".
  return new Socket({ fd: openSocket(sandbox) }).connect(port, address)
}

/** Opens a TCP socket in a network namespace. @throws {SystemCallError} */
export function openSocket(sandbox: string, prepare?: (fd: number) => void): number {
  const fd = libc.inNamespace(sandbox, () => libc.socket(AF_INET, SOCK_STREAM_NONBLOCK_CLOEXEC, 0))
  try {
    prepare?.(fd)
    return fd
  } catch (error) {
    closeSync(fd)
    throw error
  }
}
