import { readFrames, readLines } from '../../client/multiplexed.js'
import type { EngineStream } from '../../client/transport.js'

export interface LogLine {
  /** RFC 3339 with nine digits after the second, so that it sorts as a text. */
  readonly time: string
  readonly taskId: string
  readonly stream: 'stdout' | 'stderr'
  readonly text: string
}

const errorStream = 3
const prefix = /^(\S+) (?:\S*,)?com\.docker\.swarm\.task\.id=(\w+)\S* /

/**
 * Parses a service's log, which must have timestamps and details.
 * @throws {Error} if the daemon reports that the log is incomplete.
 */
export async function* readLogLines({ headers, body }: EngineStream): AsyncGenerator<LogLine> {
  if (headers['content-type'] === 'application/vnd.docker.raw-stream')
    for await (const data of readLines(body)) yield parse(1, data)
  else
    for await (const frames of readFrames(body))
      for (const { stream, data } of frames) yield parse(stream, data)
}

function parse(stream: number, data: Buffer): LogLine {
  const line = data.toString().replace(/\r?\n$/, '')
  const [start, time = '', taskId = ''] = prefix.exec(line) ?? []
  // The output of a terminal has no frames, so an error is a line without the prefix.
  if (stream === errorStream || start === undefined) throw new Error(line)
  return { time, taskId, stream: stream === 1 ? 'stdout' : 'stderr', text: line.slice(start.length) }
}
