import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findContainers } from '../../../src/cli/exec/container.js'
import { fakeServices } from '../../lib/api/fake-services.js'
import { replyTo } from '../../lib/api/replies.js'

const task = (ID: string, State: string, Slot?: number) => ({
  ID,
  Slot,
  DesiredState: 'running',
  CreatedAt: '2027-01-01T00:00:00Z',
  NodeID: 'n1',
  Spec: { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] } },
  Status: { State, ContainerStatus: { ContainerID: ID } },
})

function find(name: string, choice: Parameters<typeof findContainers>[2], tasks = [task('t', 'running', 1)]) {
  const Spec = { Name: 'web', Labels: { 'skep.container-name': 'site' } }
  const replies = new Map<string, unknown>([
    [
      '/skep/v1/service-data',
      replyTo('GET /skep/v1/service-data', {
        services: [{ spec: Spec, data: [{ nodes: [{ nodeId: 'n1' }] }] }],
      }),
    ],
  ])
  const api = fakeServices([{ Spec }], (path) => replies.get(path) ?? replyTo('GET /tasks', tasks))
  return findContainers(api, name, choice).then(String)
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

test('a container_name means its service', async () => {
  assert.equal(await find('site', {}), 'web.1.t')
})

test('a copy reaches the last container of a stopped service, but no place that its next task lacks', async () => {
  const older = task('a', 'complete', 1)
  const last = { ...task('b', 'shutdown', 1), CreatedAt: '2027-01-02T00:00:00Z' }
  const copy = (path: string, isWritten: boolean) => ({ copy: { path, isWritten } })
  await assert.rejects(find('web', {}, [last]), /no running replica/)
  assert.equal(await find('web', copy('/tmp/a', false), [older, last]), 'web.1.b')
  assert.equal(await find('web', copy('data/a', true), [older, last]), 'web.1.b')
  await assert.rejects(
    find('web', copy('/data/../a', true), [last]),
    /is in no volume: first run 'skep start web'/,
  )
  // The data has moved to n1 since.
  await assert.rejects(find('web', copy('/data/a', false), [{ ...last, NodeID: 'n2' }]), /no running replica/)
})
