import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterError } from '../../../../src/model/errors.js'
import { joinRaft, leaveRaft } from '../../../../src/node/raft-store/raft-membership.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { managersReplying } from '../../../lib/fakes/calls.js'

const ready = () => Promise.resolve()
const passing = () => Promise.reject(clusterError('Unavailable', 'the leader changes'))

test('a leaving manager retries until the others have removed it', async () => {
  const env = new SimulatedEnv()
  let calls = 0
  const left = leaveRaft(
    env,
    ready,
    managersReplying(() => (++calls < 5 ? passing() : Promise.resolve())),
  )
  await env.advanceAsync(2000)
  await left
  assert.equal(calls, 5)
  // A node that was already demoted gets PermissionDenied, which counts as success.
  await leaveRaft(
    env,
    ready,
    managersReplying(() => Promise.reject(clusterError('PermissionDenied', 'only managers may'))),
  )
})

test('leaving Raft fails after 12 s, if the managers refuse, or if there is no leader', async () => {
  const env = new SimulatedEnv()
  const late = assert.rejects(leaveRaft(env, ready, managersReplying(passing)), { code: 'Unavailable' })
  await env.advanceAsync(11_900)
  await env.advanceAsync(300)
  await late
  const refusal = clusterError('FailedPrecondition', 'the last manager')
  await assert.rejects(
    leaveRaft(
      env,
      ready,
      managersReplying(() => Promise.reject(refusal)),
    ),
    refusal,
  )
  const noLeader = clusterError('Unknown', 'no leader')
  await assert.rejects(
    leaveRaft(env, () => Promise.reject(noLeader), passing),
    noLeader,
  )
})

test('a manager asks to join Raft, with backoff, until it is a member, is removed, or stops', async () => {
  const cases = [
    { last: () => Promise.resolve({ addr: 'seen' }), outcome: { addr: 'seen' } },
    {
      last: () =>
        Promise.reject(clusterError('FailedPrecondition', 'gone', { details: { reason: 'member-removed' } })),
      outcome: 'removed',
    },
    { last: passing, outcome: 'stopped' },
    { last: passing, isMember: true, outcome: { addr: 'own' } },
  ]
  for (const { last, isMember = false, outcome } of cases) {
    const env = new SimulatedEnv()
    const stopping = new AbortController()
    const responses = [passing, passing, last]
    const askedMs: number[] = []
    const options = {
      memberId: 'm1',
      addr: 'own',
      firstDelayMs: 300,
      isMember: () => isMember && askedMs.length === 3,
      managers: managersReplying(() => (responses[askedMs.push(env.monotonicMs()) - 1] ?? passing)()),
    }
    const joined = joinRaft(env, options, stopping.signal)
    await env.advanceAsync(isMember ? 1000 : 999)
    stopping.abort()
    assert.deepEqual([await joined, askedMs], [outcome, [300, 400, 600]])
  }
})
