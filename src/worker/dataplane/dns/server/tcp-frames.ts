import type { Socket } from 'node:net'

/**
 * Yields the length-prefixed DNS messages of a TCP connection (RFC 1035, 4.2.2), reading only as fast as the caller
 * consumes them. Closes the connection when iteration ends, or if a message exceeds `maxLength` bytes.
 * @throws the socket's error.
 */
export async function* readFrames(socket: Socket, maxLength: number): AsyncGenerator<Buffer, void> {
  let buffer: Buffer = Buffer.alloc(0)
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    buffer = buffer.length === 0 ? chunk : Buffer.concat([buffer, chunk])
    while (buffer.length >= 2) {
      const length = buffer.readUInt16BE(0)
      if (length > maxLength) return
      if (buffer.length < 2 + length) break
      yield buffer.subarray(2, 2 + length)
      buffer = buffer.subarray(2 + length)
    }
  }
}

/** Writes a length-prefixed message. Resolves when the kernel has accepted it, or when the connection has failed. */
export function writeFrame(socket: Socket, message: Buffer): Promise<void> {
  const length = Buffer.alloc(2)
  length.writeUInt16BE(message.length, 0)
  return new Promise((resolve) => socket.write(Buffer.concat([length, message]), () => resolve()))
}
