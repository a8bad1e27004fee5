import { isDeepStrictEqual } from 'node:util'
import type { StreamFrame } from '../../client/multiplexed.js'
import { newestFirst } from '../../deploy/tasks.js'
import type { TaskResponse } from '../../routes/schema/types.js'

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
 * Parses a frame of a service's log, which must have timestamps, details and whole lines.
 * @throws {Error} if the daemon reports that the log is incomplete.
 */
export function parseLine({ stream, data }: StreamFrame): LogLine {
  const line = data.toString().replace(/\r?\n$/, '')
  const [start, time = '', taskId = ''] = prefix.exec(line) ?? []
  if (stream === errorStream || start === undefined) throw new Error(line)
  return { time, taskId, stream: stream === 1 ? 'stdout' : 'stderr', text: line.slice(start.length) }
}

export const byTime = (a: Pick<LogLine, 'time'>, b: Pick<LogLine, 'time'>): number =>
  Number(a.time > b.time) - Number(a.time < b.time)

/** Merges sorted logs, and holds only one batch of each. A line waits until no log can have an earlier one. */
export async function* mergeLogs<Line extends Pick<LogLine, 'time'>>(
  logs: readonly AsyncIterator<readonly Line[]>[],
): AsyncGenerator<Line[]> {
  const held = new Map(logs.map((log): [typeof log, Line[]] => [log, []]))
  const refill = async (log: AsyncIterator<readonly Line[]>) => {
    while (held.get(log)?.length === 0) {
      const next = await log.next()
      if (next.done) held.delete(log)
      else held.set(log, [...next.value])
    }
  }
  for (;;) {
    await Promise.all(logs.map(refill))
    const batches = [...held.values()]
    const [last] = batches.flatMap((lines) => lines.slice(-1)).sort(byTime)
    if (last === undefined) return
    const isDue = ({ time }: Line) => time <= last.time
    yield batches.flatMap((lines) => lines.splice(0, lines.findLastIndex(isDue) + 1)).sort(byTime)
  }
}

/** Returns the ended tasks of a service that precede its current release: that of the newest task with a container. */
export function outdatedTasks(tasks: readonly TaskResponse[]): readonly TaskResponse[] {
  const created = newestFirst(tasks.filter(({ Status }) => Status.ContainerStatus?.ContainerID))
  const end = created.findIndex(({ Spec }) => !isDeepStrictEqual(Spec, created[0]?.Spec))
  return end < 0 ? [] : created.slice(end).filter(({ Status }) => Status.State !== 'running')
}
