import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterError } from '../../../src/model/errors.js'
import { leaveRaft } from '../../../src/node/raft-membership.js'
import { SimulatedEnv } from '../../lib/simulated-env.js'

const ready = () => Promise.resolve()
const passing = () => Promise.reject(clusterError('Unavailable', 'the leader changes'))

test('a leaving manager retries until the others have removed it', async () => {
  const env = new SimulatedEnv()
  let calls = 0
  const left = leaveRaft(env, ready, () => (++calls < 5 ? passing() : Promise.resolve()))
  await env.advanceAsync(2000)
  await left
  assert.equal(calls, 5)
  // A node that was already demoted gets PermissionDenied, which counts as success.
  await leaveRaft(env, ready, () => Promise.reject(clusterError('PermissionDenied', 'only managers may')))
})

test('leaving Raft fails after 12 s, if the managers refuse, or if there is no leader', async () => {
  const env = new SimulatedEnv()
  const late = assert.rejects(leaveRaft(env, ready, passing), { code: 'Unavailable' })
  await env.advanceAsync(11_900)
  await env.advanceAsync(300)
  await late
  const refusal = clusterError('FailedPrecondition', 'the last manager')
  await assert.rejects(
    leaveRaft(env, ready, () => Promise.reject(refusal)),
    refusal,
  )
  const noLeader = clusterError('Unknown', 'no leader')
  await assert.rejects(
    leaveRaft(env, () => Promise.reject(noLeader), passing),
    noLeader,
  )
})
