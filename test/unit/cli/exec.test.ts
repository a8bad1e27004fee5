import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findContainers } from '../../../src/cli/exec/container.js'
import { replyTo } from '../../lib/api/replies.js'

const task = (ID: string, State: string, Slot?: number) => ({
  ID,
  Slot,
  DesiredState: 'running',
  CreatedAt: '2027-01-01T00:00:00Z',
  NodeID: 'n1',
  Status: { State },
})

function find(name: string, choice: Parameters<typeof findContainers>[2], tasks = [task('t', 'running', 1)]) {
  const services = [{ Spec: { Name: 'web' } }]
  const json = (_: string, path: string) =>
    Promise.resolve(path === '/services' ? replyTo('GET /services', services) : replyTo('GET /tasks', tasks))
  return findContainers({ json }, name, choice).then(String)
}

test('an unknown service is refused', async () => {
  await assert.rejects(find('cache', {}), /no such stack, service, volume or path: cache. See 'skep ps'/)
})

test('the replicas come by their number, and one that is not healthy yet comes last', async () => {
  const tasks = [
    task('d', 'running', 10),
    task('a', 'starting', 1),
    task('b', 'pending', 2),
    task('c', 'running', 3),
  ]
  assert.equal(await find('web', {}, tasks), 'web.3.c,web.10.d,web.1.a')
  assert.equal(await find('web', { index: 1 }, tasks), 'web.1.a')
  await assert.rejects(find('web', { index: 2 }, tasks), /web has no running replica 2: see 'skep ps web'/)
})

test('a completed task counts only on request, and never in place of a newer one', async () => {
  const done = task('a', 'complete', 1)
  const newer = (state: string) => ({
    ...task('b', state, 1),
    DesiredState: 'shutdown',
    CreatedAt: '2027-01-02T00:00:00Z',
  })
  const choice = { allowsCompleted: true }
  assert.equal(await find('web', choice, [done, newer('complete')]), 'web.1.b')
  await assert.rejects(find('web', {}, [done]), /no running replica/)
  for (const state of ['failed', 'running'])
    await assert.rejects(find('web', choice, [done, newer(state)]), /no running replica/)
})

test('the container of a global service is named after its node', async () => {
  assert.equal(await find('web', {}, [task('t', 'running')]), 'web.n1.t')
})
