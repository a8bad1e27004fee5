import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aCluster, newObject } from '../../../../lib/fakes/builders.js'
import { buildIndex, completeTables } from '../../../../lib/fakes/told-tables.js'
import { Fixture } from '../fixture.js'
import { balanced, nodeWithDataPath, overlay, runs } from './objects.js'

const aKey = (name: string) => `${name.padEnd(43, 'A')}=`

/** `n3` runs a published container, so it learns of all nodes. `n1` and `n2` connect from 10.1.2.3 and 10.1.2.4. */
async function cluster() {
  const fixture = await Fixture.start()
  await fixture.store.update((tx) => {
    for (const id of ['n1', 'n2']) tx.update('nodes', id, { index: Number(id.slice(1)) })
    tx.create('nodes', newObject(nodeWithDataPath('n3', 3)))
    tx.create('networks', newObject(overlay('ingress', 0, { Ingress: true })))
    tx.create('services', newObject(balanced('web', ['ingress'])))
    tx.create('tasks', newObject(runs('t3', 'n3', ['ingress'])))
  })
  const others = () => {
    const { nodes } = completeTables(buildIndex(fixture.store), 'n3')
    return [...nodes.values()].filter(({ id }) => id !== 'n3').map(({ id, addr }) => `${id} ${addr}`)
  }
  return { fixture, others }
}

test('a node cannot take the address of another one', async () => {
  const { fixture, others } = await cluster()
  // n1 holds n2's address only until n2 connects.
  await fixture.open('n1', { addr: '10.1.2.4' })
  assert.deepEqual(others(), ['n1 10.1.2.4'])
  const owner = await fixture.open('n2', { addr: '' })
  assert.deepEqual(others(), ['n2 10.1.2.4'])
  await fixture.open('n1', { addr: '' })
  assert.deepEqual(others().sort(), ['n1 10.1.2.3', 'n2 10.1.2.4'])
  const liar = await fixture.open('n1', { addr: '10.1.2.4' })
  assert.deepEqual(others(), ['n2 10.1.2.4'])
  // n1 cannot take the address permanently while n2 is down for a restart.
  owner.say({ type: 'stopping', scope: 'host' })
  await fixture.run(4000)
  assert.equal(fixture.node('n2')?.status.state, 'down')
  liar.say({ type: 'heartbeat' })
  await fixture.open('n2', { addr: '' })
  assert.deepEqual(others(), ['n2 10.1.2.4'])
})

test('if two nodes name the same private address, the first one keeps it', async () => {
  const { fixture, others } = await cluster()
  await fixture.open('n2', { addr: '192.168.7.2' })
  await fixture.open('n1', { addr: '192.168.7.2' })
  assert.deepEqual(others(), ['n2 192.168.7.2'])
})

test("a node cannot take another node's key, even after the owner replaces it", async () => {
  const { fixture, others } = await cluster()
  const owner = await fixture.open('n2', { addr: '', publicKey: aKey('a') })
  const description = { Hostname: 'h', Resources: {} }
  owner.say({ type: 'description', description, dataPath: { addr: '', publicKey: aKey('b') } })
  await fixture.run(10)
  const liar = await fixture.open('n1', { addr: '', publicKey: aKey('b') })
  assert.deepEqual(others(), ['n2 10.1.2.4'])
  liar.say({ type: 'description', description, dataPath: { addr: '', publicKey: aKey('c') } })
  await fixture.run(10)
  assert.deepEqual(others().sort(), ['n1 10.1.2.3', 'n2 10.1.2.4'])
})

test('a reinstalled host gets its address as soon as its former node is down', async () => {
  const { fixture, others } = await cluster()
  const former = await fixture.open('n2', { addr: '10.1.2.4' })
  await fixture.store.update((tx) => void tx.create('nodes', newObject(nodeWithDataPath('a2', 4))))
  former.link.cut()
  // The fixture gives both nodes the same address.
  await fixture.run(12_000)
  await fixture.open('a2', { addr: '' })
  assert.deepEqual(others(), ['n2 10.1.2.4'])
  await fixture.run(4000)
  assert.deepEqual(others(), ['a2 10.1.2.4'])
  await fixture.store.update((tx) => tx.remove('nodes', 'n2'))
  assert.deepEqual(others(), ['a2 10.1.2.4'])
})

test('another spelling of an address is the same claim', async () => {
  const { fixture, others } = await cluster()
  await fixture.open('n2', { addr: '' })
  await fixture.open('n1', { addr: '::ffff:a01:204' })
  assert.deepEqual(others(), ['n2 10.1.2.4'])
})

test('unusable addresses and keys are not sent to other nodes', async () => {
  const { fixture, others } = await cluster()
  const sent = (to: string) => completeTables(buildIndex(fixture.store), to).nodes.get('n1')
  await fixture.open('n1', { addr: '224.0.0.1' })
  assert.deepEqual(others(), [])
  assert.match(fixture.node('n1')?.dataPath?.problem ?? '', /224\.0\.0\.1 cannot be the address of a node/)
  await fixture.open('n1', { addr: '127.0.0.1' })
  assert.deepEqual(others(), [])
  assert.equal(sent('n1')?.addr, '127.0.0.1')
  await fixture.open('n1', { addr: '', ipv6: true, publicKey: `${'B'.repeat(43)}=` })
  assert.deepEqual(sent('n3'), { id: 'n1', index: 1, addr: '10.1.2.3', ipv6: true })
  assert.equal(fixture.node('n1')?.dataPath?.publicKey, undefined)
})

test('in an encrypted swarm, each node learns of all others, and nodes may share the address of a NAT', async () => {
  const { fixture, others } = await cluster()
  await fixture.open('n1', { addr: '203.0.113.1', publicKey: aKey('a') })
  await fixture.open('n2', { addr: '203.0.113.1', publicKey: aKey('b') })
  assert.deepEqual(others(), ['n1 203.0.113.1'])
  const encrypted = aCluster({ encryption: { phase: 'on', sinceMs: 0 } })
  await fixture.store.update((tx) => void tx.create('clusters', newObject(encrypted)))
  const { encryption, nodes } = completeTables(buildIndex(fixture.store), 'n1')
  assert.deepEqual([encryption, [...nodes.keys()].sort()], ['on', ['n1', 'n2', 'n3']])
})

test('nodes behind one NAT keep their tunnels while a switch to "off" waits', async () => {
  const { fixture, others } = await cluster()
  const waiting = aCluster({ encryption: { phase: 'preparing-off', sinceMs: 0 } })
  await fixture.store.update((tx) => void tx.create('clusters', newObject(waiting)))
  await fixture.open('n1', { addr: '203.0.113.1', publicKey: aKey('a') })
  await fixture.open('n2', { addr: '203.0.113.1', publicKey: aKey('b') })
  assert.deepEqual(others().sort(), ['n1 203.0.113.1', 'n2 203.0.113.1'])
})
