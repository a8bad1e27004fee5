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
    const buffer = Buffer.concat(chunks)
    let at = 0
    while (size >= headBytes) {
      neededBytes = headBytes + buffer.readUInt32BE(at + 4)
      if (size < neededBytes) break
      frames.push({ stream: buffer[at] ?? 0, data: buffer.subarray(at + headBytes, at + neededBytes) })
      at += neededBytes
      size -= neededBytes
      neededBytes = headBytes
    }
    if (frames.length > 0) yield frames
    chunks = [buffer.subarray(at)]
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
