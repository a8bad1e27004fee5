import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildZone } from '../../../../../src/worker/dataplane/dns/config.js'
import type { DnsQuery } from '../../../../../src/worker/dataplane/dns/server/messages.js'
import { resolve, type DnsClient } from '../../../../../src/worker/dataplane/dns/server/resolve.js'
import type { NetworkTable } from '../../../../../src/model/networks/data-path.js'
import { endpoint, networkTable, service } from '../../../../lib/fakes/network-tables.js'
import { SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'

const env = new SimulatedEnv()
const ask = (
  networks: readonly NetworkTable[],
  name: string,
  type: DnsQuery['type'] = 'A',
  client?: Partial<DnsClient>,
) => resolve({ zones: networks.map((table) => buildZone(table)), ...client }, { name, type }, env)
const askSorted = (
  networks: readonly NetworkTable[],
  name: string,
  type: DnsQuery['type'] = 'A',
  client?: Partial<DnsClient>,
) => {
  const found = ask(networks, name, type, client)
  return typeof found === 'string' ? found : found.toSorted()
}

const shop = networkTable(
  { id: 'shop-id', name: 'shop' },
  [
    endpoint('web.1', ['10.0.1.3', 'fd00::3'], { serviceId: 'web', names: ['web.1.x8s', 'abc123', 'Front'] }),
    endpoint('web.2', ['10.0.1.4', 'fd00::4'], { serviceId: 'web' }),
    endpoint('web.3', ['10.0.1.5', 'fd00::5'], { serviceId: 'web', serving: false }),
    endpoint('db.1', ['10.0.1.6', 'fd00::6'], { serviceId: 'db', nodeId: 'node-2' }),
    endpoint('db.2', ['10.0.1.7', 'fd00::7'], { serviceId: 'db' }),
    endpoint('tool', ['10.0.1.8']),
  ],
  [service('web', ['10.0.1.2', 'fd00::2'], { names: ['web', 'WWW'] }), service('db', [])],
)

test('a service resolves to its virtual IP, by its name and its aliases', () => {
  for (const name of ['web', 'www']) assert.deepEqual(ask([shop], name), ['10.0.1.2'])
  assert.deepEqual(ask([shop], 'web', 'AAAA'), ['fd00::2'])
})

test('a service without a virtual IP resolves to its serving containers, and so does tasks.NAME', () => {
  assert.deepEqual(askSorted([shop], 'db'), ['10.0.1.6', '10.0.1.7'])
  assert.deepEqual(askSorted([shop], 'tasks.db', 'AAAA'), ['fd00::6', 'fd00::7'])
  assert.deepEqual(askSorted([shop], 'tasks.web'), ['10.0.1.3', '10.0.1.4'])
  assert.deepEqual(askSorted([shop], 'tasks.www'), ['10.0.1.3', '10.0.1.4'])
})

test('an alias leads to no task of a release that lacks it', () => {
  const old = endpoint('old', ['10.0.1.3'], { serviceId: 'web', missingAliases: ['WWW'] })
  const next = endpoint('new', ['10.0.1.4'], { serviceId: 'web' })
  const web = service('web', ['10.0.1.2'], { names: ['web', 'WWW'] })
  const askWith = (name: string, ...tasks: (typeof old)[]) =>
    ask([networkTable({ id: 'n' }, tasks, [web])], name)
  assert.deepEqual(askWith('web', old, next), ['10.0.1.2'])
  assert.deepEqual([askWith('www', old, next), askWith('tasks.www', old, next)], [['10.0.1.4'], ['10.0.1.4']])
  assert.deepEqual(askWith('www', old), askWith('www'))
  assert.deepEqual(askWith('www', { ...old, serving: false }, next), ['10.0.1.2'])
})

test('a task that does not listen yet is found by its peers, but gets no load', () => {
  const started = endpoint('b', ['10.0.1.4'], { serviceId: 'db', serving: false, phase: 'started' })
  const others = [
    endpoint('a', ['10.0.1.3'], { serviceId: 'db' }),
    endpoint('c', ['10.0.1.5'], { serviceId: 'db', serving: false, phase: 'starting' }),
  ]
  const table = networkTable({ id: 'n' }, [started, ...others], [service('db', [])])
  assert.deepEqual(askSorted([table], 'tasks.db'), ['10.0.1.3', '10.0.1.4'])
  assert.deepEqual(askSorted([table], 'db', 'A', { taskId: 'b' }), ['10.0.1.3', '10.0.1.4'])
  assert.deepEqual(ask([table], 'db'), ['10.0.1.3'])
  assert.deepEqual(ask([networkTable({ id: 'n' }, [started], [service('db', [])])], 'db'), ['10.0.1.4'])
})

test('a task’s health check reaches the task by its service’s name, until a task of the service is healthy', () => {
  const starting = endpoint('new', ['10.0.1.4'], { serviceId: 'web', serving: false, phase: 'starting' })
  const healthy = endpoint('old', ['10.0.1.3'], { serviceId: 'web' })
  const askWith = (tasks: readonly (typeof starting)[], taskId: string) =>
    ask([networkTable({ id: 'n' }, tasks, [service('web', ['10.0.1.2'])])], 'web', 'A', { taskId })
  assert.deepEqual(askWith([starting], 'new'), ['10.0.1.4'])
  assert.deepEqual(askWith([starting], 'other'), ['10.0.1.2'])
  assert.deepEqual(askWith([starting, healthy], 'new'), ['10.0.1.2'])
})

test('an alias does not hide the other records of a public domain', () => {
  const table = networkTable({ id: 'n' }, [
    endpoint('proxy', ['10.0.1.3'], { names: ['proxy', 'example.com'] }),
  ])
  assert.equal(ask([table], 'example.com', 'other'), 'unknown')
  assert.deepEqual(ask([table], 'proxy', 'other'), [])
})

test('while a zone is missing, service names are neither reported as absent nor forwarded', () => {
  const results = ['web', 'tasks.web', 'example.com'].map((name) => ask([], name, 'A', { lacksZones: true }))
  assert.deepEqual(results, ['unavailable', 'unavailable', 'unknown'])
})

test('each container comes first about equally often', () => {
  const first = Array.from({ length: 400 }, () => ask([shop], 'db')[0])
  const share = first.filter((address) => address === '10.0.1.6').length / first.length
  assert.ok(share > 0.4 && share < 0.6, `${share}`)
})

test('containers are found by their own names, on all nodes and before they serve', () => {
  assert.deepEqual(ask([shop], 'front'), ['10.0.1.3'])
  assert.deepEqual(ask([shop], 'abc123', 'AAAA'), ['fd00::3'])
  assert.deepEqual(ask([shop], 'db.1'), ['10.0.1.6'])
  assert.deepEqual(ask([shop], 'web.3'), ['10.0.1.5'])
})

test('a hostname that a container shares with its replacement resolves to the serving one', () => {
  const table = networkTable({ id: 'n' }, [
    endpoint('old', ['10.0.1.3'], { names: ['old', 'db1'], serving: false }),
    endpoint('new', ['10.0.1.4'], { names: ['new', 'db1'] }),
  ])
  assert.deepEqual(ask([table], 'db1'), ['10.0.1.4'])
})

test('containers with the hostname of their service do not hide its virtual IP', () => {
  const table = networkTable(
    { id: 'n' },
    [endpoint('task', ['10.0.1.3'], { serviceId: 'web', names: ['web.1', 'web'] })],
    [service('web', ['10.0.1.2'])],
  )
  assert.deepEqual(ask([table], 'web'), ['10.0.1.2'])
})

test('a known name without an address of the requested family gets an empty response', () => {
  assert.deepEqual(ask([shop], 'tool', 'AAAA'), [])
  assert.deepEqual(ask([shop], 'web', 'MX'), [])
})

test('a virtual IP resolves as long as the service has containers, even if none is serving', () => {
  const task = endpoint('t', ['10.0.1.3'], { serviceId: 'web', serving: false })
  const virtual = service('web', ['10.0.1.2'])
  const direct = service('web', [])
  assert.deepEqual(ask([networkTable({ id: 'n' }, [task], [virtual])], 'web'), ['10.0.1.2'])
  assert.equal(ask([networkTable({ id: 'n' }, [], [virtual])], 'web'), 'absent')
  assert.equal(ask([networkTable({ id: 'n' }, [task], [direct])], 'web'), 'absent')
  assert.equal(ask([networkTable({ id: 'n' }, [task], [virtual])], 'tasks.web'), 'absent')
})

test('the first network that has a name wins, and the name can include the network', () => {
  const first = networkTable({ id: 'a' }, [endpoint('db', ['10.0.1.3'])])
  const second = networkTable({ id: 'b', name: 'Back.End' }, [
    endpoint('db', ['10.0.2.3']),
    endpoint('x.y', ['10.0.2.4']),
  ])
  const empty = networkTable({ id: 'c' }, [], [service('db', ['10.0.3.2'])])
  assert.deepEqual(ask([first, second], 'db'), ['10.0.1.3'])
  assert.deepEqual(ask([second, first], 'db'), ['10.0.2.3'])
  assert.deepEqual(ask([empty, first], 'db'), ['10.0.1.3'])
  assert.deepEqual(ask([first, second], 'db.back.end'), ['10.0.2.3'])
  assert.deepEqual(ask([first, second], 'x.y.back.end'), ['10.0.2.4'])
  assert.deepEqual(ask([first, second], 'x.y'), ['10.0.2.4'])
  assert.equal(ask([first, second], 'x.y.a'), 'unknown')
  assert.equal(ask([first], 'db.back.end'), 'unknown')
})

test('reverse lookups resolve only container addresses, and forward all others', () => {
  assert.deepEqual(ask([shop], '3.1.0.10.in-addr.arpa', 'PTR'), ['web.1.x8s.shop'])
  const six = '3.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.d.f.ip6.arpa'
  assert.deepEqual(ask([shop], six, 'PTR'), ['web.1.x8s.shop'])
  assert.equal(ask([shop], '2.1.0.10.in-addr.arpa', 'PTR'), 'unknown')
  assert.equal(ask([shop], 'example.com'), 'unknown')
})

test('a link makes an alias resolve like its name, only for the container that has it', () => {
  assert.deepEqual(ask([shop], 'store', 'A', { links: ['tool:my-store', 'web:store'] }), ['10.0.1.2'])
  assert.deepEqual(ask([], 'self', 'A', { links: ['10.0.9.2:self'] }), ['10.0.9.2'])
  assert.equal(ask([shop], 'store'), 'unknown')
})

test("only the tasks of a dnsrr service get its peers by the service's name", () => {
  assert.deepEqual(ask([shop], 'web', 'A', { taskId: 'web.1' }), ['10.0.1.2'])
  assert.deepEqual(ask([shop], 'web', 'A', { taskId: 'db.1' }), ['10.0.1.2'])
})

test('only a starting task reaches itself, and only by the names of its service', () => {
  const tasks = [
    endpoint('new', ['10.0.1.3'], { serviceId: 'web', serving: false, phase: 'starting' }),
    endpoint('draining', ['10.0.1.4'], { serviceId: 'web', serving: false }),
  ]
  const table = networkTable({ id: 'n' }, tasks, [service('web', ['10.0.1.2'])])
  assert.deepEqual(ask([table], 'web', 'A', { taskId: 'draining' }), ['10.0.1.2'])
  assert.deepEqual(ask([table], 'draining', 'A', { taskId: 'new' }), ['10.0.1.4'])
})

test('a task that stands for a container of Compose finds itself by all names of its service', () => {
  const tasks = [
    endpoint('old', ['10.0.1.3'], { serviceId: 'hub' }),
    endpoint('new', ['10.0.1.4'], { serviceId: 'hub', serving: false, phase: 'starting' }),
  ]
  const hub = service('hub', ['10.0.1.2'], { names: ['hub', 'JupyterHub'], isOneContainer: true })
  const table = networkTable({ id: 'n', name: 'net' }, tasks, [hub])
  for (const name of ['hub', 'jupyterhub', 'hub.net']) {
    const found = ['old', 'new', 'other'].flatMap((taskId) => ask([table], name, 'A', { taskId }))
    assert.deepEqual(found, ['10.0.1.3', '10.0.1.4', '10.0.1.2'], name)
  }
})

test('a container can have the name of a service without tasks, or no name', () => {
  const endpoints = [endpoint('web', ['10.0.1.3']), endpoint('x', ['10.0.1.4'], { names: [] })]
  const table = networkTable({ id: 'n' }, endpoints, [service('web', ['10.0.1.2'])])
  assert.deepEqual(ask([table], 'web'), ['10.0.1.3'])
  assert.equal(ask([table], '4.1.0.10.in-addr.arpa', 'PTR'), 'unknown')
})

test('three addresses appear in all six orders', () => {
  const table = networkTable({ id: 'n' }, [endpoint('db', ['10.0.1.3', '10.0.1.4', '10.0.1.5'])])
  assert.equal(new Set(Array.from({ length: 100 }, () => String(ask([table], 'db')))).size, 6)
})

test("a name prefers the task's own stack, in one network too", () => {
  const ids = ['a', 'b']
  const shared = networkTable(
    { id: 'shared', name: 'shared' },
    ids.map((id, at) => endpoint(`${id}.1`, [`10.0.2.${at + 3}`], { serviceId: id })),
    ids.map((id, at) => service(id, [`10.0.2.${at + 1}`], { names: [`${id}_db`, 'db'], stack: id })),
  )
  const from = (taskId: string, name = 'db') => askSorted([shared], name, 'A', { taskId })
  assert.deepEqual(
    [from('a.1'), from('b.1'), from('b.1', 'tasks.db'), from('b.1', 'a_db'), from('stranger')],
    [['10.0.2.1'], ['10.0.2.2'], ['10.0.2.4'], ['10.0.2.1'], ['10.0.2.1', '10.0.2.2']],
  )
})
