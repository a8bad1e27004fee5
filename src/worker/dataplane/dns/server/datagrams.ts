import type { Socket as UdpSocket } from 'node:dgram'
import { closeSync } from 'node:fs'
import { constants } from 'node:os'
import koffi from 'koffi'

/**
 * Reads and writes an IPv4 UDP socket with direct system calls. `node:dgram` took almost half of the server's time,
 * because it allocates 64 KB per received datagram, and several objects and a tick per sent one.
 */

export interface DatagramListener {
  /** @param reply sends a response to the message's sender. It may be called later. */
  message(message: Buffer, reply: (response: Buffer) => void): void
  /** Called when the kernel reports an error, such as a closed port on the peer. Reading continues. */
  error(): void
}

/** A UDP socket that drops outgoing datagrams if the kernel cannot accept them at once, or after `close`. */
export interface Datagrams {
  /** Sends a datagram to the peer. The socket must be connected. */
  send(message: Buffer): void
  close(): void
}

const libc = koffi.load(null)
const dup = libc.func('int dup(int)')
const recvfrom = libc.func('long recvfrom(int, void *, size_t, int, void *, void *)')
const sendto = libc.func('long sendto(int, void *, size_t, int, void *, int)')

/** Limits the reads per event loop turn, so that one container cannot starve the others. */
const maxReadsPerTurn = 32
const scratch = Buffer.allocUnsafeSlow(65_536)
/** A reusable `sockaddr_in` for `recvfrom` and `sendto`. Only the first 8 bytes (family, port, address) matter. */
const peer = Buffer.alloc(16)
const peerLength = Int32Array.of(peer.length)

/** Takes over a bound socket. The caller must not use it afterwards. */
export function takeDatagrams(socket: UdpSocket, listener: DatagramListener): Datagrams {
  let fd = Number(dup(descriptorOf(socket)))
  if (fd === -1) return throughNode(socket, listener)
  socket.close()

  const onFailedCall = () => {
    if (koffi.errno() === constants.errno.EAGAIN) return
    // Restarts polling, because libuv stops it after a socket error. Either a send or a receive may report that error.
    poll.start(wake)
    listener.error()
  }
  const send = (message: Buffer, to: Buffer | null) => {
    if (fd !== -1 && sendto(fd, message, message.length, 0, to, to?.length ?? 0) === -1) onFailedCall()
  }
  const read = () => {
    for (let count = 0; count < maxReadsPerTurn; count++) {
      // `listener.message` may have closed the socket in the previous iteration.
      if (fd === -1) return
      const length = Number(recvfrom(fd, scratch, scratch.length, 0, peer, peerLength))
      if (length === -1) {
        onFailedCall()
        return
      }
      const message = Buffer.allocUnsafe(length)
      scratch.copy(message)
      const familyAndPort = peer.readInt32LE(0)
      const address = peer.readInt32LE(4)
      listener.message(message, (response) => {
        peer.writeInt32LE(familyAndPort, 0)
        peer.writeInt32LE(address, 4)
        send(response, peer)
      })
    }
  }
  // Read outside the poll callback. It is called through koffi (FFI), and Node.js does not run pending promise
  // callbacks after such a call.
  const wake = () => void setImmediate(read)
  const poll = koffi.node.poll(fd, wake)
  return {
    send: (message) => send(message, null),
    close() {
      if (fd === -1) return
      poll.close()
      closeSync(fd)
      fd = -1
    },
  }
}

/** Returns the socket's file descriptor from Node.js internals, or -1 if a future Node.js stores it elsewhere. */
function descriptorOf(socket: UdpSocket): number {
  const states = Object.getOwnPropertySymbols(socket).map(
    (key) => Reflect.get(socket, key) as { readonly handle?: { readonly fd?: number } } | null | undefined,
  )
  return states.find((state) => state?.handle?.fd !== undefined)?.handle?.fd ?? -1
}

function throughNode(socket: UdpSocket, listener: DatagramListener): Datagrams {
  let isOpen = true
  // Never queue outgoing datagrams. A container could otherwise exhaust our memory by throttling its loopback device.
  const maySend = () => isOpen && socket.getSendQueueCount() === 0
  socket.on('error', () => listener.error())
  socket.on('message', (message, { address, port }) => {
    listener.message(message, (response) => {
      // Skip source port 0, which a raw socket can forge: it is not a valid destination for the response.
      if (maySend() && port !== 0) socket.send(response, port, address)
    })
  })
  return {
    send(message) {
      if (maySend()) socket.send(message)
    },
    close() {
      if (isOpen) socket.close()
      isOpen = false
    },
  }
}
