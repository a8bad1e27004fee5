import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulatedNetwork, type NetworkConsumer } from '../../../../src/worker/agent/index.js'
import { boundedDescription, applyTablesUpdate } from '../../../../src/worker/agent/network-tables.js'
import { sleep } from '../../../../src/env/env.js'
import type {
  DataPathDescription,
  DataPathNetwork,
  NetworkTables,
} from '../../../../src/model/networks/data-path.js'
import {
  maxDataPathTextLength,
  maxDataPathWarnings,
  type NetworkTablesMessage,
} from '../../../../src/wire/index.js'
import { Fixture } from './fixture.js'

const network: DataPathNetwork = {
  id: 'net',
  name: 'net',
  vxlanId: 4097,
  subnets: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }],
  ingress: false,
  internal: false,
  encrypted: false,
}
const endpoint = (id: string) => ({ id, nodeId: 'n1', addresses: ['10.0.1.5'], names: [id], serving: true })
const nothing = { port: 4789, nodes: [], removedNodes: [], networks: [], removedNetworks: [] }
const complete = (revision: number, ...endpoints: string[]): NetworkTablesMessage => ({
  type: 'network-tables',
  kind: 'complete',
  appliesTo: 0,
  revision,
  ...nothing,
  networks: [{ id: 'net', network, endpoints: endpoints.map(endpoint), services: [], removed: [] }],
})
const change = (appliesTo: number, revision: number, endpoints: string[], removed: string[] = []) => ({
  ...complete(revision),
  kind: 'incremental' as const,
  appliesTo,
  networks: [{ id: 'net', endpoints: endpoints.map(endpoint), services: [], removed }],
})

/** A fake data path that can be made slow to apply tables. */
class Kernel implements NetworkConsumer {
  description: DataPathDescription = { addr: '' }
  readonly taken: string[][] = []
  fails = false
  release: (() => void) | undefined
  isSlow = false

  async setTables({ networks }: NetworkTables): Promise<void> {
    this.taken.push([...(networks.get('net')?.endpoints.keys() ?? [])])
    if (this.isSlow) await new Promise<void>((resolve) => (this.release = resolve))
    if (this.fails) throw new Error('nft: no such table')
  }
}

test('tables are acknowledged when the kernel has them', async () => {
  const kernel = new Kernel()
  const fixture = new Fixture({ network: kernel })
  const manager = await fixture.open()
  assert.deepEqual(manager.of('hello')[0]?.dataPath, { addr: '' })
  kernel.isSlow = true
  manager.say(complete(7, 'a'))
  await fixture.run(10)
  assert.deepEqual(kernel.taken, [['a']])
  assert.deepEqual(manager.of('network-ack'), [])
  // Changes that arrive meanwhile are merged, and applied in one step afterwards.
  manager.say(change(7, 8, ['b']))
  manager.say(change(8, 9, ['c'], ['a']))
  await fixture.run(10)
  assert.equal(kernel.taken.length, 1)
  kernel.isSlow = false
  kernel.release?.()
  await fixture.run(10)
  assert.deepEqual(kernel.taken, [['a'], ['b', 'c']])
  assert.deepEqual(
    manager.of('network-ack').map(({ revision }) => revision),
    [7, 9],
  )
  await fixture.stop()
})

test('after a restart, the stored tables apply only if no manager sends newer ones soon', async () => {
  const kernel = new Kernel()
  const fixture = new Fixture({ network: kernel })
  const manager = await fixture.open()
  manager.say(complete(7, 'a'))
  await fixture.run(10)
  await fixture.restart()
  assert.deepEqual(kernel.taken, [['a']], 'the kernel may be ahead of the disk')
  await fixture.run(5000)
  assert.deepEqual(kernel.taken, [['a'], ['a']])
  assert.deepEqual(fixture.manager.of('network-ack'), [])
  await fixture.stop()
})

test('tables are written to disk at once, and then less often while they keep changing', async () => {
  const fixture = new Fixture({ network: new Kernel() })
  const manager = await fixture.open()
  const putTables = fixture.disk.putTables.bind(fixture.disk)
  const written: string[][] = []
  fixture.disk.putTables = async (tables) => {
    written.push([...(tables.networks.get('net')?.endpoints.keys() ?? [])])
    await sleep(fixture.env, 5)
    await putTables(tables)
  }
  manager.say(complete(7, 'a'))
  await fixture.run(1)
  assert.deepEqual(written, [['a']])
  manager.say(change(7, 8, ['b']))
  await fixture.run(10)
  manager.say(change(8, 9, ['c']))
  await fixture.run(30)
  assert.deepEqual(written, [['a']])
  await fixture.run(20)
  assert.deepEqual(written, [['a'], ['a', 'b', 'c']])
  await fixture.stop()
})

test('a slow write delays the next one by a second at most', async () => {
  const fixture = new Fixture({ network: new Kernel() })
  const manager = await fixture.open()
  let writes = 0
  fixture.disk.putTables = () => (++writes === 1 ? sleep(fixture.env, 2000) : Promise.resolve())
  manager.say(complete(7, 'a'))
  await fixture.run(1)
  manager.say(change(7, 8, ['b']))
  await fixture.run(3010)
  assert.equal(writes, 2)
  await fixture.stop()
})

test('tables that could not be stored are stored later', async () => {
  const fixture = new Fixture({ network: new Kernel() })
  const manager = await fixture.open()
  const putTables = fixture.disk.putTables.bind(fixture.disk)
  fixture.disk.putTables = () => Promise.reject(new Error('disk full'))
  manager.say(complete(7, 'a'))
  await fixture.run(1000)
  fixture.disk.putTables = putTables
  await fixture.run(30_000)
  assert.deepEqual([...(fixture.disk.tables?.networks.get('net')?.endpoints.keys() ?? [])], ['a'])
  await fixture.stop()
})

test('after a gap, the agent requests the complete tables once', async () => {
  const kernel = new Kernel()
  const fixture = new Fixture({ network: kernel })
  const manager = await fixture.open()
  manager.say(complete(7, 'a'))
  manager.say(change(8, 9, ['c']))
  manager.say(change(9, 10, ['d']))
  await fixture.run(10)
  assert.equal(manager.of('resync').length, 1)
  manager.say(complete(10, 'a', 'b', 'c', 'd'))
  await fixture.run(10)
  assert.deepEqual(kernel.taken.at(-1), ['a', 'b', 'c', 'd'])
  await fixture.stop()
})

test('tables that the kernel refuses are retried', async () => {
  const kernel = new Kernel()
  kernel.fails = true
  const fixture = new Fixture({ network: kernel })
  const manager = await fixture.open()
  manager.say(complete(7, 'a'))
  await fixture.run(500)
  assert.deepEqual(manager.of('network-ack'), [])
  kernel.fails = false
  await fixture.run(1000)
  assert.deepEqual(
    manager.of('network-ack').map(({ revision }) => revision),
    [7],
  )
  await fixture.stop()
})

test('new tables do not wait for the retry of refused ones', async () => {
  const kernel = new Kernel()
  kernel.fails = true
  const fixture = new Fixture({ network: kernel })
  const manager = await fixture.open()
  manager.say(complete(7, 'a'))
  await fixture.run(60_000)
  kernel.fails = false
  manager.say(change(7, 8, ['b']))
  await fixture.run(10)
  assert.deepEqual(
    manager.of('network-ack').map(({ revision }) => revision),
    [8],
  )
  await fixture.stop()
})

test('managers learn at once how new tables change the description of the node', async () => {
  const kernel = new Kernel()
  const fixture = new Fixture({ network: kernel })
  const manager = await fixture.open()
  kernel.description = { addr: '', warnings: ['port 80 is taken by nginx'] }
  manager.say(complete(7, 'a'))
  await fixture.run(10)
  manager.say(change(7, 8, ['b']))
  await fixture.run(10)
  assert.deepEqual(
    manager.of('description').map(({ dataPath }) => dataPath),
    [kernel.description],
  )
  await fixture.stop()
})

test('managers learn when the description of the data path changes', async () => {
  const kernel = new Kernel()
  const fixture = new Fixture({ network: kernel })
  const manager = await fixture.open()
  kernel.description = { addr: '', warnings: ['port 80 is taken by nginx', 'x'.repeat(5000)] }
  fixture.agent.redescribe()
  await fixture.run(10)
  const { warnings } = manager.of('description')[0]?.dataPath ?? {}
  assert.deepEqual(
    warnings?.map((text) => text.length),
    [25, 1024],
  )
  await fixture.stop()
})

test('a message changes only the rows that it lists', () => {
  const node = (id: string) => ({ id, index: 1, addr: '192.0.2.1' })
  const service = {
    id: 's',
    names: ['s'],
    virtualIps: [],
    ports: [],
    options: { balancing: 'roundrobin', ingress: 'preserve', publishAddr: [] },
  } as const
  const none: NetworkTables = { nodeId: 'n1', port: 0, nodes: new Map(), networks: new Map() }
  const other = { ...complete(1).networks[0], id: 'other', network: { ...network, id: 'other' } }
  const first = applyTablesUpdate(none, {
    ...complete(1, 'a', 'b'),
    nodes: [node('n1'), node('n2')],
    networks: [...complete(1, 'a', 'b').networks, { ...other, endpoints: [], services: [], removed: [] }],
  })
  assert.deepEqual([first.nodeId, first.port, [...first.nodes.keys()]], ['n1', 4789, ['n1', 'n2']])
  const second = applyTablesUpdate(first, {
    ...change(1, 2, ['c'], ['a', 'unknown']),
    removedNodes: ['n2'],
    removedNetworks: ['other'],
  })
  assert.deepEqual([...(second.networks.get('net')?.endpoints.keys() ?? [])], ['b', 'c'])
  assert.deepEqual([[...second.nodes.keys()], [...second.networks.keys()]], [['n1'], ['net']])
  assert.equal(second.networks.get('net')?.network, network)
  const third = applyTablesUpdate(second, {
    ...change(2, 3, []),
    networks: [
      { id: 'net', endpoints: [], services: [service], removed: ['unknown'] },
      { id: 'never seen', endpoints: [], services: [], removed: [] },
    ],
  })
  assert.equal(third.nodes, second.nodes)
  assert.deepEqual([...third.networks.keys()], ['net'])
  assert.equal(third.networks.get('net')?.endpoints, second.networks.get('net')?.endpoints)
  assert.deepEqual([...(third.networks.get('net')?.services.keys() ?? [])], ['s'])
})

test('a data path description that is too long for the managers is truncated', () => {
  const text = 'x'.repeat(maxDataPathTextLength + 1)
  const many = (count: number) => Array.from({ length: count }, () => text)
  const long = {
    addr: '',
    problem: text,
    warnings: many(maxDataPathWarnings + 1),
  }
  const { problem, warnings } = boundedDescription(long)
  assert.equal(problem?.length, maxDataPathTextLength)
  assert.deepEqual([warnings?.length, warnings?.[0]?.length], [maxDataPathWarnings, maxDataPathTextLength])
  assert.deepEqual(boundedDescription({ addr: '' }), { addr: '' })
})

test('refused tables are retried after 1 s, 2 s and so on, up to 30 s', async () => {
  const kernel = new Kernel()
  const fixture = new Fixture({ network: kernel })
  const triedMs: number[] = []
  kernel.setTables = () => {
    triedMs.push(fixture.env.monotonicMs())
    return Promise.reject(new Error('nft: no such table'))
  }
  const manager = await fixture.open()
  manager.say(complete(7, 'a'))
  await fixture.run(100_000)
  assert.deepEqual(
    triedMs.slice(1).map((ms, index) => ms - (triedMs[index] ?? 0)),
    [1000, 2000, 4000, 8000, 16_000, 30_000, 30_000],
  )
  await fixture.stop()
  assert.equal(fixture.env.nextDueMs(), undefined)
})

test('tables apply even if they cannot be stored, and a stop stores the last ones', async () => {
  const kernel = new Kernel()
  const fixture = new Fixture({ network: kernel })
  const manager = await fixture.open()
  const putTables = fixture.disk.putTables.bind(fixture.disk)
  fixture.disk.putTables = () => Promise.reject(new Error('disk full'))
  manager.say(complete(7, 'a'))
  await fixture.run(2000)
  assert.equal(manager.of('network-ack').length, 1)
  fixture.disk.putTables = putTables
  manager.say(change(7, 8, ['b']))
  await fixture.run(10)
  const stopped = fixture.agent.stop()
  await fixture.run(10)
  await stopped
  assert.deepEqual([...(fixture.disk.tables?.networks.get('net')?.endpoints.keys() ?? [])], ['a', 'b'])
})

test('a node does not use tables that were stored for another node', async () => {
  const kernel = new Kernel()
  const fixture = new Fixture({ network: kernel })
  fixture.disk.tables = { nodeId: 'n2', port: 4789, nodes: new Map(), networks: new Map() }
  await fixture.open()
  await fixture.run(5000)
  assert.deepEqual(kernel.taken, [])
  await fixture.stop()
})

test('a node with simulated containers acknowledges its tables', async () => {
  const fixture = new Fixture({ network: simulatedNetwork })
  const manager = await fixture.open()
  manager.say(complete(7, 'a'))
  await fixture.run(10)
  assert.equal(manager.of('network-ack').length, 1)
  await fixture.stop()
})

test('a new session starts with the complete tables', async () => {
  const kernel = new Kernel()
  const fixture = new Fixture({ network: kernel })
  const first = await fixture.open()
  first.say(complete(7, 'a'))
  await fixture.run(10)
  first.link.cut()
  const second = await fixture.reconnect()
  second.open()
  second.say(change(7, 8, ['b']))
  await fixture.run(10)
  assert.deepEqual(kernel.taken, [['a']])
  second.say(complete(8, 'a', 'b'))
  second.open('of another leader')
  second.say(change(8, 9, ['c']))
  await fixture.run(10)
  assert.deepEqual(kernel.taken, [['a'], ['a', 'b']])
  await fixture.stop()
})

test('a success resets the retry delay', async () => {
  const kernel = new Kernel()
  const fixture = new Fixture({ network: kernel })
  const triedMs: number[] = []
  const manager = await fixture.open()
  kernel.setTables = async () => {
    const tries = triedMs.push(fixture.env.monotonicMs())
    if (tries === 2) manager.say(change(7, 8, ['b']))
    await sleep(fixture.env, 10)
    if (tries % 2 === 1) throw new Error('nft: no such table')
  }
  manager.say(complete(7, 'a'))
  await fixture.run(5000)
  assert.deepEqual(
    triedMs.slice(1).map((ms, index) => ms - (triedMs[index] ?? 0)),
    [1010, 10, 1010],
  )
  await fixture.stop()
})
