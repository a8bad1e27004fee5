import type { Socket as UdpSocket } from 'node:dgram'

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

/** Takes over a bound socket. The caller must not use it afterwards. */
export function takeDatagrams(socket: UdpSocket, listener: DatagramListener): Datagrams {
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
