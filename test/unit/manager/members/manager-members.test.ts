import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManagerMembers } from '../../../../src/manager/members/manager-members.js'
import { latestClusterVersion } from '../../../../src/model/cluster/cluster-version.js'
import type { Role } from '../../../../src/model/objects.js'
import { decodeMemberContext } from '../../../../src/raft/index.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeRaft } from '../fake-raft.js'

async function newMembers(roles: Readonly<Record<string, Role>>) {
  const raft = new FakeRaft()
  const store = instantStore(new SimulatedEnv())
  await store.update((tx) => {
    for (const [id, role] of Object.entries(roles)) {
      tx.create('nodes', {
        id,
        spec: { Labels: {}, Role: role, Availability: 'active' },
        role,
        status: { state: 'ready', message: '', addr: '' },
      })
    }
  })
  const probed: string[] = []
  const members = new ManagerMembers(raft, store)
  const join = (
    nodeId: string,
    memberId: string,
    addr: string,
    remoteAddress = '10.0.0.9',
    clusterVersion = latestClusterVersion,
  ) =>
    members.join(
      { memberId, addr, clusterVersion },
      { identity: { nodeId, role: 'manager', clusterId: 'c' }, remoteAddress },
      (at) => {
        probed.push(at)
        return at.startsWith('unreachable') ? Promise.reject(new Error('nobody there')) : Promise.resolve()
      },
    )
  return { raft, store, members, join, probed }
}

test('a joining manager is probed, becomes a learner, and is listed with its address', async () => {
  const { raft, store, join, probed } = await newMembers({ n1: 'manager', n2: 'manager' })
  raft.voter('m1', 'n1')
  assert.deepEqual(await join('n2', 'm2', '0.0.0.0:2377', '::ffff:10.0.0.2'), { addr: '10.0.0.2:2377' })
  assert.deepEqual(probed, ['10.0.0.2:2377'])
  assert.equal(raft.members.find(({ id }) => id === 'm2')?.kind, 'learner')
  assert.equal(store.view.nodes.get('n2')?.managerAddr, '10.0.0.2:2377')
  // A known member only updates its address, and is not probed again.
  await join('n2', 'm2', '10.0.0.3:2377')
  assert.equal(decodeMemberContext(raft.members[1]?.context ?? '')?.addr, '10.0.0.3:2377')
  assert.equal(probed.length, 1)
  // A node with a new log joins as a new member, which replaces its old one.
  await join('n2', 'm3', '10.0.0.3:2377')
  assert.deepEqual(
    raft.members.map(({ id }) => id),
    ['m1', 'm3'],
  )
})

test('an invalid join is refused with the reason', async () => {
  const { raft, join } = await newMembers({ n1: 'manager', n2: 'manager', w: 'worker' })
  raft.voter('m1', 'n1')
  raft.removedIds = ['old']
  await assert.rejects(join('gone', 'm9', '1.1.1.1:1'), { code: 'NotFound', message: /node gone not found/ })
  await assert.rejects(join('w', 'm9', '1.1.1.1:1'), { code: 'FailedPrecondition' })
  await assert.rejects(join('n2', 'old', '1.1.1.1:1'), /raft: member was removed from the cluster/)
  await assert.rejects(join('n2', 'm9', '1.1.1.1:1', '1.1.1.1', 0), /supports only 0\. Upgrade its skepd/)
  await assert.rejects(join('n2', 'm1', '1.1.1.1:1'), { code: 'AlreadyExists' })
  await assert.rejects(
    join('n2', 'm2', 'unreachable:1'),
    /could not connect to prospective new cluster member using its advertised address: nobody there/,
  )
  assert.equal(raft.members.length, 1)
})

test('a member is removed only if a reachable majority remains', async () => {
  const { raft, members } = await newMembers({})
  raft.voter('m1', 'n1')
  raft.voter('m2', 'n2')
  raft.voter('m3', 'n3', { active: false })
  assert.equal(members.canRemove('n3'), true)
  assert.equal(members.canRemove('n2'), false)
  await assert.rejects(members.remove('n2'), {
    code: 'FailedPrecondition',
    message: /raft: member cannot be removed, because removing it may result in loss of quorum/,
  })
  await members.remove('n3')
  assert.deepEqual(raft.removedIds, ['m3'])
  assert.equal(members.canRemove('nobody'), true)
})

test('the leader decides which managers are reachable', async () => {
  const { raft, members } = await newMembers({})
  raft.leaderId = 'm1'
  raft.voter('m1', 'n1')
  raft.voter('m2', 'n2', { active: false })
  const expected = { leader: false, reachability: 'unreachable', addr: 'n2:2377', lag: 0 }
  assert.deepEqual(members.getManagerStatus('n2'), expected)
  const reported = members.reachabilities()
  raft.isLeader = false
  assert.equal(
    members.getManagerStatus('n2')?.reachability,
    'reachable',
    'a slow reply of the leader is no alarm',
  )
  assert.equal(members.getManagerStatus('n1')?.reachability, 'reachable')
  members.learnReachabilities(reported)
  assert.equal(members.getManagerStatus('n2')?.reachability, 'unreachable')
  assert.equal(members.getManagerStatus('n9'), undefined)
})

test('without a leader, a manager vouches only for itself', async () => {
  const { raft, members } = await newMembers({})
  raft.isLeader = false
  raft.voter('self', 'n1')
  raft.voter('m2', 'n2')
  members.learnReachabilities({ n1: 'unreachable', n2: 'reachable' })
  assert.equal(members.getManagerStatus('n1')?.reachability, 'reachable')
  assert.equal(members.getManagerStatus('n2')?.reachability, 'unknown')
})
