import { useState } from 'preact/hooks'
import type { ContainerSpec } from '../../../src/model/spec/index.js'
import { serviceName } from '../api/derived.js'
import { call } from '../api/http.js'
import type { Service } from '../api/types.js'
import { useLoaded } from '../api/use.js'
import { isViewer } from '../api/user.js'
import { DataSection } from './data.js'
import { Await, Section } from './layout.js'
import { Table, type Column } from './table.js'
import { formatSource } from '../model/format.js'

interface MountRow {
  readonly target: string
  readonly source: string
  readonly kind: 'data' | 'scratch' | 'read-only'
}

const meanings = {
  data: 'a task starts only with these files',
  scratch: 'a task may start without these files',
  'read-only': '',
}

const mountColumns: readonly Column<MountRow>[] = [
  { title: 'Path', kind: 'wide', cell: ({ target }) => <code>{target}</code> },
  { title: 'Source', cell: ({ source }) => source },
  {
    title: 'Kind',
    cell: ({ kind }) => (
      <>
        {kind} <span class="quiet">{meanings[kind] && `· ${meanings[kind]}`}</span>
      </>
    ),
  },
]

function mountRows(
  { Mounts = [], Secrets = [], Configs = [] }: ContainerSpec,
  data: readonly string[],
): readonly MountRow[] {
  const file = (source: string, directory: string, name = ''): MountRow => ({
    target: name.startsWith('/') ? name : directory + name,
    source,
    kind: 'read-only',
  })
  return [
    ...Mounts.map(({ Type, Source = '', Target = '', ReadOnly }): MountRow => ({
      target: Target,
      source: `${Type || 'bind'} ${formatSource(Source)}`,
      kind: data.includes(Target) ? 'data' : ReadOnly ? 'read-only' : 'scratch',
    })),
    ...Secrets.map(({ SecretName, File }) => file(`secret ${SecretName}`, '/run/secrets/', File?.Name)),
    ...Configs.flatMap(({ ConfigName, File }) => (File ? file(`config ${ConfigName}`, '/', File.Name) : [])),
  ]
}

/** Lists a service's mounts, and the backups of its data. The daemon says which mounts are data. */
export function Mounts({ service }: { readonly service: Service }) {
  const { ID, Version, Spec } = service
  const loaded = useLoaded(String(Version.Index), async () => {
    const { services } = await call('GET /skep/v1/status', { query: { name: ID } })
    return mountRows(Spec.TaskTemplate?.ContainerSpec ?? {}, services[0]?.dataMounts ?? [])
  })
  return (
    <>
      <Section title="Mounts">
        <Await loaded={loaded}>
          {(rows) => (
            <Table
              label="Mounts"
              columns={mountColumns}
              rows={rows}
              keyOf={({ target }) => target}
              empty="It has none."
            />
          )}
        </Await>
      </Section>
      {loaded.data?.some(({ kind }) => kind === 'data') && <DataSection of={[serviceName(service)]} />}
    </>
  )
}

const variableColumns: readonly Column<readonly string[]>[] = [
  { title: 'Name', kind: 'wide', cell: ([name]) => <code>{name}</code> },
  { title: 'Value', cell: ([name = '', value = '']) => <Value name={name} value={value} /> },
]

export function Variables({ service }: { readonly service: Service }) {
  const rows = (service.Spec.TaskTemplate?.ContainerSpec?.Env ?? []).map((text) => text.split(/=(.*)/s))
  return (
    <Section title="Environment variables">
      <Table
        label="Variables"
        columns={variableColumns}
        rows={rows}
        keyOf={([name = '']) => name}
        empty="It has none."
      />
    </Section>
  )
}

/** The daemon never sends a value to a viewer. */
function Value({ name, value }: { readonly name: string; readonly value: string }) {
  const [isShown, setShown] = useState(false)
  if (isViewer) return <span class="quiet">hidden from viewers</span>
  const verb = isShown ? 'Hide' : 'Show'
  return (
    <>
      <button type="button" class="quiet" aria-label={`${verb} ${name}`} onClick={() => setShown(!isShown)}>
        {verb}
      </button>
      <code>{isShown ? value : '••••••••'}</code>
    </>
  )
}
