// Parsers for the streamed responses of Docker's API: multiplexed stdout and stderr, and line-delimited output.
import type { EngineStream } from './transport.js'

/** One frame of Docker's multiplexed stream format, which attach and logs use. */
export interface StreamFrame {
  /** 0 = stdin, 1 = stdout, 2 = stderr, 3 = an error message from the engine. */
  readonly stream: number
  readonly data: Buffer
}

const headBytes = 8

/**
 * Splits a multiplexed stream into frames, and yields those that arrive together as one batch. Each frame has an 8-byte
 * header (stream, three zeros, big-endian length) and a payload. A truncated last frame is dropped.
 */
export async function* readFrames(
  body: AsyncIterable<Buffer>,
): AsyncGenerator<StreamFrame[], void, undefined> {
  let chunks: Buffer[] = []
  let size = 0
  let neededBytes = headBytes
  for await (const chunk of body) {
    chunks.push(chunk)
    size += chunk.length
    // Concatenate only once a frame is complete, because a large frame arrives in many chunks.
    if (size < neededBytes) continue
    const frames: StreamFrame[] = []
    let buffer = Buffer.concat(chunks)
    while (buffer.length >= headBytes) {
      const end = headBytes + buffer.readUInt32BE(4)
      neededBytes = end
      if (buffer.length < end) break
      frames.push({ stream: buffer[0] ?? 0, data: buffer.subarray(headBytes, end) })
      buffer = buffer.subarray(end)
      neededBytes = headBytes
    }
    if (frames.length > 0) yield frames
    chunks = [buffer]
    size = buffer.length
  }
}

/** Like `readFrames`, but also reads the output of a terminal, which has no frames and counts as stdout. */
export async function* readOutput({ headers, body }: EngineStream): AsyncGenerator<StreamFrame[]> {
  if (headers['content-type'] !== 'application/vnd.docker.raw-stream') yield* readFrames(body)
  else for await (const data of body) yield [{ stream: 1, data }]
}

/** Splits a byte stream into lines, including their newlines. The last line may have none. */
export async function* readLines(body: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void, undefined> {
  let rest: Buffer[] = []
  for await (const chunk of body) {
    let from = 0
    for (let at = chunk.indexOf(10); at >= 0; at = chunk.indexOf(10, from)) {
      const end = chunk.subarray(from, at + 1)
      yield rest.length === 0 ? end : Buffer.concat([...rest, end])
      rest = []
      from = at + 1
    }
    if (from < chunk.length) rest.push(chunk.subarray(from))
  }
  if (rest.length > 0) yield Buffer.concat(rest)
}
