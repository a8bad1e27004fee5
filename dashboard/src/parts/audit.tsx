import { now } from '../api/derived.js'
import { get } from '../api/http.js'
import { useLoaded } from '../api/use.js'
import { ago } from '../model/format.js'
import { matchesFilter } from './filter.js'
import { State } from './mark.js'
import { Table, type Column } from './table.js'

interface AuditRecord {
  readonly time: string
  readonly user: string
  readonly from: string
  readonly action: string
  readonly result: string
  readonly count: number
}

const shown = 15

const columns: readonly Column<AuditRecord>[] = [
  { title: 'When', cell: ({ time }) => <time dateTime={time}>{ago(time, now.value)}</time> },
  { title: 'User', cell: ({ user }) => user },
  { title: 'From', cell: ({ from }) => from },
  { title: 'Action', cell: ({ action }) => action },
  {
    title: 'Result',
    kind: 'wide',
    cell: ({ result, count }) => (
      <State mark={result === 'ok' ? 'ok' : 'fail'}>
        {count > 1 ? `${result} (${count} times)` : result}
      </State>
    ),
  },
]

/** Shows the newest records of the audit log that match the page's filter. It reads them again when `version` changes. */
export function Audit({ version }: { readonly version: string }) {
  const { data, error } = useLoaded(version, () => get<readonly AuditRecord[]>('/skep/v1/audit?limit=1000'))
  const rows = (data ?? []).filter(({ user, action }) => matchesFilter(user, action)).reverse()
  return (
    <section aria-labelledby="audit">
      <h2 id="audit">Who changed what</h2>
      {error !== undefined && <p class="error">{error}</p>}
      <Table
        label="Audit log"
        columns={columns}
        rows={rows.slice(0, shown)}
        keyOf={(row) => String(rows.indexOf(row))}
        empty="Nobody."
      />
      {rows.length > shown && (
        <p class="quiet">
          The newest {shown}. Filter, or run <code>skep audit</code>, to find older ones.
        </p>
      )}
    </section>
  )
}
