import { removeObject } from '../actions/objects.js'
import { now, serviceName, services } from '../api/derived.js'
import { tables } from '../api/live.js'
import type { DataObject, Service } from '../api/types.js'
import { formatAgo } from '../model/format.js'
import { group } from '../model/group.js'
import { ask, mayChange } from '../parts/dialog.js'
import { emptyText, Filter, matchesFilter } from '../parts/filter.js'
import { Table, type Column } from '../parts/table.js'
import { NodeVolumes } from '../parts/volumes.js'
import { Section } from '../parts/layout.js'

type ObjectKind = 'secret' | 'config' | 'volume'

interface Item {
  readonly kind: ObjectKind
  readonly id: string
  readonly name: string
  readonly created: string
  readonly labels?: DataObject['Spec']['Labels']
  readonly users: readonly Service[]
}

/** Indexes the services by the keys of the objects that they use. */
function usersBy(keysOf: (service: Service) => readonly (string | undefined)[]) {
  const uses = services.value.flatMap((service) =>
    Array.from(new Set(keysOf(service)), (key) => ({ key, service })),
  )
  const byKey = group(uses, ({ key }) => key)
  return (key: string) => byKey.get(key)?.map(({ service }) => service) ?? []
}

const getContainerSpec = ({ Spec }: Service) => Spec.TaskTemplate?.ContainerSpec

function dataItems(
  kind: 'secret' | 'config',
  objects: Iterable<DataObject>,
  idsOf: (service: Service) => readonly (string | undefined)[],
): readonly Item[] {
  const usersOf = usersBy(idsOf)
  return [...objects].map(({ ID, Spec, CreatedAt }) => ({
    kind,
    id: ID,
    name: Spec.Name,
    created: CreatedAt,
    labels: Spec.Labels,
    users: usersOf(ID),
  }))
}

function clusterVolumes(): readonly Item[] {
  const usersOf = usersBy((service) => {
    const mounts = getContainerSpec(service)?.Mounts ?? []
    return mounts.filter(({ Type }) => Type === 'cluster').map(({ Source }) => Source)
  })
  return Array.from(tables.volume.value.values(), ({ Name, CreatedAt = '' }) => ({
    kind: 'volume',
    id: Name,
    name: Name,
    created: CreatedAt,
    users: usersOf(Name),
  }))
}

const columns: readonly Column<Item>[] = [
  { title: 'Name', cell: ({ name }) => name },
  {
    title: 'Used by',
    kind: 'wide',
    cell: ({ users }) =>
      users.length === 0 ? (
        <span class="quiet">nothing</span>
      ) : (
        users.map((service) => (
          <a key={service.ID} href={`/ui/services/${service.ID}`}>
            {serviceName(service)}
          </a>
        ))
      ),
  },
  { title: 'Created', cell: ({ created }) => formatAgo(created, now.value) },
  {
    title: 'Action',
    kind: 'actions',
    cell: (item) =>
      mayChange(item.labels) && (
        <button
          type="button"
          class="quiet"
          aria-label={`Remove ${item.name}`}
          onClick={() => ask(removeObject(item.kind, item, item.users.map(serviceName)))}
        >
          Remove
        </button>
      ),
  },
]

/** Lists unused objects first, because they can be removed. */
const sorted = (items: readonly Item[]) =>
  items
    .filter(({ name, users }) => matchesFilter(name, ...users.map(serviceName)))
    .toSorted(
      (a, b) => Number(a.users.length > 0) - Number(b.users.length > 0) || a.name.localeCompare(b.name, 'en'),
    )

export function ObjectsPage() {
  const groups = [
    {
      title: 'Secrets',
      items: dataItems('secret', tables.secret.value.values(), (service) =>
        (getContainerSpec(service)?.Secrets ?? []).map(({ SecretID }) => SecretID),
      ),
    },
    {
      title: 'Configs',
      items: dataItems('config', tables.config.value.values(), (service) =>
        (getContainerSpec(service)?.Configs ?? []).map(({ ConfigID }) => ConfigID),
      ),
    },
  ]
  if (tables.volume.value.size > 0) groups.push({ title: 'Cluster volumes', items: clusterVolumes() })
  return (
    <>
      <header>
        <h1>Secrets, configs and volumes</h1>
        <Filter label="Filter by name or service" />
      </header>
      {groups.map(({ title, items }) => (
        <Section key={title} title={title}>
          <Table
            label={title}
            columns={columns}
            rows={sorted(items)}
            keyOf={({ id }) => id}
            empty={emptyText('None.')}
          />
        </Section>
      ))}
      <NodeVolumes />
    </>
  )
}
