import { cancellableKinds } from '../../../src/model/operations/operations.js'
import { cancelOperation } from '../actions/operations.js'
import { call } from '../api/http.js'
import type { OperationResponse } from '../api/types.js'
import { usePolled } from '../api/use.js'
import { formatBytes } from '../model/format.js'
import type { Mark } from '../model/marks.js'
import { formatCaller } from '../model/users.js'
import { addTargetFlags } from '../parts/copy.js'
import { ActionButton, mayAdminister } from '../parts/dialog.js'
import { emptyText, Filter, matchesFilter } from '../parts/filter.js'
import { Ago, Await } from '../parts/layout.js'
import { State } from '../parts/mark.js'
import { Table, type Column } from '../parts/table.js'

function getMark({ state, obstacle }: OperationResponse): Mark {
  if (state === 'done') return 'done'
  if (state === 'undone') return 'back'
  return obstacle === undefined ? 'busy' : 'wait'
}

function Status(operation: OperationResponse) {
  const { state, step, message, obstacle, warnings, doneBytes, totalBytes } = operation
  const progress =
    step === 'copying' && totalBytes > 0 ? ` ${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}` : ''
  const lines = [obstacle === undefined ? message : `${message}: ${obstacle}`, ...warnings]
  return (
    <>
      <State mark={getMark(operation)}>{state === 'running' ? step + progress : state}</State>{' '}
      {lines.map((line) => (
        <small key={line}>{addTargetFlags(line)}</small>
      ))}
    </>
  )
}

const mayCancel = ({ kind, state, step }: OperationResponse): boolean =>
  mayAdminister &&
  state === 'running' &&
  step !== 'undoing' &&
  step !== 'starting' &&
  cancellableKinds.has(kind)

const columns: readonly Column<OperationResponse>[] = [
  { title: 'Operation', kind: 'unbroken', cell: ({ kind }) => kind },
  { title: 'Of', cell: ({ subject }) => subject },
  { title: 'Status', cell: (operation) => <Status {...operation} /> },
  { title: 'Started by', cell: ({ author }) => (author === undefined ? '–' : formatCaller(author)) },
  { title: 'Changed', kind: 'unbroken', cell: ({ updatedAt }) => <Ago time={updatedAt} /> },
  {
    title: 'Actions',
    kind: 'actions',
    cell: (operation) =>
      mayCancel(operation) && (
        <ActionButton look="quiet" action={cancelOperation(operation)}>
          Cancel…
        </ActionButton>
      ),
  },
]

/** Keeps the daemon's order, but puts the running operations first. */
function listRows(operations: readonly OperationResponse[]): readonly OperationResponse[] {
  const shown = operations.filter(({ kind, subject, state }) => matchesFilter(kind, subject, state))
  return shown.toSorted((a, b) => Number(b.state === 'running') - Number(a.state === 'running'))
}

export function OperationsPage() {
  const loaded = usePolled('operations', () => call('GET /skep/v1/operations'), 1000)
  return (
    <>
      <header>
        <h1>Operations</h1>
        <Filter label="Filter by kind, subject or state" />
      </header>
      <Await loaded={loaded}>
        {({ operations }) => (
          <Table
            label="Operations"
            columns={columns}
            rows={listRows(operations)}
            most={40}
            keyOf={({ id }) => id}
            empty={emptyText('The leader has done no long work yet, such as a move or a backup.')}
          />
        )}
      </Await>
    </>
  )
}
