import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hasNotReachedLeader, LeaderAccess, noLeaderError } from '../../../src/manager/leader-access.js'
import { clusterError, SwarmError } from '../../../src/model/errors.js'
import { settle, SimulatedEnv } from '../../lib/fakes/simulated-env.js'

const passing = noLeaderError('Unavailable')

async function advance(env: SimulatedEnv, totalMs: number): Promise<void> {
  for (let at = 0; at < totalMs; at += 25) {
    env.advance(25)
    await settle()
  }
}

test('a request that arrives during a slow first election succeeds after it', async () => {
  const env = new SimulatedEnv()
  let hasLeader = false
  const access = new LeaderAccess(env, () => hasLeader)
  const attempt = () => (hasLeader ? Promise.resolve('done') : Promise.reject(passing))
  const result = access.persist(attempt, hasNotReachedLeader)
  await advance(env, 14_000)
  hasLeader = true
  await advance(env, 100)
  assert.equal(await result, 'done')
})

test('requests fail at once after five seconds without a leader', async () => {
  const env = new SimulatedEnv()
  const access = new LeaderAccess(env, () => false)
  access.onChange(true)
  await advance(env, 5100)
  let attempts = 0
  const attempt = () => {
    attempts++
    return Promise.reject(passing)
  }
  await assert.rejects(access.persist(attempt, hasNotReachedLeader), {
    code: 'Unknown',
    message: /^rpc error: code = Unknown desc = The swarm does not have a leader\./,
  })
  assert.equal(attempts, 1)
})

test('a request fails after 20 s if the leader cannot be reached', async () => {
  const env = new SimulatedEnv()
  const access = new LeaderAccess(env, () => true)
  const failed = assert.rejects(
    access.persist(() => Promise.reject(passing), hasNotReachedLeader),
    { code: 'DeadlineExceeded' },
  )
  await advance(env, 20_100)
  await failed
})

test('a request fails after 20 s without a response', async () => {
  const env = new SimulatedEnv()
  const access = new LeaderAccess(env, () => true)
  const failed = assert.rejects(
    access.persist(() => new Promise(() => undefined), hasNotReachedLeader),
    {
      code: 'DeadlineExceeded',
      message: 'rpc error: code = DeadlineExceeded desc = context deadline exceeded',
    },
  )
  await advance(env, 20_100)
  await failed
})

test('a request that waits while the manager stops fails at once', async () => {
  const access = new LeaderAccess(new SimulatedEnv(), () => true)
  const request = () => access.persist(() => new Promise(() => undefined), hasNotReachedLeader)
  const waiting = request()
  access.stop()
  const refusal = { code: 'Unavailable', message: /^This node is not a swarm manager\. / }
  await assert.rejects(waiting, refusal)
  await assert.rejects(request(), refusal)
})

test('a request that the leader may have executed is not retried', () => {
  const cause = (code: string) => ({ cause: Object.assign(new Error(code), { code }) })
  assert.ok(hasNotReachedLeader(new SwarmError('Unavailable', 'x', cause('ECONNREFUSED'))))
  assert.ok(!hasNotReachedLeader(new SwarmError('Unavailable', 'x', cause('ECONNRESET'))))
  assert.ok(!hasNotReachedLeader(clusterError('DeadlineExceeded', 'context deadline exceeded')))
  assert.ok(!hasNotReachedLeader(noLeaderError('Unknown')))
  // The leader's error may quote a worker, or a name that a user has chosen.
  assert.ok(!hasNotReachedLeader(new SwarmError('Unavailable', `node-2: ${passing.message}`)))
})
