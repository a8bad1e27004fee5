import { Condition } from '../../env/condition.js'
import type { Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'
import { LogQueue, findOldest } from '../../model/logs/log-queue.js'
import type {
  LogMessage,
  LogPosition,
  LogSource,
  TaskLogMessage,
  TaskLocation,
} from '../../model/logs/logs.js'
import {
  encodeLogFrame,
  logMessageBytes,
  maxLogMessageBytes,
  type LogSubscribeMessage,
} from '../../wire/index.js'

/** Engines deliver logs line by line, so lines are batched. A frame is sent at this size, or after `frameEveryMs`. */
const frameBytes = 32 * 1024
const frameEveryMs = 10

/** The log of one task, in chronological order. */
export interface TaskLog extends TaskLocation {
  readonly messages: AsyncIterable<readonly LogMessage[]>
}

/**
 * Sends the log messages of one subscription with flow control, so that a container that logs heavily cannot exhaust
 * the memory of this process or the manager.
 */
export class LogFeed {
  readonly #env: Env
  readonly #channel: { sendFrame(frame: Uint8Array): void }
  readonly #subscriptionId: string
  readonly #signal: AbortSignal
  readonly #creditChange = new Condition()
  #creditBytes: number
  #batch: TaskLogMessage[] = []
  #batchBytes = 0
  #flushScheduled = false
  #flushedMs = -frameEveryMs

  constructor(
    env: Env,
    channel: { sendFrame(frame: Uint8Array): void },
    { subscriptionId, windowBytes }: Pick<LogSubscribeMessage, 'subscriptionId' | 'windowBytes'>,
    signal: AbortSignal,
  ) {
    this.#env = env
    this.#channel = channel
    this.#subscriptionId = subscriptionId
    this.#creditBytes = windowBytes
    this.#signal = signal
  }

  /** Flow control: the reader has consumed `bytes` bytes, so that many more may now be sent. */
  credit(bytes: number): void {
    this.#creditBytes += bytes
    this.#creditChange.notify()
  }

  /** Sends the start position of a task's log. Call it before sending any of the log's messages. */
  begin(taskId: string, position: LogPosition): void {
    if (this.#signal.aborted) return
    const frame = {
      subscriptionId: this.#subscriptionId,
      messages: [],
      positions: new Map([[taskId, position]]),
    }
    this.#channel.sendFrame(encodeLogFrame(frame))
  }

  /** Streams a log as it is written, concurrently with other logs. */
  follow(log: TaskLog): void {
    const pump = async () => {
      const name = sourceLabeler(log)
      for await (const messages of log.messages) {
        for (const message of messages) {
          this.#put(name(message))
          if (this.#creditBytes <= 0) await this.#awaitCredit()
          if (this.#signal.aborted) return
        }
      }
    }
    pump().catch((error: unknown) => {
      if (this.#signal.aborted) return
      const text = 'a log could not be followed to its end'
      this.#env.log.warn({ task: log.taskId, err: error }, text)
    })
  }

  /**
   * Merges finite logs in chronological order and sends them. Never rejects.
   * @returns an error text for each log that could not be read.
   */
  async merge(logs: readonly TaskLog[]): Promise<string[]> {
    const errors: string[] = []
    const readers = logs.map((log) => new TaskLogReader(log, errors))
    await Promise.all(readers.map((reader) => reader.fill()))
    for (let next = findOldest(readers); next !== undefined; next = findOldest(readers)) {
      const { owner, untilNs } = next
      for (const message of owner.queue.take(untilNs)) {
        this.#put(message)
        if (this.#creditBytes <= 0) await this.#awaitCredit()
        if (this.#signal.aborted) break
      }
      if (this.#signal.aborted) break
      await owner.fill()
    }
    await Promise.all(readers.map((reader) => reader.close()))
    this.#flush()
    return errors
  }

  #put(message: TaskLogMessage): void {
    const bytes = logMessageBytes(message)
    this.#batch.push(message)
    this.#batchBytes += bytes
    this.#creditBytes -= bytes
    if (this.#batchBytes >= frameBytes) this.#flush()
    else this.#scheduleFlush()
  }

  /** Resolves when flow control allows the next message. */
  async #awaitCredit(): Promise<void> {
    // Flush first, because the reader extends the flow control window only for messages that it has received.
    this.#flush()
    await this.#creditChange.until(() => this.#creditBytes > 0, this.#signal)
  }

  #scheduleFlush(): void {
    if (this.#flushScheduled) return
    this.#flushScheduled = true
    const flush = () => {
      this.#flushScheduled = false
      this.#flush()
    }
    const waitMs = this.#flushedMs + frameEveryMs - this.#env.monotonicMs()
    if (waitMs > 0) this.#env.after(waitMs, flush)
    else this.#env.defer(flush)
  }

  #flush(): void {
    if (this.#batch.length === 0) return
    const messages = this.#batch
    this.#batch = []
    this.#batchBytes = 0
    this.#flushedMs = this.#env.monotonicMs()
    if (!this.#signal.aborted)
      this.#channel.sendFrame(encodeLogFrame({ subscriptionId: this.#subscriptionId, messages }))
  }
}

/** Buffers one task's log while several logs are merged. */
class TaskLogReader {
  readonly queue = new LogQueue<TaskLogMessage>()
  readonly #taskId: string
  readonly #messages: AsyncIterator<readonly LogMessage[]>
  readonly #name: (message: LogMessage) => TaskLogMessage
  readonly #errors: string[]

  constructor(log: TaskLog, errors: string[]) {
    this.#taskId = log.taskId
    this.#messages = log.messages[Symbol.asyncIterator]()
    this.#name = sourceLabeler(log)
    this.#errors = errors
  }

  /** Reads until the queue has a message or the log ends. Never rejects. */
  async fill(): Promise<void> {
    try {
      while (this.queue.head === undefined) {
        const { value, done } = await this.#messages.next()
        if (done === true) return
        this.queue.push(value.map(this.#name))
      }
    } catch (error) {
      this.#errors.push(`task ${this.#taskId}: ${errorText(error)}`)
    }
  }

  async close(): Promise<void> {
    await this.#messages.return?.()
  }
}

/**
 * Returns a function that labels each message with its source (node, service, task and stream). Messages share the same
 * source object where possible, so that it is encoded only once per frame.
 */
function sourceLabeler({ nodeId, serviceId, taskId }: TaskLocation): (message: LogMessage) => TaskLogMessage {
  const sources: Partial<Record<LogMessage['stream'], LogSource>> = {}
  return ({ stream, attrs, timestampNs, data }) => {
    let source = sources[stream]
    if (source?.attrs !== attrs) {
      source = { nodeId, serviceId, taskId, stream, attrs }
      sources[stream] = source
    }
    const isLong = data.length > maxLogMessageBytes
    return { source, timestampNs, data: isLong ? data.subarray(0, maxLogMessageBytes) : data }
  }
}
