import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import { Attachments } from '../../../../src/manager/control/attachments.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import { aNetwork, aNode, newObject } from '../../../lib/fakes/builders.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { assertFails, assertRpcFails } from './fixture.js'

async function cluster() {
  const env = new SimulatedEnv()
  const { store } = memoryStore(env)
  new LoopRunner(env, store, [createAllocatorLoop]).start()
  await store.update((tx) => {
    tx.create('nodes', newObject(aNode({ id: 'n1' })))
    const IPAM = { Config: [{ Subnet: '10.5.0.0/29' }] }
    for (const [id, Attachable] of Object.entries({ web: true, closed: false }))
      tx.create(
        'networks',
        newObject(
          aNetwork({ id, spec: { Name: id, Driver: 'overlay', Attachable, ...(Attachable && { IPAM }) } }),
        ),
      )
  })
  const run = async <T>(result: Promise<T>): Promise<T> => {
    const state = { isDone: false }
    const end = () => (state.isDone = true)
    result.then(end, end)
    for (let turn = 0; turn < 50 && !state.isDone; turn++) {
      await env.advanceAsync(10)
      await settle()
    }
    return result
  }
  const attachments = new Attachments(env, store)
  const attach = (network: string, ...addresses: string[]) =>
    run(attachments.attach({ nodeId: 'n1', containerId: 'c1', names: ['old'], network, addresses }))
  return { store, attachments, attach, run }
}

test('a container holds a dynamic or chosen address of the network until it detaches', async () => {
  const { store, attachments, attach, run } = await cluster()
  const first = await attach('web')
  assert.deepEqual(first.networks, [{ networkId: 'web', addresses: ['10.5.0.2/29'], aliases: ['old'] }])
  const chosen = await attach('web', '10.5.0.5')
  assert.deepEqual(chosen.networks[0]?.addresses, ['10.5.0.5/29'])
  await assertRpcFails(
    attach('web', '10.5.0.5'),
    'FailedPrecondition',
    'address 10.5.0.5 is in use, or not in a subnet of network web',
  )
  assert.deepEqual(
    attachments.list('n1').map(({ id }) => id),
    [first.id, chosen.id].sort(),
  )
  assert.deepEqual(attachments.list('n1', 'c2'), [])
  await run(attachments.rename('n1', first.id, 'c1', ['box', 'db']))
  assert.deepEqual(store.view.tasks.get(first.id)?.networks[0]?.aliases, ['box', 'db'])
  await assertRpcFails(
    run(attachments.rename('another node', first.id, 'c1', [])),
    'NotFound',
    `attachment ${first.id} not found`,
  )
  await run(attachments.detach('another node', first.id))
  assert.notEqual(store.view.tasks.get(first.id), undefined)
  await run(attachments.detach('n1', chosen.id))
  assert.deepEqual((await attach('web', '10.5.0.5')).networks[0]?.addresses, ['10.5.0.5/29'])
})

test('containers cannot join non-attachable, unknown or full networks', async () => {
  const { store, attach } = await cluster()
  await assertRpcFails(attach('closed'), 'PermissionDenied', 'network closed not manually attachable')
  await assertFails(attach('nosuch'), 'NotFound', 'network nosuch not found')
  for (let left = 5; left > 0; left--) await attach('web')
  await assertRpcFails(
    attach('web'),
    'FailedPrecondition',
    "no available IPv4 addresses on this network's address pools: web (web)",
  )
  assert.equal(store.view.tasks.size, 5)
})

test('unprintable names are dropped, and the names of one node have a size limit', async () => {
  const { store, attachments, attach, run } = await cluster()
  const { id } = await attach('web')
  await run(attachments.rename('n1', id, 'c1', ['db', '', 'a b', '\u001b[2J', 'a\0']))
  assert.deepEqual(store.view.tasks.get(id)?.networks[0]?.aliases, ['db'])
  const half = ['x'.repeat(600_000)]
  await run(attachments.rename('n1', id, 'c1', half))
  await run(attachments.rename('n1', id, 'c1', half))
  const more = { containerId: 'c2', names: half, network: 'web', addresses: [] }
  await assert.rejects(run(attachments.attach({ ...more, nodeId: 'n1' })), /too many containers and aliases/)
})
