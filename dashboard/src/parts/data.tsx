import { backUp, restoreSet } from '../actions/backups.js'
import { now } from '../api/derived.js'
import type { BackupState } from '../api/types.js'
import { usePolled } from '../api/use.js'
import { isAdministrator } from '../api/user.js'
import {
  backupStatus,
  buildDataRows,
  isRestoring,
  getServiceName,
  formatVolumes,
  type DataRow,
} from '../model/backups.js'
import { formatSchedule } from '../model/cron.js'
import { formatAhead, formatBytes, formatDate, listText } from '../model/format.js'
import { ActionButton, mayAdminister } from './dialog.js'
import { emptyText } from './filter.js'
import { Ago, Await, Section } from './layout.js'
import { State } from './mark.js'
import { Table, type Column } from './table.js'
import { call } from '../api/http.js'

export const useBackups = () => usePolled('backups', () => call('GET /skep/v1/backups'), 2000)

export const getPageUrl = ({ name }: BackupState) => `/ui/backups/${encodeURIComponent(name)}`

export function BackupMark(backup: BackupState) {
  const [mark, text] = backupStatus(backup)
  return <State mark={mark}>{text}</State>
}

export function Schedule({ schedule, nextRunAt }: BackupState) {
  return (
    <>
      {schedule === '' ? 'none' : formatSchedule(schedule)}
      {nextRunAt !== undefined && (
        <small title={formatDate(nextRunAt)}>next {formatAhead(nextRunAt, now.value)}</small>
      )}
    </>
  )
}

export function LastSuccess({ lastSuccessAt, sizeBytes }: BackupState) {
  return (
    <>
      {lastSuccessAt === undefined ? 'never' : <Ago time={lastSuccessAt} />}
      {sizeBytes !== undefined && <small>{formatBytes(sizeBytes)}</small>}
    </>
  )
}

export function BackUpButton({
  backup,
  look,
}: {
  readonly backup: BackupState
  readonly look: 'quiet' | 'primary'
}) {
  const canRun =
    backup.lost.length === 0 &&
    backup.nextRunAt !== undefined &&
    backup.activity === 'idle' &&
    !isRestoring(backup)
  return mayAdminister && canRun ? (
    <ActionButton look={look} action={backUp(getServiceName(backup))}>
      Back up now
    </ActionButton>
  ) : null
}

/** The columns that the data of services shares with the swarm's own jobs. */
export const jobColumns: readonly Column<BackupState>[] = [
  { title: 'Schedule', cell: (backup) => <Schedule {...backup} /> },
  { title: 'Last success', kind: 'unbroken', cell: (backup) => <LastSuccess {...backup} /> },
  {
    title: 'Status',
    cell: (backup) => (
      <>
        <BackupMark {...backup} /> <small>{backup.problem}</small>
      </>
    ),
  },
]

const columns: readonly Column<DataRow>[] = [
  {
    title: 'Data of',
    cell: (backup) => (
      <>
        <a href={getPageUrl(backup)}>{backup.name}</a>
        {backup.sharedWith.length > 0 && `, shared with ${listText(backup.sharedWith)}`}{' '}
        <small>{formatVolumes(backup)}</small>
      </>
    ),
  },
  { title: 'Node', needsHosts: true, kind: 'unbroken', cell: ({ hostname }) => hostname },
  ...jobColumns,
  {
    title: 'Actions',
    kind: 'actions',
    cell: (backup) => (
      <>
        <BackUpButton backup={backup} look="quiet" />
        {mayAdminister && backup.saved.length > 0 && <a href={getPageUrl(backup)}>Restore…</a>}
      </>
    ),
  },
]

export function DataTable({ backups }: { readonly backups: readonly DataRow[] }) {
  return (
    <Table
      label="Data"
      columns={columns}
      rows={backups}
      most={40}
      keyOf={({ name }) => name}
      empty={emptyText('There is no local data to show.')}
    />
  )
}

/** Shows where the services with these names have their data, and its backups. */
export function DataSection({
  of,
  stackName,
}: {
  readonly of: readonly string[]
  readonly stackName?: string
}) {
  const loaded = useBackups()
  const rows = buildDataRows(loaded.data?.backups ?? []).filter((row) =>
    [row.name, ...row.sharedWith].some((name) => of.includes(getServiceName({ name }))),
  )
  if (rows.length === 0 && loaded.error === undefined) return null
  const saved = rows.filter((row) => row.saved.length > 0)
  return (
    <Section title="Data and backups">
      <Await loaded={loaded}>{() => <DataTable backups={rows} />}</Await>
      {mayAdminister && stackName !== undefined && saved.length > 1 && !saved.some(isRestoring) && (
        <p>
          <ActionButton action={restoreSet(stackName, saved)}>Restore all…</ActionButton>
        </p>
      )}
      {!isAdministrator && <p class="quiet">Only administrators start backups and restore them.</p>}
    </Section>
  )
}
