import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { repeatable, noLeaderError } from '../../../../src/manager/leader-access.js'
import { ManagerMembers } from '../../../../src/manager/members/manager-members.js'
import { resign, createRoleLoop } from '../../../../src/manager/members/role-manager.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import { clusterError, SwarmError } from '../../../../src/model/errors.js'
import { aNode, newObject } from '../../../lib/fakes/builders.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeRaft } from '../fake-raft.js'

/** Starts the leader of three managers. `active` is whether the other two have responded to it yet. */
async function newLeader(t: TestContext, active: boolean) {
  const env = new SimulatedEnv()
  const raft = new FakeRaft()
  const store = instantStore(env)
  raft.voter('m1', 'n1')
  for (const number of [2, 3]) raft.voter(`m${number}`, `n${number}`, { active })
  await store.update((tx) => {
    for (const id of ['n1', 'n2', 'n3'])
      tx.create('nodes', newObject(aNode({ id, role: 'manager', spec: { Role: 'manager' } })))
  })
  const members = new ManagerMembers(raft, store)
  const roles = new LoopRunner(env, store, [createRoleLoop(members, 'n1')])
  roles.start()
  t.after(() => roles.stop())
  return {
    env,
    raft,
    store,
    resign: (nodeId: string) => resign(env, store, members, { nodeId, ownId: 'n1' }),
  }
}

test('a manager leaves Raft only after the leader has heard from the others', async (t) => {
  const { env, raft, store, ...leader } = await newLeader(t, false)
  const left = leader.resign('n3')
  await env.advanceAsync(1000)
  assert.deepEqual(raft.removedIds, [], 'the others may be dead')
  raft.members = raft.members.map((member) => ({ ...member, active: true }))
  await env.advanceAsync(1000)
  await left
  assert.deepEqual(raft.removedIds, ['m3'])
  assert.equal(store.view.nodes.get('n3')?.role, 'worker')
  await leader.resign('n3')
})

test('a manager whose request timed out is removed from Raft later', async (t) => {
  const { env, raft, ...leader } = await newLeader(t, false)
  const refused = assert.rejects(leader.resign('n3'), { code: 'DeadlineExceeded' })
  await env.advanceAsync(20_000)
  await refused
  raft.members = raft.members.map((member) => ({ ...member, active: member.id !== 'm3' }))
  await env.advanceAsync(1000)
  assert.deepEqual(raft.removedIds, ['m3'])
})

test('a leader that resigns transfers leadership, and must retry with its successor', async (t) => {
  const { env, raft, store, ...leader } = await newLeader(t, true)
  await assert.rejects(leader.resign('n1'), { code: 'Unavailable' })
  await env.advanceAsync(10)
  assert.equal(raft.transfers, 1)
  assert.equal(store.view.nodes.get('n1')?.spec.Role, 'worker')
})

test('the last manager cannot become a worker', async (t) => {
  const { store, ...leader } = await newLeader(t, true)
  await store.update((tx) => {
    for (const id of ['n2', 'n3']) tx.remove('nodes', id)
  })
  await assert.rejects(leader.resign('n1'), { code: 'FailedPrecondition' })
  await assert.rejects(leader.resign('n9'), { code: 'NotFound' })
})

test('a request to a leader that lost leadership can be repeated', async () => {
  const lost = new SwarmError('Unknown', 'lost', { details: { reason: 'lost-leadership' } })
  for (const error of [lost, noLeaderError('Unknown')])
    await assert.rejects(
      repeatable(() => Promise.reject(error)),
      { code: 'Unavailable' },
    )
  const refusal = clusterError('InvalidArgument', 'A valid join token is necessary to join this cluster')
  await assert.rejects(
    repeatable(() => Promise.reject(refusal)),
    refusal,
  )
})
