import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withKeptVolumes } from '../../../../src/compose/files/kept-volumes.js'
import { withLocalDataLabels } from '../../../../src/compose/stack/local-data.js'
import type { Mount, ServiceSpec } from '../../../../src/model/spec/index.js'
import { listVolumeNotes } from '../../../../src/manager/data/plan-notes.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { aService } from '../../../lib/fakes/builders.js'

function service(more: ServiceSpec, mount: Mount = {}, MaxReplicas = 0): ServiceSpec {
  const Mounts = [{ Type: 'volume', Source: 'data', Target: '/d', ...mount }]
  return withLocalDataLabels({
    TaskTemplate: { ContainerSpec: { Mounts }, Placement: { MaxReplicas } },
    ...more,
  })
}

test('a deployment labels replicated services that have local data, unless the file sets the labels', () => {
  assert.deepEqual(service({}).Labels, { 'skep.volume-copies': 'one' })
  assert.equal(service({}, { Type: 'bind', Source: '/srv' }).Labels?.['skep.data'], 'all')
  assert.equal(service({ Mode: { Global: {} } }).Labels, undefined)
  assert.equal(
    service({}, { VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } } }).Labels,
    undefined,
  )
})

test('global jobs and services with only scratch get no labels', () => {
  assert.equal(service({ Mode: { GlobalJob: {} } }).Labels, undefined)
  assert.deepEqual(service({ Labels: { 'skep.scratch': 'all' } }).Labels, { 'skep.scratch': 'all' })
})

test('each node gets its own copy only if the replicas do not fit on one node', () => {
  const copies = (perNode: number) =>
    service({ Mode: { Replicated: { Replicas: 2 } } }, {}, perNode).Labels?.['skep.volume-copies']
  assert.deepEqual([0, 1, 2].map(copies), ['one', 'per-node', 'one'])
  assert.equal(service({ Mode: { ReplicatedJob: {} } }, {}, 1).Labels?.['skep.volume-copies'], 'one')
})

const tie = (name: string, what: string, path = '/d') => `${name}: the data in ${path} ties ${what}`

test('the plan says which mounts tie a service to a node', () => {
  const services = [
    service({ Name: 'db' }),
    service({ Name: 'web', UpdateConfig: { Order: 'start-first' } }),
    service({ Name: 'shards' }, { Source: 's{{.Task.Slot}}' }),
    service({ Name: 'etcd', Mode: { Replicated: { Replicas: 3 } } }, { Source: 'raft' }, 1),
  ]
  assert.deepEqual(listVolumeNotes(emptyTables(), services, []), [
    tie('db', 'it to one node'),
    tie('web', 'it to one node'),
    'web: it updates start-first, so its old and new task write to /d at the same time',
    tie('shards', 'it to one node'),
    tie('etcd', 'each replica to its node'),
  ])
})

test('the plan names an anonymous volume by its path, and repeats no note of the deployed services', () => {
  const web = withLocalDataLabels(withKeptVolumes({ Name: 'web', Mode: { Replicated: {} } }, ['/html']))
  const tables = emptyTables()
  const services = [web, service({ Name: 'db' })]
  const ofWeb = tie('web', 'it to one node', '/html')
  const ofDb = tie('db', 'it to one node')
  assert.deepEqual(listVolumeNotes(tables, services, []), [ofWeb, ofDb])
  tables.services.set('s', aService({ id: 's', spec: web }))
  assert.deepEqual(listVolumeNotes(tables, services, []), [ofDb])
})

test('the plan warns of services that share a directory, but may run on different nodes', () => {
  const bind = (Name: string, Source: string, ReadOnly = false) =>
    service({ Name }, { Type: 'bind', Source, ReadOnly })
  const notes = listVolumeNotes(
    emptyTables(),
    [
      bind('app', '/srv/www'),
      bind('web', '/srv/www/css', true),
      bind('thumbs', '/srv/www/img'),
      bind('other', '/srv/www2', true),
      bind('metrics', '/', true),
    ],
    [],
  )
  assert.deepEqual(
    notes.flatMap((note) => /(\w+) may run on another node/.exec(note)?.[1] ?? []),
    ['web', 'thumbs'],
  )
})

test('the plan does not warn of services that are constrained to the same node', () => {
  const warned = (...constraints: string[]) => {
    const services = constraints.map((constraint, at) =>
      withLocalDataLabels({
        Name: `s${at}`,
        TaskTemplate: {
          ContainerSpec: { Mounts: [{ Type: 'bind', Source: '/srv/www', ReadOnly: at > 0 }] },
          Placement: { Constraints: [constraint] },
        },
      }),
    )
    return listVolumeNotes(emptyTables(), services, []).some((note) =>
      note.includes('may run on another node'),
    )
  }
  assert.equal(warned('node.id==a', 'node.id == a'), false)
  assert.equal(warned('node.id==a', 'node.id==b'), true)
  assert.equal(warned('node.role==worker', 'node.role==worker'), true)
})
