import type { BackupList, BackupState } from '../../../src/routes/schema/backups.js'
import { now } from '../api/derived.js'
import { get } from '../api/http.js'
import { swarm } from '../api/live.js'
import { useLoaded } from '../api/use.js'
import { isAdministrator } from '../api/user.js'
import { ago, bytes, count } from '../model/format.js'
import type { Mark } from '../model/marks.js'
import { State } from '../parts/mark.js'
import { Table, type Column } from '../parts/table.js'

function statusOf({
  schedule,
  lost,
  problem,
  hasFailed,
  activity,
  lastSuccessAt,
}: BackupState): readonly [Mark, string] {
  if (schedule === '') return ['wait', 'no backup']
  if (lost.length > 0) return ['fail', 'lost with its node']
  if (problem !== '') return ['fail', hasFailed ? 'failed' : 'overdue']
  if (activity !== 'idle') return ['busy', activity]
  return lastSuccessAt === undefined ? ['off', 'scheduled'] : ['ok', 'ok']
}

const columns: readonly Column<BackupState>[] = [
  { title: 'What', cell: ({ name }) => name },
  {
    title: 'Data',
    cell: ({ volumes, leftOut }) =>
      volumes.map((name) => (leftOut?.includes(name) ? `${name} (not saved)` : name)).join(', '),
  },
  { title: 'Node', kind: 'unbroken', cell: ({ hostname }) => hostname },
  { title: 'Schedule (UTC)', kind: 'unbroken', cell: ({ schedule }) => schedule },
  {
    title: 'Last success',
    cell: ({ lastSuccessAt: time }) =>
      time === undefined ? 'never' : <time dateTime={time}>{ago(time, now.value)}</time>,
  },
  {
    title: 'Size',
    kind: 'unbroken',
    cell: ({ sizeBytes }) => (sizeBytes === undefined ? '' : bytes(sizeBytes)),
  },
  {
    title: 'Status',
    cell: (backup) => {
      const [mark, text] = statusOf(backup)
      return <State mark={mark}>{text}</State>
    },
  },
  { title: 'Reason', cell: ({ problem }) => problem },
]

/** Backups are not in the watch, so the page reads them again with its clock, and when the status changes. */
export function BackupsPage() {
  const { data, error } = useLoaded(`${now.value} ${swarm.value?.summary}`, () =>
    get<BackupList>('/skep/v1/backups'),
  )
  const { target, backups = [] } = data ?? {}
  const unsaved = backups.filter(({ schedule }) => schedule === '').length
  return (
    <>
      <header>
        <h1>Backups</h1>
      </header>
      {error !== undefined && <p class="error">{error}</p>}
      {target === '' && (
        <p>
          The swarm makes no backups. Give it a bucket with <code>skep backup target</code>.
        </p>
      )}
      {target && isAdministrator && (
        <p>
          The target is <code>{target}</code>.
        </p>
      )}
      {target && unsaved > 0 && (
        <p>
          The data of {count(unsaved, 'replica')} has no backup. To save it, give its service the labels{' '}
          <code>skep.backup</code> and <code>skep.backup.mode</code>.
        </p>
      )}
      {data && (
        <Table
          label="Backups"
          columns={columns}
          rows={backups}
          keyOf={({ name }) => name}
          empty="No service has local data."
        />
      )}
    </>
  )
}
