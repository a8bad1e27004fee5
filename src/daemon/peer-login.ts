import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { libc } from '../env/libc.js'

const SOL_SOCKET = 1
const SO_PEERCRED = 17
const noLoginUid = '4294967295'

/**
 * Asks the kernel who has opened a connection to a unix socket. After `sudo`, that is still the user who has logged in.
 * @returns the name in `/etc/passwd`, or else the user ID. Undefined on other systems than Linux.
 */
export function peerLogin(
  socket: Socket & { readonly _handle?: { readonly fd: number } | null },
): string | undefined {
  // Node.js has no public way to a socket's descriptor.
  const fd = socket._handle?.fd
  if (process.platform !== 'linux' || fd === undefined) return undefined
  const credentials = new Uint32Array(3)
  libc.getsockopt(fd, SOL_SOCKET, SO_PEERCRED, credentials, Uint32Array.of(credentials.byteLength))
  const [pid, uid] = credentials
  // Only root's counts, because a process without a login may choose its own.
  const loginUid = uid === 0 ? readOrEmpty(`/proc/${pid}/loginuid`) : ''
  const id = loginUid === '' || loginUid === noLoginUid ? String(uid) : loginUid
  return new RegExp(`^([^:\\n]+):[^:\\n]*:${id}:`, 'm').exec(readOrEmpty('/etc/passwd'))?.[1] ?? id
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    // The process may have ended, and a container may have no /etc/passwd.
    return ''
  }
}
