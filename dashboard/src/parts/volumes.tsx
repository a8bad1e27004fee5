import type { NodeVolumeList } from '../../../src/routes/schema/local-volumes.js'
import { serviceNamed } from '../api/derived.js'
import { call } from '../api/http.js'
import { usePolled } from '../api/use.js'
import { getServiceName } from '../model/backups.js'
import { formatBytes, formatSource } from '../model/format.js'
import { emptyText, matchesFilter } from './filter.js'
import { Ago, Await, Section } from './layout.js'
import { State } from './mark.js'
import { Table, type Column } from './table.js'
import { aimed } from './copy.js'
import { mayAdminister } from './dialog.js'

type NodeVolume = NodeVolumeList['volumes'][number]

/** Each request makes all nodes measure their volumes. */
const refreshMs = 60_000

const listReplicas = ({ users, removedUsers }: NodeVolume) =>
  users.filter((name) => !removedUsers.includes(name))
const isUnused = (volume: NodeVolume) => listReplicas(volume).length + volume.containers.length === 0

function Users(volume: NodeVolume) {
  if (isUnused(volume)) return <State mark="off">unused</State>
  return (
    <>
      {listReplicas(volume).map((name) => {
        const service = serviceNamed.value.get(getServiceName({ name }))
        return (
          service && (
            <a key={name} href={`/ui/services/${service.ID}`}>
              {name}
            </a>
          )
        )
      })}
      {volume.containers.map((name) => `container ${name}`).join(', ')}
    </>
  )
}

const commonColumns: readonly Column<NodeVolume>[] = [
  { title: 'Name', cell: ({ name }) => formatSource(name) },
  { title: 'Node', needsHosts: true, kind: 'unbroken', cell: ({ hostname }) => hostname },
  {
    title: 'Size',
    kind: 'unbroken',
    cell: ({ sizeBytes }) => (sizeBytes === undefined ? '–' : formatBytes(sizeBytes)),
  },
]

const renderStatus = ({ status, absence }: NodeVolume) =>
  absence ? <State mark="fail">{status}</State> : status

const volumeColumns: readonly Column<NodeVolume>[] = [
  ...commonColumns,
  { title: 'Used by', kind: 'wide', cell: (volume) => <Users {...volume} /> },
  { title: 'Status', cell: renderStatus },
]

const leftoverColumns: readonly Column<NodeVolume>[] = [
  ...commonColumns,
  {
    title: 'Left',
    kind: 'unbroken',
    cell: ({ leftover }) => (leftover?.leftAt === undefined ? '–' : <Ago time={leftover.leftAt} />),
  },
  { title: 'Origin', kind: 'wide', cell: renderStatus },
]

const keyOf = ({ nodeId, name }: NodeVolume) => `${nodeId} ${name}`
const isShown = ({ name, hostname, users }: NodeVolume) => matchesFilter(name, hostname, ...users)

function Leftovers({ rows }: { readonly rows: readonly NodeVolume[] }) {
  if (rows.length === 0) return null
  return (
    <Section title="Leftovers">
      <Table label="Leftovers" columns={leftoverColumns} rows={rows} keyOf={keyOf} empty="None." />
      {mayAdminister && (
        <p class="quiet">
          Those that provably hold nothing unique expire, and <code>{aimed('skep prune')}</code> deletes them
          now. To delete the others too, run <code>{aimed('skep prune --volumes')}</code>.
        </p>
      )}
    </Section>
  )
}

/** Lists each node's copy of each volume, and then the leftovers. */
export function NodeVolumes() {
  const loaded = usePolled('volumes', () => call('GET /skep/v1/volumes'), refreshMs)
  const shown = loaded.data?.volumes.filter(isShown) ?? []
  return (
    <>
      <Section title="Volumes">
        <Await loaded={loaded}>
          {({ warnings }) => (
            <>
              <Table
                label="Volumes"
                columns={volumeColumns}
                rows={shown.filter(({ leftover }) => leftover === undefined)}
                keyOf={keyOf}
                empty={emptyText('None.')}
              />
              {warnings.length > 0 && (
                <p class="quiet">This list may be incomplete: {warnings.join('; ')}.</p>
              )}
            </>
          )}
        </Await>
      </Section>
      <Leftovers rows={shown.filter(({ leftover }) => leftover !== undefined)} />
    </>
  )
}
