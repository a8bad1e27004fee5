import type { Readable } from 'node:stream'

/**
 * Reads a stream of bytes to its end. It fills one buffer, because millions of tiny chunks would need far more memory
 * than their content.
 * @returns undefined if the stream has more than `maxBytes`. The stream is then destroyed.
 */
export async function readAtMost(stream: Readable, maxBytes: number): Promise<Buffer | undefined> {
  let whole = Buffer.alloc(0)
  let length = 0
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    const needed = length + chunk.length
    if (needed > maxBytes) return undefined
    if (needed > whole.length) whole = Buffer.concat([whole], Math.min(2 * needed, maxBytes))
    length += chunk.copy(whole, length)
  }
  return whole.subarray(0, length)
}
