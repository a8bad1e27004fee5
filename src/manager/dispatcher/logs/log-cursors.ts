import {
  logReorderWindowNs,
  sinceNs,
  type LogBatch,
  type LogPosition,
  type LogRequest,
  type LogStart,
  type LogStarts,
} from '../../../model/logs/logs.js'

/** The log cursors of removed tasks are cleaned up each time this many new tasks have been seen. */
const forgetEvery = 100

interface Mark {
  readonly sinceNs: bigint
  skip: number
}

/**
 * A reader's position in one log: a timestamp, plus the number of messages read from that timestamp on. The count keeps
 * the position exact when messages share a timestamp. The timestamp is advanced in steps and trails the newest
 * message, because messages can be slightly out of order.
 */
class LogCursor {
  #mark: Mark
  #next: Mark | undefined
  #newestNs: bigint | undefined

  constructor({ sinceNs, skip }: LogPosition) {
    this.#mark = { sinceNs, skip }
  }

  get position(): LogPosition {
    return { ...this.#mark }
  }

  passed(timestampNs: bigint): void {
    // Some engines round `since` down to a whole second, so the first message may be older than the requested position.
    // In that case, move the position back to that message.
    if (this.#mark.skip === 0 && timestampNs < this.#mark.sinceNs)
      this.#mark = { sinceNs: timestampNs, skip: 0 }
    if (timestampNs >= this.#mark.sinceNs) this.#mark.skip++
    if (this.#next !== undefined && timestampNs >= this.#next.sinceNs) this.#next.skip++
    // Start `#newestNs` at the first message received rather than at `sinceNs`. When a log is resumed, the messages
    // that were already read are skipped, and they may be as recent as this one.
    this.#newestNs ??= timestampNs
    if (timestampNs <= this.#newestNs + logReorderWindowNs) return
    // This message is newer than all earlier ones, so its timestamp is a safe point to resume from later.
    this.#mark = this.#next ?? this.#mark
    this.#next = { sinceNs: timestampNs, skip: 1 }
    this.#newestNs = timestampNs
  }
}

/**
 * Tracks a reader's position in each task's log. When a node reconnects or the leader changes, the reader resumes there
 * without losing or repeating messages.
 */
export class LogCursors {
  readonly #sinceNs: bigint
  readonly #starts: Map<string, LogStart>
  readonly #isThere: (taskId: string) => boolean
  readonly #cursors = new Map<string, LogCursor>()
  #gone: ReadonlySet<string> = new Set()
  #forgetAt = forgetEvery

  /** @param isThere whether the task still exists. Cursors of removed tasks are eventually deleted. */
  constructor(
    { options, starts }: Pick<LogRequest, 'options' | 'starts'>,
    isThere: (taskId: string) => boolean,
  ) {
    this.#sinceNs = sinceNs(options)
    this.#starts = new Map(starts)
    this.#isThere = isThere
  }

  /** Whether any part of the task's log has arrived. */
  has(taskId: string): boolean {
    return this.#cursors.has(taskId)
  }

  /** Advances the cursors past a batch that has arrived. */
  took({ positions, messages }: LogBatch): void {
    for (const [taskId, position] of positions ?? []) this.#cursors.set(taskId, new LogCursor(position))
    let taskId: string | undefined
    let cursor: LogCursor | undefined
    for (const { source, timestampNs } of messages) {
      if (cursor === undefined || source.taskId !== taskId) {
        taskId = source.taskId
        cursor = this.#cursor(taskId)
      }
      cursor.passed(timestampNs)
    }
  }

  /** Returns the position at which to resume each task's log. */
  starts(): LogStarts {
    const cursors = [...this.#cursors].map(([taskId, { position }]) => [taskId, position] as const)
    return new Map([...this.#starts, ...cursors])
  }

  #cursor(taskId: string): LogCursor {
    let cursor = this.#cursors.get(taskId)
    if (cursor === undefined) {
      const start = this.#starts.get(taskId)
      const isPosition = start !== undefined && !('tail' in start)
      cursor = new LogCursor(isPosition ? start : { sinceNs: this.#sinceNs, skip: 0 })
      this.#cursors.set(taskId, cursor)
      if (this.#cursors.size >= this.#forgetAt) this.#forget()
    }
    return cursor
  }

  /**
   * Deletes the cursors of removed tasks, which pile up when a reader follows a service for months. A task must be
   * missing in two consecutive passes, because a follower's store may not have the newest tasks yet.
   */
  #forget(): void {
    const gone = new Set<string>()
    for (const taskId of this.#cursors.keys()) {
      if (this.#isThere(taskId)) continue
      if (this.#gone.has(taskId)) this.#cursors.delete(taskId)
      else gone.add(taskId)
    }
    this.#gone = gone
    this.#forgetAt = this.#cursors.size + forgetEvery
  }
}
