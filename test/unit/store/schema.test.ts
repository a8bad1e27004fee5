import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tableNames, type Task } from '../../../src/model/objects.js'
import { emptyTables, isUniquelyNamed, type IndexName } from '../../../src/store/schema.js'
import { aNode, aService, aTask } from '../../lib/fakes/builders.js'

const mounts = (...names: string[]) => ({ Mounts: names.map((Source) => ({ Type: 'volume', Source })) })

test('only objects that users name have unique names', () => {
  assert.equal(
    tableNames.filter(isUniquelyNamed).join(' '),
    'clusters networks secrets configs volumes services',
  )
})

test('a service is found by everything that it refers to', () => {
  const { services } = emptyTables()
  const spec = {
    Name: 'Web',
    Networks: [{ Target: 'old' }, {}],
    EndpointSpec: { Ports: [{ PublishedPort: 80 }, { PublishedPort: 0 }, {}] },
    TaskTemplate: {
      Networks: [{ Target: 'new' }],
      ContainerSpec: {
        ...mounts('data'),
        Secrets: [{ SecretID: 's' }, {}],
        Configs: [{ ConfigID: 'c' }, {}],
      },
    },
  }
  const endpoint = { spec: {}, ports: [{ PublishedPort: 53, Protocol: 'udp' }], virtualIPs: [] }
  services.set('bare', aService({ id: 'bare', spec: {} }))
  services.set('web', aService({ id: 'web', spec: { TaskTemplate: {}, EndpointSpec: {} } }))
  services.set('web', aService({ id: 'web', spec, endpoint }))
  const keys: readonly (readonly [IndexName<'services'>, string])[] = [
    ['name', 'web'],
    ['network', 'old'],
    ['network', 'new'],
    ['publishedPort', '80/tcp'],
    ['publishedPort', '53/udp'],
    ['localVolume', 'volume data'],
    ['secret', 's'],
    ['config', 'c'],
  ]
  for (const [index, key] of keys) assert.equal(services.countBy(index, key), 1, key)
  for (const key of ['0/tcp', 'undefined/tcp']) assert.equal(services.countBy('publishedPort', key), 0)
})

test('the indexes of tasks follow each change of a task', () => {
  const { tasks } = emptyTables()
  let task = aTask({ id: 't' })
  tasks.set('t', task)
  assert.equal(tasks.countBy('slot', 'undefined/slot/1'), 0)
  const steps: readonly (readonly [Partial<Task>, IndexName<'tasks'>, string])[] = [
    [{ serviceId: 'a' }, 'service', 'a'],
    [{ serviceId: 'b' }, 'slot', 'b/slot/1'],
    [{ slot: 0 }, 'slot', 'b/slot/0'],
    [{ nodeId: 'n' }, 'slot', 'b/node/n'],
    [{ nodeId: 'o' }, 'slot', 'b/node/o'],
    [{ slot: 2 }, 'slot', 'b/slot/2'],
    [{ nodeId: 'm' }, 'node', 'm'],
    [{ networks: [{ networkId: 'net', addresses: [], aliases: [] }] }, 'network', 'net'],
    [{ assignment: { volumes: [{ id: 'v', source: '', target: '' }] } }, 'volume', 'v'],
    [{ spec: { ContainerSpec: mounts('data', 'data') } }, 'localVolume', 'volume data'],
  ]
  for (const [change, index, key] of steps) {
    assert.deepEqual(tasks.by(index, key), [])
    tasks.set('t', (task = { ...task, ...change }))
    assert.deepEqual(tasks.by(index, key), [task], key)
  }
})

test('nodes are found by host name and by certificate request, and deployments by stack', () => {
  const { nodes, deployments } = emptyTables()
  const { description: _unknown, ...joining } = aNode({ id: 'joining' })
  nodes.set('joining', { ...joining, certificate: { role: 'worker', status: 'pending', csrPem: 'CSR' } })
  nodes.set('Host', aNode({ id: 'Host' }))
  const contents = { stack: 'shop', number: 1, setAtMs: 0, networks: [], services: [], dependencies: [] }
  deployments.set('d', { id: 'd', version: 1, createdAtMs: 0, updatedAtMs: 0, ...contents })
  assert.deepEqual(
    [nodes.countBy('name', 'host'), nodes.countBy('csr', 'CSR'), deployments.countBy('stack', 'shop')],
    [1, 1, 1],
  )
})
