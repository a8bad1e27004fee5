import { inTime } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import type { LogBatch, TaskLogMessage } from './logs.js'

/** Limits the memory for unfinished lines, because a container can write lines of any length. */
const maxBufferedBytes = 8 * 1024 * 1024
/** An estimate of the memory that a part needs beside its data. */
const partOverheadBytes = 128
/** An unfinished line is sent after this pause, because a prompt or a process's last output may never get a newline. */
const pauseMs = 1000
const newline = Buffer.from('\n')

interface OpenLine extends Omit<TaskLogMessage, 'data'> {
  readonly parts: Buffer[]
  bytes: number
  /** How long the reader has waited for the log since the last part. Time lost to a slow client does not count. */
  waitedMs: number
}

/**
 * Joins the parts into which engines split a long line. Each message then ends with a newline, and has the time of its
 * first part.
 * @param env pass it for a log that is followed. An unfinished line is then also sent once its task has written nothing
 * for `pauseMs`.
 */
export async function* wholeLines(batches: AsyncIterable<LogBatch>, env?: Env): AsyncGenerator<LogBatch> {
  const lines = new OpenLines()
  const iterator = batches[Symbol.asyncIterator]()
  try {
    for (;;) {
      const next = iterator.next()
      if (env !== undefined && lines.isBuffering) {
        const startMs = env.monotonicMs()
        const isSilent = (await inTime(env, pauseMs, next)) === undefined
        yield { messages: lines.endAfter(isSilent ? Infinity : env.monotonicMs() - startMs) }
      }
      const result = await next
      if (result.done === true) break
      yield { ...result.value, messages: result.value.messages.flatMap((message) => lines.add(message)) }
    }
  } catch (error) {
    yield { messages: lines.endAfter(Infinity) }
    throw error
  } finally {
    await iterator.return?.()
  }
  yield { messages: lines.endAfter(Infinity) }
}

/** The unfinished line of each task and stream. */
class OpenLines {
  readonly #lines = new Map<string, OpenLine>()
  #bytes = 0

  get isBuffering(): boolean {
    return this.#lines.size > 0
  }

  /** Returns the line that this message ends, if any. */
  add(message: TaskLogMessage): TaskLogMessage | [] {
    const { source, timestampNs, data } = message
    const isEnd = data[data.length - 1] === newline[0]
    if (isEnd && !this.isBuffering) return message
    const key = `${source.taskId} ${source.stream}`
    const line = this.#lines.get(key) ?? { source, timestampNs, parts: [], bytes: 0, waitedMs: 0 }
    this.#lines.set(key, line)
    // A copy, because the data would keep its whole batch in memory.
    line.parts.push(Buffer.from(isEnd ? data.subarray(0, -1) : data))
    line.waitedMs = 0
    line.bytes += data.length + partOverheadBytes
    this.#bytes += data.length + partOverheadBytes
    return isEnd || this.#bytes > maxBufferedBytes ? this.#end(key, line) : []
  }

  /**
   * Adds `waitedMs` to the idle time of each unfinished line. Ends and returns the lines that have been idle for
   * `pauseMs`.
   */
  endAfter(waitedMs: number): TaskLogMessage[] {
    for (const line of this.#lines.values()) line.waitedMs += waitedMs
    return [...this.#lines].flatMap(([key, line]) => (line.waitedMs >= pauseMs ? this.#end(key, line) : []))
  }

  #end(key: string, { source, timestampNs, parts, bytes }: OpenLine): TaskLogMessage {
    this.#lines.delete(key)
    this.#bytes -= bytes
    return { source, timestampNs, data: Buffer.concat([...parts, newline]) }
  }
}
