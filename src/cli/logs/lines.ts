// Parses and merges the log streams of services for `skep logs`.
import { isDeepStrictEqual } from 'node:util'
import type { StreamFrame } from '../../client/multiplexed.js'
import { newestFirst } from '../../deploy/tasks.js'
import { groupBy } from '../../env/group-by.js'
import { memoize } from '../../env/memoize.js'
import type { TaskResponse } from '../../routes/schema/types.js'

export interface LogLine {
  /** RFC 3339 with nine digits after the second, so that times can be compared as strings. */
  readonly time: string
  readonly taskId: string
  readonly stream: 'stdout' | 'stderr'
  readonly text: string
}

const errorStream = 3
const idsInDetails =
  /^(?:\S*,)?com\.docker\.swarm\.service\.id=(\w+),(?:\S*,)?com\.docker\.swarm\.task\.id=(\w+)/

/** Cached, because all lines of a task have the same details. */
const parseDetails = memoize((details: string) => {
  const [, serviceId, taskId] = idsInDetails.exec(details) ?? []
  return serviceId === undefined || taskId === undefined ? undefined : { serviceId, taskId }
})

/**
 * Parses a frame of a service's log, which must have timestamps, details and whole lines.
 * @throws {Error} if the daemon reports that the log is incomplete.
 */
export function parseLine({ stream, data }: StreamFrame): LogLine & { readonly serviceId: string } {
  const line = withoutLineEnd(data.toString())
  const timeEnd = line.indexOf(' ')
  const detailsEnd = line.indexOf(' ', timeEnd + 1)
  const ids = detailsEnd < 0 ? undefined : parseDetails(line.slice(timeEnd + 1, detailsEnd))
  if (stream === errorStream || ids === undefined) throw new Error(line)
  return {
    time: line.slice(0, timeEnd),
    serviceId: ids.serviceId,
    taskId: ids.taskId,
    stream: stream === 1 ? 'stdout' : 'stderr',
    text: line.slice(detailsEnd + 1),
  }
}

/** A regular expression would search the whole line. */
function withoutLineEnd(line: string): string {
  if (line.endsWith('\r\n')) return line.slice(0, -2)
  return line.endsWith('\n') ? line.slice(0, -1) : line
}

export const byTime = (a: Pick<LogLine, 'time'>, b: Pick<LogLine, 'time'>): number =>
  Number(a.time > b.time) - Number(a.time < b.time)

/** Remembers how far a search has come, so that following the logs neither repeats a match nor exceeds `--tail`. */
export class PrintedMatches {
  readonly #tail: number
  readonly #lastByTask = new Map<string, string>()
  #count = 0
  #oldest: string | undefined

  constructor(tail: number | 'all' = 'all') {
    this.#tail = tail === 'all' ? Infinity : tail
  }

  add(lines: readonly Pick<LogLine, 'time' | 'taskId'>[]): void {
    this.#count += lines.length
    for (const { time, taskId } of lines) {
      if (time > (this.#lastByTask.get(taskId) ?? '')) this.#lastByTask.set(taskId, time)
      if (this.#oldest === undefined || time < this.#oldest) this.#oldest = time
    }
  }

  isNew({ time, taskId }: Pick<LogLine, 'time' | 'taskId'>): boolean {
    const tailStart = this.#count >= this.#tail ? this.#oldest : undefined
    return time > (this.#lastByTask.get(taskId) ?? tailStart ?? '')
  }
}

/** Merges sorted logs by time, and buffers only one batch of each. Yields a line once no log can have an earlier one. */
export async function* mergeLogs<Line extends Pick<LogLine, 'time'>>(
  logs: readonly AsyncIterator<readonly Line[]>[],
): AsyncGenerator<Line[]> {
  const buffers = new Map(logs.map((log): [typeof log, Line[]] => [log, []]))
  const refill = async (log: AsyncIterator<readonly Line[]>) => {
    while (buffers.get(log)?.length === 0) {
      const next = await log.next()
      if (next.done) buffers.delete(log)
      else buffers.set(log, [...next.value])
    }
  }
  for (;;) {
    await Promise.all(logs.map(refill))
    const batches = [...buffers.values()]

    // All logs have been read up to the end of the batch that ends first.
    const lastLines = batches.flatMap((lines) => lines.slice(-1))
    const [limit] = lastLines.sort(byTime)
    if (limit === undefined) return

    const due = batches.flatMap((lines) => {
      const count = lines.findLastIndex(({ time }) => time <= limit.time) + 1
      return lines.splice(0, count)
    })
    yield due.sort(byTime)
  }
}

/**
 * Returns the ended tasks that ran an earlier spec of their service. The current spec is that of the newest task with a
 * container.
 */
export function listOutdatedTasks(tasks: readonly TaskResponse[]): readonly TaskResponse[] {
  return [...groupBy(tasks, ({ ServiceID }) => ServiceID).values()].flatMap(listOutdatedOfService)
}

function listOutdatedOfService(tasks: readonly TaskResponse[]): readonly TaskResponse[] {
  const created = newestFirst(tasks.filter(({ Status }) => Status.ContainerStatus?.ContainerID))
  const currentSpec = created[0]?.Spec
  const firstOutdated = created.findIndex(({ Spec }) => !isDeepStrictEqual(Spec, currentSpec))
  if (firstOutdated < 0) return []
  return created.slice(firstOutdated).filter(({ Status }) => Status.State !== 'running')
}
