import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { formatStatus } from '../../../src/cli/status/text.js'
import { SwarmError, withoutRpcPrefix } from '../../../src/model/errors.js'
import type { Node } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { ensureCopy } from '../../../src/manager/data/copies.js'
import type { SwarmState } from '../../../src/routes/schema/types.js'
import { aCluster, aNode, aService, aTask, aRecordedMount } from '../../lib/fakes/builders.js'
import { testApp, type TestApp } from './fake-backend.js'
import { noLeaderError } from '../../../src/manager/leader-access.js'

const running = { state: TaskState.Running, timestampMs: 0, message: 'started' }
const down: Node['status'] = { state: 'down', message: '', addr: '' }

/** Creates two stacks on two nodes: `shop` is healthy, and one of the two tasks of `blog` is on a lost node. */
async function swarm(t: TestContext, nodeB: Node['status'] = down): Promise<TestApp> {
  const service = (id: string, stack: string, Replicas: number) =>
    aService({
      id,
      spec: {
        Name: id,
        Labels: { 'com.docker.stack.namespace': stack },
        TaskTemplate: { ContainerSpec: { Image: 'busybox' } },
        Mode: { Replicated: { Replicas } },
      },
    })
  const task = (serviceId: string, slot: number, nodeId: string) => {
    const { TaskTemplate: spec = {} } = service(serviceId, '', 1).spec
    return aTask({ id: `${serviceId}.${slot}`, serviceId, slot, nodeId, spec, status: running })
  }
  const tested = testApp()
  t.after(() => tested.app.close())
  tested.store.restore(1, [
    { table: 'clusters', object: aCluster() },
    { table: 'nodes', object: aNode({ id: 'a', role: 'manager', managerAddr: '10.0.0.1:2377' }) },
    { table: 'nodes', object: aNode({ id: 'b', status: nodeB }) },
    { table: 'services', object: service('shop_web', 'shop', 1) },
    { table: 'services', object: service('blog_web', 'blog', 2) },
    { table: 'tasks', object: task('shop_web', 1, 'a') },
    { table: 'tasks', object: task('blog_web', 1, 'a') },
    { table: 'tasks', object: task('blog_web', 2, 'b') },
  ])
  await tested.app.ready()
  return tested
}

async function statusOf({ app }: TestApp, name = ''): Promise<SwarmState> {
  const response = await app.inject(`/skep/v1/status?name=${name}`)
  assert.equal(response.statusCode, 200, response.body)
  return response.json<SwarmState>()
}

test('the status names what has not converged, the reason, and the last change', async (t) => {
  const { converged, summary, services } = await statusOf(await swarm(t))
  assert.equal(converged, false)
  assert.equal(
    summary,
    '2 problems · 1 of 2 services healthy · 1 pending · node b is down · managers 1 of 1, can lose none',
  )
  const [first, second] = services
  assert.deepEqual(
    { ...first, lastChange: undefined },
    {
      serviceId: 'blog_web',
      serviceName: 'blog_web',
      stackName: 'blog',
      revision: 1,
      state: 'pending',
      reason: 'blog_web.2: node b is down',
      running: 1,
      desired: 2,
      lastChange: undefined,
    },
  )
  assert.deepEqual(first?.lastChange, {
    revision: 1,
    setAt: '1970-01-01T00:00:00Z',
    cause: 'create',
    changes: null,
  })
  assert.deepEqual([second?.state, second?.lastChange], ['converged', undefined])
})

test('the status of a healthy swarm is one line', async (t) => {
  const state = await statusOf(await swarm(t, aNode({ id: 'b' }).status))
  assert.equal(state.converged, true)
  assert.equal(formatStatus(state, false), '2 of 2 services healthy · managers 1 of 1, can lose none')
})

test('the status can be limited to one service or one stack', async (t) => {
  const tested = await swarm(t)
  const names = async (name: string) =>
    (await statusOf(tested, name)).services.map(({ serviceName }) => serviceName)
  assert.deepEqual(await names('shop'), ['shop_web'])
  assert.deepEqual(await names('blog_web'), ['blog_web'])
  const response = await tested.app.inject('/skep/v1/status?name=nosuch')
  assert.deepEqual(
    [response.statusCode, response.json()],
    [
      404,
      { message: 'service nosuch not found', code: 'NotFound', details: { kind: 'service', name: 'nosuch' } },
    ],
  )
})

test('a service or stack has only its own problems', async (t) => {
  const tested = await swarm(t)
  const kinds = async (name: string) => (await statusOf(tested, name)).problems.map(({ kind }) => kind)
  assert.deepEqual(
    [await kinds(''), await kinds('blog'), await kinds('shop')],
    [['node-down', 'service'], ['service'], []],
  )
  await tested.store.update((tx) => {
    const { id } = ensureCopy(tx, { type: 'volume', source: 'data' }, 'a')
    tx.update('localVolumes', id, { users: ['shop_web.1'], mountedBy: [aRecordedMount('shop_web')] })
  })
  assert.deepEqual([await kinds('shop'), await kinds('blog_web')], [['data-left-behind'], ['service']])
})

test('the text never calls a service with a problem converged', async (t) => {
  const tested = await swarm(t)
  await tested.store.update((tx) => {
    const { id } = ensureCopy(tx, { type: 'volume', source: 'data' }, 'b')
    tx.update('localVolumes', id, { users: ['shop_web.1'], mountedBy: [aRecordedMount('shop_web')] })
  })
  const text = formatStatus(await statusOf(tested, 'shop'), true)
  assert.match(
    text,
    /^1 problem · 0 of 1 services healthy[^]*^shop_web +problem +1 of 1 +shop_web no longer mounts/m,
  )
  assert.match(text, /^ +skep volume forget data --node b$/m)
})

test('an acknowledged problem stays visible, and an unknown one is refused', async (t) => {
  const tested = await swarm(t)
  const acknowledge = async (id: string) =>
    (await tested.app.inject({ method: 'POST', url: `/skep/v1/problems/${id}/acknowledge` })).statusCode
  const { problems } = await statusOf(tested)
  for (const { id } of [...problems, ...problems]) assert.equal(await acknowledge(id), 200)
  assert.equal(await acknowledge('nosuch'), 404)
  const state = await statusOf(tested)
  assert.deepEqual([state.converged, state.problems], [true, []])
  assert.match(
    formatStatus(state, false),
    /^2 acknowledged · [^]*^ACKNOWLEDGED +PROBLEM\n.+ ago +node b is down\n/m,
  )
})

test("without a leader, the status reports that and shows this manager's last known state", async (t) => {
  const tested = await swarm(t, aNode({ id: 'b' }).status)
  tested.swarm.refusal = new SwarmError('Unknown', 'The swarm does not have a leader.')
  const { converged, summary, services } = await statusOf(tested)
  assert.equal(converged, false)
  assert.equal(
    summary,
    '1 problem · the swarm has no leader, and accepts no changes · 2 of 2 services healthy',
  )
  assert.equal(services.length, 2)
})

test('without a leader, the status begins with that, and offers no command that needs one', async (t) => {
  const tested = await swarm(t)
  tested.swarm.refusal = new SwarmError('Unknown', 'The swarm does not have a leader.')
  const state = await statusOf(tested)
  const [noLeader, ...others] = state.problems
  assert.deepEqual(
    others.map(({ remedies, blockedBy }) => [remedies, blockedBy]),
    [
      [[], noLeader?.id],
      [[], noLeader?.id],
    ],
  )
  const lines = formatStatus(state, false).split('\n').slice(2)
  assert.deepEqual(lines.slice(0, 2), [
    '! the swarm has no leader, and accepts no changes',
    '  - node b is down',
  ])
  assert.equal(lines.length, 5)
})

test("only Skep's own routes show the details of an error", async (t) => {
  const tested = await swarm(t, aNode({ id: 'b' }).status)
  const error = noLeaderError('Unknown')
  tested.swarm.refusal = error
  const bodyOf = async (path: string) => (await tested.app.inject(path)).json<unknown>()
  assert.deepEqual(await bodyOf('/v1.41/services'), { message: error.message })
  assert.deepEqual(await bodyOf('/skep/v1/users'), {
    message: withoutRpcPrefix(error.message),
    code: 'Unavailable',
    details: { reason: 'no-leader' },
  })
})

test('a node that is not a manager rejects status requests', async (t) => {
  const tested = await swarm(t)
  tested.swarm.refusal = new SwarmError('Unavailable', 'This node is not a swarm manager.')
  const response = await tested.app.inject('/skep/v1/status')
  assert.equal(response.statusCode, 503)
})

test('`docker service ls` does not count tasks on a node that is down', async (t) => {
  const tested = await swarm(t)
  const counts = async () => {
    const response = await tested.app.inject('/services?status=true')
    return response
      .json<{ ServiceStatus: { RunningTasks: number } }[]>()
      .map(({ ServiceStatus }) => ServiceStatus.RunningTasks)
  }
  assert.deepEqual(await counts(), [1, 1])
  await tested.store.update((tx) => {
    tx.update('nodes', 'b', { status: aNode({ id: 'b' }).status })
  })
  assert.deepEqual(await counts(), [2, 1])
})

test('the status text shows the last change below the reason', () => {
  const text = formatStatus(
    {
      warnings: [],
      summary: '0 of 1 services healthy · 1 failing',
      problems: [],
      acknowledged: [],
      services: [
        {
          serviceId: 's1',
          serviceName: 'web',
          state: 'failing',
          reason: 'web.1 failed on a: exit code 1',
          running: 1,
          desired: 3,
          revision: 2,
          stage: 'watched',
          lastChange: {
            revision: 12,
            setAt: '2026-12-01T10:00:00Z',
            changes: [
              { path: 'TaskTemplate.ContainerSpec.Image', before: 'app:1', after: 'app:2' },
              { path: 'Labels[a]', after: 'b' },
            ],
          },
        },
      ],
    },
    false,
    Date.parse('2026-12-01T10:05:00Z'),
  )
  assert.deepEqual(text.split('\n'), [
    '0 of 1 services healthy · 1 failing',
    '',
    'SERVICE   STATE     RUNNING   REASON, AND THE LAST CHANGE',
    'web       failing   1 of 3    web.1 failed on a: exit code 1',
    '                              updated 5 minutes ago, revision 12: image: app:1 -> app:2 and 1 more',
  ])
})
