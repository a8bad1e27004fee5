import type { Run, Task } from '../api/types.js'
import { formatDate, formatDuration } from '../model/format.js'
import type { Mark } from '../model/marks.js'
import { LogEnd } from './last-lines.js'
import { State } from './mark.js'
import { TaskLogs } from './slots.js'
import { Table, type Column } from './table.js'

const marks: Readonly<Record<Run['result'], Mark>> = {
  running: 'busy',
  succeeded: 'done',
  failed: 'fail',
  'timed-out': 'fail',
  replaced: 'off',
  skipped: 'wait',
}

const columns: readonly Column<Run>[] = [
  {
    title: 'Started',
    kind: 'unbroken',
    cell: ({ startedAt }) => (
      <time dateTime={startedAt} title={new Date(startedAt).toLocaleString()}>
        {formatDate(startedAt)}
      </time>
    ),
  },
  {
    title: 'Took',
    kind: 'unbroken',
    cell: ({ startedAt, endedAt }) =>
      endedAt === undefined ? '–' : formatDuration(Math.max(0, Date.parse(endedAt) - Date.parse(startedAt))),
  },
  {
    title: 'Result',
    cell: ({ result, error, lastLines }) => (
      <>
        <State mark={marks[result]}>{result.replace('-', ' ')}</State> <small>{error}</small>
        {lastLines && <LogEnd lines={lastLines} />}
      </>
    ),
  },
]

interface RunsProps {
  readonly runs: readonly Run[]
  /** The tasks of a cron job. A run offers its logs for as long as its task is kept. */
  readonly tasks?: readonly Task[]
}

/** Lists the recent runs of a cron job or of a backup. */
export function Runs({ runs, tasks }: RunsProps) {
  const number: Column<Run> = { title: 'Run', cell: ({ iteration }) => (iteration ? `#${iteration}` : '–') }
  const logs: Column<Run> = {
    title: 'Logs',
    kind: 'actions',
    cell: ({ iteration }) => {
      const own = tasks?.filter(({ JobIteration }) => iteration && JobIteration?.Index === iteration) ?? []
      // Of several tasks, the one that failed explains the result.
      const task = own.find(({ Status }) => Status.State === 'failed') ?? own[0]
      return task && <TaskLogs task={task} />
    },
  }
  return (
    <Table
      label="Recent runs"
      columns={tasks === undefined ? columns : [number, ...columns, logs]}
      rows={runs}
      keyOf={({ startedAt, iteration }) => `${startedAt} ${iteration}`}
      empty="No run has been recorded yet."
    />
  )
}
