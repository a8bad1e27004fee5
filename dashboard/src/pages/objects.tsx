import { removeObject } from '../actions/objects.js'
import { now, serviceName, services } from '../api/derived.js'
import { tables } from '../api/live.js'
import type { DataObject, Service } from '../api/types.js'
import { ago } from '../model/format.js'
import { group } from '../model/group.js'
import { ask, mayChange } from '../parts/dialog.js'
import { Filter, matchesFilter } from '../parts/filter.js'
import { Table, type Column } from '../parts/table.js'

type ObjectKind = 'secret' | 'config' | 'volume'

interface Item {
  readonly kind: ObjectKind
  readonly id: string
  readonly name: string
  readonly created: string
  readonly labels?: DataObject['Spec']['Labels']
  readonly users: readonly Service[]
  /** True for a volume that each node creates for itself. The dashboard cannot remove it. */
  readonly isLocal?: boolean
}

/** Indexes the services by the keys of the objects that they use. */
function usersBy(keysOf: (service: Service) => readonly (string | undefined)[]) {
  const uses = services.value.flatMap((service) =>
    Array.from(new Set(keysOf(service)), (key) => ({ key, service })),
  )
  const byKey = group(uses, ({ key }) => key)
  return (key: string) => byKey.get(key)?.map(({ service }) => service) ?? []
}

const containerOf = ({ Spec }: Service) => Spec.TaskTemplate?.ContainerSpec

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

const mountedVolumes = (service: Service) =>
  (containerOf(service)?.Mounts ?? []).filter(({ Type }) => Type === 'volume' || Type === 'cluster')

/** Lists the cluster volumes, and the node-local volumes that services mount. */
function volumeItems(): readonly Item[] {
  const shared = [...tables.volume.value.values()].map(({ Name, CreatedAt = '' }) => ({
    name: Name,
    created: CreatedAt,
  }))
  const known = new Set(shared.map(({ name }) => name))
  const named = new Set(
    services.value.flatMap((service) => mountedVolumes(service).map(({ Source = '' }) => Source)),
  )
  const local = [...named]
    .filter((name) => name !== '' && !known.has(name))
    .map((name) => ({ name, created: '', isLocal: true }))
  const usersOf = usersBy((service) => mountedVolumes(service).map(({ Source }) => Source))
  return [...shared, ...local].map((volume) => ({
    ...volume,
    kind: 'volume',
    id: volume.name,
    users: usersOf(volume.name),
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
  {
    title: 'Created',
    cell: ({ created, isLocal = false }) =>
      isLocal ? <span class="quiet">with its first task</span> : ago(created, now.value),
  },
  {
    title: 'Action',
    kind: 'actions',
    cell: (item) =>
      mayChange(item.labels) &&
      item.isLocal !== true && (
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
        (containerOf(service)?.Secrets ?? []).map(({ SecretID }) => SecretID),
      ),
    },
    {
      title: 'Configs',
      items: dataItems('config', tables.config.value.values(), (service) =>
        (containerOf(service)?.Configs ?? []).map(({ ConfigID }) => ConfigID),
      ),
    },
    { title: 'Volumes', items: volumeItems() },
  ]
  return (
    <>
      <header>
        <h1>Secrets, configs and volumes</h1>
        <Filter label="Filter by name or service" />
      </header>
      {groups.map(({ title, items }) => (
        <section key={title} aria-labelledby={title}>
          <h2 id={title}>{title}</h2>
          <Table label={title} columns={columns} rows={sorted(items)} keyOf={({ id }) => id} empty="None." />
        </section>
      ))}
    </>
  )
}
