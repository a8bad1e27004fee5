import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatProblemLines } from '../../../src/cli/status/text.js'
import { blameDownNode, type ProblemFacts } from '../../../src/manager/problems/problem.js'
import { aCluster, aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import type { Tx } from '../../../src/store/transaction.js'
import { down, statusAfter } from './problem-fixture.js'

const database = {
  Image: 'postgres',
  Mounts: [{ Type: 'volume', Source: 'data', Target: '/var/lib/postgresql/data' }],
}

/** A stack in which web needs app, and app needs db. The services in `waiting` wait for the dead node b. */
function shop(
  waiting: string[],
  { hasDependencies = true, webReplicas = 1, acknowledged = [] as string[] } = {},
) {
  return (tx: Tx) => {
    tx.update('nodes', 'id-b', { status: down })
    tx.create(
      'clusters',
      newObject(aCluster({ acknowledgements: acknowledged.map((id) => ({ id, atMs: 0, services: [] })) })),
    )
    for (const [Name, needs] of Object.entries({ web: 'app', app: 'db', db: '', mail: '' })) {
      const Labels = {
        'com.docker.stack.namespace': 'shop',
        ...(Name === 'web' && { 'skep.http': 'shop.test:80' }),
      }
      const TaskTemplate = { ContainerSpec: Name === 'db' ? database : { Image: Name } }
      const Replicas = Name === 'web' ? webReplicas : 1
      const edge = {
        serviceName: Name,
        dependsOn: needs,
        condition: 'started',
        required: true,
        restart: false,
      } as const
      const spec = { Name, Labels, TaskTemplate, Mode: { Replicated: { Replicas } } }
      const { specVersion } = tx.create(
        'services',
        newObject(aService({ id: Name, spec, dependsOn: needs && hasDependencies ? [edge] : [] })),
      )
      if (Replicas === 0) continue
      const dataWait = {
        kind: 'down',
        copy: { type: 'volume', source: 'data', nodeId: 'id-b', hostname: 'b' },
      } as const
      const where = waiting.includes(Name)
        ? { status: { state: TaskState.Pending, timestampMs: 0, message: '', dataWait } }
        : { nodeId: 'id-a', status: { state: TaskState.Running, timestampMs: 0, message: '' } }
      const serviceAnnotations = { name: Name, labels: Labels }
      tx.create(
        'tasks',
        newObject(
          aTask({
            id: Name,
            serviceId: Name,
            slot: 1,
            spec: TaskTemplate,
            specVersion,
            serviceAnnotations,
            ...where,
          }),
        ),
      )
    }
  }
}

async function downSites(...args: Parameters<typeof shop>) {
  const { open } = await statusAfter(shop(...args))
  return open.filter(({ kind }) => kind === 'site-down').map(({ text }) => text)
}

test('a site is down without its own service or its database, and may be down without another dependency', async () => {
  assert.deepEqual(await downSites(['web']), ['shop.test is down'])
  assert.deepEqual(await downSites(['db']), ['shop.test is down'])
  assert.deepEqual(await downSites(['app', 'db']), ['shop.test is down'])
  assert.deepEqual(await downSites(['app']), ['shop.test may be down'])
  assert.deepEqual(await downSites(['db'], { hasDependencies: false }), ['shop.test may be down'])
  assert.deepEqual(await downSites(['mail']), [])
  assert.deepEqual(await downSites(['db'], { webReplicas: 0 }), [])
})

test('a deployment excuses a site that is down only if it has just created the missing service', async () => {
  async function listOutages(deployedAfterMs: number) {
    const { open } = await statusAfter((tx) => {
      shop(['db'])(tx)
      const { createdAtMs } = tx.update('services', 'db', {
        updateStatus: { state: 'updating', message: '' },
      })
      tx.update('tasks', 'db', {
        status: { state: TaskState.Starting, timestampMs: 0, message: '' },
        nodeId: 'id-a',
      })
      const attempt = {
        state: 'running',
        startedAtMs: tx.clusterMs,
        id: 'a',
        startedAtUnixMs: 0,
        services: [],
        pruned: [],
      } as const
      const content = { networks: [], services: [], dependencies: [], attempt }
      const setAtMs = createdAtMs + deployedAfterMs
      tx.create('deployments', { id: 'shop.1', stack: 'shop', number: 1, setAtMs, ...content })
    })
    return open.filter(({ kind }) => kind === 'site-down').map(({ text }) => text)
  }
  assert.deepEqual(await listOutages(3600_000), ['shop.test is down'])
  assert.deepEqual(await listOutages(0), [])
})

test('a site stays down while the swarm has no leader', async () => {
  const { open } = await statusAfter(shop(['db']), { hasLeader: false })
  assert.ok(open.some(({ text }) => text === 'shop.test is down'))
})

test('a site needs no acknowledgement of its own', async () => {
  const { open } = await statusAfter(shop(['db']))
  const acknowledged = open.filter(({ kind }) => kind !== 'site-down').map(({ id }) => id)
  assert.deepEqual((await statusAfter(shop(['db'], { acknowledged }))).open, [])
})

test('a site promises its return only if each missing service has a recovery, which stands under the dead node', async () => {
  const findInSwarm = ({ view }: ProblemFacts) => ({
    recoveries: [{ text: 'db.1 fails over', services: ['db'], ...blameDownNode(view, ['id-b']) }],
  })
  const statusOf = (waiting: string[]) => statusAfter(shop(waiting), { parts: [{ findInSwarm }] })
  const { open, warnings } = await statusOf(['db'])
  assert.deepEqual(open[1]?.remedies, [{ text: 'db.1 fails over.' }])
  assert.deepEqual(formatProblemLines(open, [], warnings).slice(1, 5), [
    '! node b is down',
    '  - shop.test is down',
    '  - service db is pending: db.1: volume data is on b, which is down',
    '  - db.1 fails over',
  ])
  assert.deepEqual((await statusOf(['db', 'app'])).open[1]?.remedies[0]?.command, ['skep', 'status', 'app'])
})
