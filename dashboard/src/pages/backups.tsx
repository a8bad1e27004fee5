import { backUp, takeOver } from '../actions/backups.js'
import type { BackupList, BackupState } from '../api/types.js'
import { isAdministrator } from '../api/user.js'
import { backupStatus, buildDataRows } from '../model/backups.js'
import { count } from '../model/format.js'
import { aimed } from '../parts/copy.js'
import { DataTable, getPageUrl, jobColumns, useBackups } from '../parts/data.js'
import { ActionButton, mayAdminister } from '../parts/dialog.js'
import { DrillsSection } from '../parts/drills.js'
import { Filter, matchesFilter } from '../parts/filter.js'
import { Await, Section } from '../parts/layout.js'
import { Problems } from '../parts/problems.js'
import { RoleNote } from '../parts/role-note.js'
import { Table, type Column } from '../parts/table.js'

const columns: readonly Column<BackupState>[] = [
  { title: 'Job', cell: (job) => <a href={getPageUrl(job)}>{job.name}</a> },
  ...jobColumns,
]

export function BackupsPage() {
  const loaded = useBackups()
  const { target, isReadOnly } = loaded.data ?? {}
  return (
    <>
      <header>
        <h1>Backups</h1>
        <Filter label="Filter by name, node or status" />
        {mayAdminister && target && (
          <div class="buttons">
            {isReadOnly ? (
              <ActionButton action={takeOver}>Take over</ActionButton>
            ) : (
              <ActionButton action={backUp()}>Back up everything</ActionButton>
            )}
          </div>
        )}
      </header>
      <Problems matches={({ kind }) => kind === 'failover' || kind === 'no-failover' || kind === 'drill'} />
      <Await loaded={loaded}>{(list) => <Overview {...list} />}</Await>
    </>
  )
}

function Overview({ target, isReadOnly, backups }: BackupList) {
  const rows = buildDataRows(backups)
  const unsaved = rows.filter(({ schedule }) => schedule === '').length
  const matches = (backup: BackupState) =>
    matchesFilter(backup.name, backup.hostname, backupStatus(backup)[1], ...backup.volumes)
  const jobs = backups.filter((backup) => backup.volumes.length === 0 && matches(backup))
  return (
    <>
      {target === '' && (
        <p class="warning">
          The swarm makes no backups. Give it a bucket with <code>{aimed('skep backup target')}</code>.
          <RoleNote needs="admin" />
        </p>
      )}
      {isReadOnly && <p class="warning">This swarm was restored. It makes no backups until it takes over.</p>}
      {target && isAdministrator && (
        <p class="quiet">
          The backups are in <code>{target}</code>.
        </p>
      )}
      {target && unsaved > 0 && (
        <p class="warning">
          The data of {count(unsaved, 'replica')} has no backup. To save it, give its service the labels{' '}
          <code>skep.backup</code> and <code>skep.backup.mode</code>.
        </p>
      )}
      <DataTable backups={rows.filter(matches)} />
      <DrillsSection matches={(stackName) => matchesFilter(stackName)} />
      {jobs.length > 0 && (
        <Section title="The swarm’s own state, and checks">
          <Table label="Jobs" columns={columns} rows={jobs} keyOf={({ name }) => name} empty="" />
        </Section>
      )}
    </>
  )
}
