import { findBackupState } from '../../../src/model/backups/backup-names.js'
import { restore } from '../actions/backups.js'
import { isOneHost, serviceNamed } from '../api/derived.js'
import { call } from '../api/http.js'
import type { BackupSnapshot, BackupState } from '../api/types.js'
import { useLoaded } from '../api/use.js'
import { isAdministrator } from '../api/user.js'
import { isRestoring, getServiceName, formatVolumes } from '../model/backups.js'
import { formatBytes, formatDate, listText } from '../model/format.js'
import type { Mark } from '../model/marks.js'
import { BackUpButton, BackupMark, LastSuccess, Schedule, useBackups } from '../parts/data.js'
import { ActionButton, mayAdminister } from '../parts/dialog.js'
import { Ago, Await, Fact, Section } from '../parts/layout.js'
import { State } from '../parts/mark.js'
import { Runs } from '../parts/runs.js'
import { Table, type Column } from '../parts/table.js'

/** The data of one replica with its snapshots, or one of the swarm's own jobs. */
export function BackupPage({ id }: { readonly id: string }) {
  return (
    <Await loaded={useBackups()}>
      {({ backups }) => {
        const backup = findBackupState(backups, id)
        return backup === undefined ? <p>{id} has no local data.</p> : <Details backup={backup} />
      }}
    </Await>
  )
}

function Details({ backup }: { readonly backup: BackupState }) {
  const { name, hostname, problem, lastRestore, schedule, runs = [] } = backup
  const hasData = backup.volumes.length > 0
  const service = serviceNamed.value.get(getServiceName(backup))
  return (
    <>
      <header>
        <h1>{hasData ? `Backups of ${name}` : name}</h1>
        <BackupMark {...backup} />
        <div class="buttons">{hasData && <BackUpButton backup={backup} look="primary" />}</div>
      </header>
      <dl class="facts">
        <Fact name="Service">
          {service && <a href={`/ui/services/${service.ID}`}>{getServiceName(backup)}</a>}
        </Fact>
        {hasData && (
          <Fact name="Data">
            {formatVolumes(backup)} {!isOneHost.value && <small>on {hostname}</small>}
          </Fact>
        )}
        <Fact name="Schedule">
          <Schedule {...backup} />
        </Fact>
        <Fact name="Last success">
          <LastSuccess {...backup} />
        </Fact>
      </dl>
      {problem !== '' && <p class="warning">{problem}</p>}
      {lastRestore !== undefined && (
        <Section title="Last restore">
          <Progress {...lastRestore} />
        </Section>
      )}
      {schedule !== '' && (
        <Section title="Recent runs">
          <Runs runs={runs} />
        </Section>
      )}
      {hasData && (
        <Section title="Snapshots">
          {isAdministrator ? (
            <Snapshots backup={backup} />
          ) : (
            <p class="quiet">Only administrators can list and restore them.</p>
          )}
        </Section>
      )}
    </>
  )
}

type Restore = NonNullable<BackupState['lastRestore']>

const steps: Readonly<Record<Restore['state'], readonly [Mark, string]>> = {
  checking: ['busy', 'Checking the node'],
  copying: ['busy', 'Fetching and verifying the files'],
  stopping: ['busy', 'Stopping the tasks'],
  installing: ['busy', 'Replacing the files'],
  done: ['done', 'Restored'],
  failed: ['fail', 'Failed. Nothing was replaced'],
  cancelled: ['off', 'Cancelled. Nothing was replaced'],
}

function Progress({
  state,
  volumes,
  to,
  restoredFrom,
  error,
  setAsideVolumes,
  waiting,
  copiedBytes,
  totalBytes,
}: Restore) {
  const [mark, text] = steps[state]
  return (
    <div class="card" role="status">
      <State mark={mark}>{text}</State>
      {state === 'copying' && totalBytes > 0 && ` ${formatBytes(copiedBytes)} of ${formatBytes(totalBytes)}`}
      <p>
        {listText(volumes)} on {to.hostname}, from the backup of {restoredFrom && formatDate(restoredFrom)}.
      </p>
      {error !== '' && <p class="error">{isAdministrator ? error : 'Only administrators see the reason.'}</p>}
      {setAsideVolumes.length > 0 && (
        <p class="quiet">The replaced files were kept as {listText(setAsideVolumes)}.</p>
      )}
      {state === 'done' && waiting.length > 0 && <p>Not running yet: {listText(waiting)}.</p>}
    </div>
  )
}

function Snapshots({ backup }: { readonly backup: BackupState }) {
  const {
    name: replica,
    saved: [name],
    lastSuccessAt,
  } = backup
  // Each request runs restic, so the list is read again only after a new backup.
  const loaded = useLoaded(`${name} ${lastSuccessAt}`, async () =>
    name === undefined
      ? []
      : (await call('GET /skep/v1/backups/snapshots', { query: { volume: name, replica } })).snapshots,
  )
  const columns: readonly Column<BackupSnapshot>[] = [
    { title: 'Time', cell: ({ time }) => formatDate(time) },
    { title: 'Age', cell: ({ time }) => <Ago time={time} /> },
    { title: 'Size', cell: ({ sizeBytes }) => formatBytes(sizeBytes) },
    { title: 'ID', cell: ({ id }) => <code>{id.slice(0, 8)}</code> },
    {
      title: 'Actions',
      kind: 'actions',
      cell: (snapshot) =>
        mayAdminister &&
        !isRestoring(backup) && (
          <ActionButton look="quiet" action={restore(backup, snapshot)}>
            Restore
          </ActionButton>
        ),
    },
  ]
  return (
    <Await loaded={loaded}>
      {(snapshots) => (
        <Table
          label="Snapshots"
          columns={columns}
          rows={snapshots.toReversed()}
          most={20}
          keyOf={({ id }) => id}
          empty="There are none yet."
        />
      )}
    </Await>
  )
}
