import { hostname, lastChange, nodes, reservedOn } from '../api/derived.js'
import { eventsSince } from '../api/events.js'
import { swarm, tables } from '../api/live.js'
import type { Node } from '../api/types.js'
import { useLoaded } from '../api/use.js'
import { count } from '../model/format.js'
import { isActive } from '../model/slots.js'
import { momentOf, timeline } from '../model/timeline.js'
import { CpuBar, MemoryBar } from '../parts/node-bars.js'
import { MarkIcon, State } from '../parts/mark.js'
import { Problems } from '../parts/problems.js'
import { Table, type Column } from '../parts/table.js'
import { Timeline } from '../parts/timeline.js'

const shownChanges = 10
const dayMs = 86_400_000
const busiestNodes = 8

/** The home page, which shows current problems and their causes. */
export function NowPage() {
  const state = swarm.value
  return (
    <>
      <h1>Now</h1>
      {state?.converged === true && (
        <p class="calm">
          <MarkIcon mark="ok" />{' '}
          {state.acknowledged.length === 0
            ? 'Everything runs as you asked.'
            : 'Every problem is acknowledged.'}
        </p>
      )}
      {state?.services.length === 0 && (
        <p class="quiet">
          To start your first service, run <code>docker service create --name web nginx</code>
        </p>
      )}
      <Problems />
      <section aria-labelledby="capacity">
        <h2 id="capacity">Capacity</h2>
        <TaskCounts />
        <Capacity />
      </section>
      <section aria-labelledby="changes">
        <h2 id="changes">Last changes</h2>
        <LastChanges />
      </section>
    </>
  )
}

/** Shows how many tasks are running, waiting or starting. */
function TaskCounts() {
  const active = [...tables.task.value.values()].filter(isActive)
  const running = active.filter(({ Status }) => Status.State === 'running').length
  const waiting = active.filter(({ NodeID }) => NodeID === undefined).length
  const starting = active.length - running - waiting
  const parts = [
    { mark: 'ok', text: `${running} running`, share: running },
    { mark: 'busy', text: `${starting} starting`, share: starting },
    { mark: 'wait', text: `${waiting} waiting for a node`, share: waiting },
  ] as const
  return (
    <div class="counts">
      <span class="stack" aria-hidden>
        {parts.map(
          ({ mark, share }) => share > 0 && <span key={mark} class={mark} style={{ flexGrow: share }} />,
        )}
      </span>
      <span>
        {count(active.length, 'task')}:{' '}
        {parts
          .filter(({ share }) => share > 0)
          .map(({ mark, text }) => (
            <State key={mark} mark={mark}>
              {text}
            </State>
          ))}
      </span>
    </div>
  )
}

const capacityColumns: readonly Column<Node>[] = [
  { title: 'Node', cell: (node) => <a href={`/ui/nodes/${node.ID}`}>{hostname(node)}</a> },
  { title: 'Tasks', kind: 'number', cell: ({ ID }) => reservedOn(ID).tasks },
  { title: 'CPUs reserved', cell: (node) => <CpuBar node={node} /> },
  { title: 'Memory reserved', cell: (node) => <MemoryBar node={node} /> },
]

/** Shows the nodes with the highest share of reserved resources. */
function Capacity() {
  const share = ({ ID, Description: { Resources } }: Node) => {
    const { nanoCpus, memoryBytes } = reservedOn(ID)
    return Math.max(nanoCpus / (Resources?.NanoCPUs ?? 1), memoryBytes / (Resources?.MemoryBytes ?? 1))
  }
  const all = nodes.value.filter(
    ({ Status, Spec }) => Status.State === 'ready' && Spec.Availability === 'active',
  )
  const fullest =
    all.length <= busiestNodes ? all : all.toSorted((a, b) => share(b) - share(a)).slice(0, busiestNodes)
  return (
    <>
      <Table
        label="Capacity of the nodes"
        columns={capacityColumns}
        rows={fullest}
        keyOf={({ ID }) => ID}
        empty="No node takes tasks."
      />
      {all.length > fullest.length && (
        <p class="quiet">
          The {busiestNodes} fullest of <a href="/ui/nodes">{all.length} nodes</a>
        </p>
      )}
    </>
  )
}

function LastChanges() {
  const { data = [], error } = useLoaded(lastChange.value, () =>
    eventsSince(Date.now() - dayMs, { type: ['service', 'node', 'network', 'secret', 'config'] }),
  )
  if (error !== undefined) return <p class="error">{error}</p>
  return (
    <>
      <Timeline moments={timeline(data.flatMap((event) => momentOf(event) ?? [])).slice(0, shownChanges)} />
      <p>
        <a href="/ui/changes">All changes</a>
      </p>
    </>
  )
}
