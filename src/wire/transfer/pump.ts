import type { Readable, Writable } from 'node:stream'
import { collectBuffers } from '../../env/buffer-garbage.js'

/** Reading pauses once this much is buffered. This bounds a transfer's memory, and its work per event loop turn. */
const batchBytes = 512 * 1024

/**
 * Like `pipe`, but batches the writes of each event loop turn. TLS delivers chunks of 16 KB, and a system call for each
 * costs more than the encryption. After `to` has closed, the remaining data is discarded.
 */
export function pump(from: Readable, to: Writable): void {
  from.on('data', (chunk: Buffer) => {
    collectBuffers(chunk.length)
    if (!to.writable) return
    if (to.writableCorked === 0) {
      to.cork()
      setImmediate(() => to.uncork())
    }
    to.write(chunk)
    if (to.writableLength >= batchBytes) from.pause()
  })
  if (from.readableEnded) to.end()
  else from.once('end', () => to.end())
  const resume = () => from.resume()
  to.on('drain', resume).once('close', resume)
  resume()
}
