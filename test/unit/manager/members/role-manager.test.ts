import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { ManagerMembers } from '../../../../src/manager/members/manager-members.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import { createRoleLoop } from '../../../../src/manager/members/role-manager.js'
import type { Role } from '../../../../src/model/objects.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeRaft } from '../fake-raft.js'

/** Starts a role manager on `n1`, for nodes with the given current and desired roles. */
async function newRoles(
  t: TestContext,
  nodes: Readonly<Record<string, readonly [is: Role, desired: Role]>>,
  prepare: (raft: FakeRaft) => void,
) {
  const env = new SimulatedEnv()
  const raft = new FakeRaft()
  prepare(raft)
  const store = instantStore(env)
  await store.update((tx) => {
    for (const [id, [role, desired]] of Object.entries(nodes)) {
      tx.create('nodes', {
        id,
        spec: { Labels: {}, Role: desired, Availability: 'active' },
        role,
        status: { state: 'ready', message: '', addr: '' },
        ...(role === 'manager' && { managerAddr: `${id}:2377` }),
      })
    }
  })
  const roles = new LoopRunner(env, store, [createRoleLoop(new ManagerMembers(raft, store), 'n1')])
  roles.start()
  t.after(() => roles.stop())
  await env.advanceAsync(100)
  const getRole = (id: string) => store.view.nodes.get(id)?.role
  return { env, raft, store, getRole }
}

test('a promoted node is a manager at once', async (t) => {
  const { getRole } = await newRoles(t, { n1: ['manager', 'manager'], n2: ['worker', 'manager'] }, (raft) =>
    raft.voter('m1', 'n1'),
  )
  assert.equal(getRole('n2'), 'manager')
})

test('a demoted node leaves Raft and then becomes a worker', async (t) => {
  const { raft, store, getRole } = await newRoles(
    t,
    { n1: ['manager', 'manager'], n2: ['manager', 'worker'] },
    (fake) => {
      fake.voter('m1', 'n1')
      fake.voter('m2', 'n2')
    },
  )
  assert.deepEqual(raft.removedIds, ['m2'])
  assert.equal(getRole('n2'), 'worker')
  assert.equal(store.view.nodes.get('n2')?.managerAddr, undefined)
})

test('a demotion waits until it no longer breaks the quorum', async (t) => {
  const { env, raft, getRole } = await newRoles(
    t,
    { n1: ['manager', 'manager'], n2: ['manager', 'worker'], n3: ['manager', 'manager'] },
    (fake) => {
      fake.voter('m1', 'n1')
      fake.voter('m2', 'n2')
      fake.voter('m3', 'n3', { active: false })
    },
  )
  assert.equal(getRole('n2'), 'manager')
  raft.members = raft.members.map((member) => ({ ...member, active: true }))
  await env.advanceAsync(1000)
  assert.deepEqual(raft.removedIds, ['m2'])
  assert.equal(getRole('n2'), 'worker')
})

test('a demoted leader transfers leadership, and its successor removes it from Raft', async (t) => {
  const { raft, getRole } = await newRoles(
    t,
    { n1: ['manager', 'worker'], n2: ['manager', 'manager'] },
    (fake) => {
      fake.voter('m1', 'n1')
      fake.voter('m2', 'n2')
    },
  )
  assert.equal(raft.transfers, 1)
  assert.deepEqual(raft.removedIds, [])
  assert.equal(getRole('n1'), 'manager')
})

test('a learner gets its vote when it has caught up', async (t) => {
  const { env, raft } = await newRoles(
    t,
    { n1: ['manager', 'manager'], n2: ['manager', 'manager'] },
    (fake) => {
      fake.voter('m1', 'n1')
      fake.voter('m2', 'n2', { kind: 'learner' })
      fake.notReady.add('m2')
    },
  )
  assert.equal(raft.members[1]?.kind, 'learner')
  raft.notReady.clear()
  await env.advanceAsync(1000)
  assert.equal(raft.members[1]?.kind, 'voter')
})

test('a member whose node was removed is removed from Raft', async (t) => {
  const { raft } = await newRoles(t, { n1: ['manager', 'manager'] }, (fake) => {
    fake.voter('m1', 'n1')
    fake.voter('m2', 'gone')
  })
  assert.deepEqual(raft.removedIds, ['m2'])
})

test('a member whose node was demoted while it joined is removed from Raft', async (t) => {
  const { raft } = await newRoles(t, { n1: ['manager', 'manager'], n2: ['worker', 'worker'] }, (fake) => {
    fake.voter('m1', 'n1')
    fake.voter('m2', 'n2', { kind: 'learner' })
  })
  assert.deepEqual(raft.removedIds, ['m2'])
})
