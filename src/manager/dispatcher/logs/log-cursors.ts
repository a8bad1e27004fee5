import {
  logDisorderNs,
  sinceNs,
  type LogBatch,
  type LogPosition,
  type LogRequest,
  type LogStart,
  type LogStarts,
} from '../../../model/logs.js'

/** After so many more tasks it is time to look which of them are gone. */
const forgetEvery = 100

interface Mark {
  readonly sinceNs: bigint
  skip: number
}

/**
 * Where a reader is in one log: how many messages came since a time, and since a newer one, which takes its place when
 * there is an even newer one. So a place is exact where messages share a time, and seconds ago at most.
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
    // An engine that knows whole seconds only begins with all of the second that it was asked for.
    if (this.#mark.skip === 0 && timestampNs < this.#mark.sinceNs)
      this.#mark = { sinceNs: timestampNs, skip: 0 }
    if (timestampNs >= this.#mark.sinceNs) this.#mark.skip++
    if (this.#next !== undefined && timestampNs >= this.#next.sinceNs) this.#next.skip++
    // What was skipped may be as new as the first message that came.
    this.#newestNs ??= timestampNs
    if (timestampNs <= this.#newestNs + logDisorderNs) return
    // All that came before is older than this.
    this.#mark = this.#next ?? this.#mark
    this.#next = { sinceNs: timestampNs, skip: 1 }
    this.#newestNs = timestampNs
  }
}

/**
 * Where a reader is in each of the logs that it was given: there it goes on when a node comes back, or another
 * manager leads. No message is lost, and none comes twice.
 */
export class LogCursors {
  readonly #sinceNs: bigint
  readonly #starts: Map<string, LogStart>
  readonly #isThere: (taskId: string) => boolean
  readonly #cursors = new Map<string, LogCursor>()
  #gone: ReadonlySet<string> = new Set()
  #forgetAt = forgetEvery

  /** @param isThere whether the swarm still has the task: others are forgotten some time. */
  constructor(
    { options, starts }: Pick<LogRequest, 'options' | 'starts'>,
    isThere: (taskId: string) => boolean,
  ) {
    this.#sinceNs = sinceNs(options)
    this.#starts = new Map(starts)
    this.#isThere = isThere
  }

  /** Something of the task's log has come. */
  has(taskId: string): boolean {
    return this.#cursors.has(taskId)
  }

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

  /** Where to go on. */
  starts(): LogStarts {
    const cursors = [...this.#cursors].map(([taskId, { position }]) => [taskId, position] as const)
    return new Map([...this.#starts, ...cursors])
  }

  #cursor(taskId: string): LogCursor {
    let cursor = this.#cursors.get(taskId)
    if (cursor === undefined) {
      const start = this.#starts.get(taskId)
      const isPlace = start !== undefined && !('tail' in start)
      cursor = new LogCursor(isPlace ? start : { sinceNs: this.#sinceNs, skip: 0 })
      this.#cursors.set(taskId, cursor)
      if (this.#cursors.size >= this.#forgetAt) this.#forget()
    }
    return cursor
  }

  /**
   * A reader that follows a service for months sees many tasks come and go. A replica may not know the newest ones yet,
   * so only a task that is missing twice is gone.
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
