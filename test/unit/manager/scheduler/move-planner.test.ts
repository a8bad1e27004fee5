import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Node, Service, Task } from '../../../../src/model/objects.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { ClusterFacts } from '../../../../src/manager/scheduler/cluster-facts.js'
import {
  MovePlanner,
  findRebalanceObstacle,
  previewRebalance,
} from '../../../../src/manager/scheduler/index.js'
import { NodeSet } from '../../../../src/manager/scheduler/node-set.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { aNode, aService, timed } from '../../../lib/fakes/builders.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { runningTask } from './fixture.js'

const nowMs = 100_000

function service(spec: Partial<ServiceSpec> = {}, fields: Partial<Service> = {}): Service {
  return aService({ id: 'web', spec: { ...aService({ id: 'web' }).spec, ...spec }, ...fields })
}

function factsOf(web: Service): ClusterFacts {
  const tables = emptyTables()
  tables.services.set(web.id, web)
  return new ClusterFacts(timed(tables))
}

/** Returns all moves of the service in order, as `service task: from > to (reason)`. */
function movesOf(nodes: readonly Node[], tasks: readonly Task[], web = service(), settleMs = 0): string[] {
  const set = new NodeSet()
  for (const node of nodes) set.setNode(node)
  for (const task of tasks) set.setTask({ ...task, spec: web.spec.TaskTemplate ?? {} })
  const planner = new MovePlanner(set, factsOf(web), { nowMs, settleMs })
  const own = tasks
    .filter(({ serviceId }) => serviceId === 'web')
    .map((task) => ({ ...task, spec: web.spec.TaskTemplate ?? {} }))
  const moves: string[] = []
  for (let move = planner.next(web, own); move !== undefined; move = planner.next(web, own))
    moves.push(`${move.serviceName} ${move.taskId}: ${move.fromNodeId} > ${move.toNodeId} (${move.reason})`)
  return moves
}

const on = (nodeId: string, count: number, fields: Partial<Task> = {}) =>
  Array.from({ length: count }, (_, at) =>
    runningTask(`${fields.serviceId ?? 'web'}-${nodeId}-${at}`, nodeId, { slot: at + 1, ...fields }),
  )

const inZone = (id: string, zone: string) => aNode({ id, spec: { Labels: { zone } } })
const byZone: Partial<ServiceSpec> = {
  TaskTemplate: { Placement: { Preferences: [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }] } },
}

test('tasks of one service move until the nodes differ by less than two', () => {
  const nodes = [aNode({ id: 'a' }), aNode({ id: 'b' })]
  assert.deepEqual(movesOf(nodes, on('a', 4)), [
    'web web-a-3: a > b (a runs 4 tasks of the service, b runs 0)',
    'web web-a-2: a > b (a runs 3 tasks of the service, b runs 1)',
  ])
  assert.deepEqual(movesOf(nodes, on('a', 1)), [])
  assert.deepEqual(movesOf(nodes, [...on('a', 3), ...on('b', 2)]), [])
})

test('the emptiest branch of a spread label comes first, whatever its nodes run', () => {
  const nodes = [inZone('a1', 'a'), inZone('a2', 'a'), inZone('b1', 'b')]
  assert.deepEqual(movesOf(nodes, [...on('a1', 2), ...on('a2', 2), ...on('b1', 1)], service(byZone)), [
    'web web-a1-1: a1 > b1 (node.labels.zone=a runs 4 tasks of the service, node.labels.zone=b runs 1)',
  ])
  const uneven = [...on('a1', 3), ...on('b1', 3)]
  assert.deepEqual(movesOf(nodes, uneven, service(byZone)), [
    'web web-a1-2: a1 > a2 (a1 runs 3 tasks of the service, a2 runs 0)',
  ])
})

test('the move that improves the balance most comes first', () => {
  const nodes = [inZone('a1', 'a'), inZone('c1', 'c'), inZone('b1', 'b')]
  const tasks = [...on('a1', 6), ...on('b1', 3)]
  assert.equal(
    movesOf(nodes, tasks, service(byZone))[0],
    'web web-a1-5: a1 > c1 (node.labels.zone=a runs 6 tasks of the service, node.labels.zone=c runs 0)',
  )
  const [first] = movesOf(
    ['a', 'c', 'b'].map((id) => aNode({ id })),
    [...on('a', 6), ...on('b', 3)],
  )
  assert.equal(first, 'web web-a-5: a > c (a runs 6 tasks of the service, c runs 0)')
})

test('a single replica moves only if its node runs at least two more tasks than the target', () => {
  const nodes = [aNode({ id: 'a' }), aNode({ id: 'b' })]
  const others = (count: number) => on('a', count, { serviceId: 'other' })
  assert.deepEqual(movesOf(nodes, [...on('a', 1), ...others(1)]), [
    'web web-a-0: a > b (a runs 2 tasks, b runs 0)',
  ])
  assert.deepEqual(movesOf(nodes, [...on('a', 1), ...others(2), ...on('b', 2, { serviceId: 'other' })]), [])
})

test('a single replica leaves a busy node only if the difference is a tenth of its tasks', () => {
  const nodes = [aNode({ id: 'a' }), aNode({ id: 'b' })]
  const loads = (onB: number) => [
    ...on('a', 1),
    ...on('a', 39, { serviceId: 'other' }),
    ...on('b', onB, { serviceId: 'other' }),
  ]
  assert.equal(movesOf(nodes, loads(36)).length, 1)
  assert.equal(movesOf(nodes, loads(37)).length, 0)
})

test('with the spread strategy, the reserved share of the nodes decides', () => {
  const nodes = [aNode({ id: 'a' }), aNode({ id: 'b' })]
  const spread = (NanoCPUs: number) =>
    service({
      Labels: { 'skep.placement.strategy': 'spread' },
      TaskTemplate: { Resources: { Reservations: { NanoCPUs } } },
    })
  const tasks = [...on('a', 1), ...on('a', 1, { serviceId: 'other' })]
  assert.deepEqual(movesOf(nodes, tasks, spread(1e9)), [
    'web web-a-0: a > b (50 % of a is reserved, 0 % of b)',
  ])
  assert.deepEqual(movesOf(nodes, on('a', 1), spread(1e9)), [], 'b would then be as full as a is now')
  assert.deepEqual(movesOf(nodes, tasks, spread(0.05e9)), [], 'not worth it')
})

test('tasks move only from ready nodes, and only to ready nodes with room', () => {
  const down = { state: 'down' as const, message: '', addr: '' }
  const paused = aNode({ id: 'b', spec: { Availability: 'pause' } })
  assert.deepEqual(movesOf([aNode({ id: 'a' }), paused], on('a', 4)), [])
  assert.deepEqual(movesOf([aNode({ id: 'a', status: down }), aNode({ id: 'b' })], on('a', 4)), [])
  const large: Partial<ServiceSpec> = { TaskTemplate: { Resources: { Reservations: { NanoCPUs: 1e9 } } } }
  const small = aNode({ id: 'b', description: { Resources: { NanoCPUs: 1e9 } } })
  assert.equal(movesOf([aNode({ id: 'a' }), small], on('a', 4), service(large)).length, 1)
})

test('tasks and nodes that changed within the settling time are left out', () => {
  const since = (sinceMs: number) =>
    aNode({ id: 'b', status: { state: 'ready', message: '', addr: '', sinceMs } })
  const status = (atMs: number) => ({
    status: { state: TaskState.Running, timestampMs: 0, message: '', applied: { atMs } },
  })
  const count = (nodeSinceMs: number, taskSinceMs: number) =>
    movesOf([aNode({ id: 'a' }), since(nodeSinceMs)], on('a', 2, status(taskSinceMs)), service(), 30_000)
      .length
  assert.equal(count(70_000, 70_000), 1)
  assert.equal(count(70_001, 70_000), 0)
  assert.equal(count(70_000, 70_001), 0)
})

test('a preview lists one move per service in turn, and why other services do not move', async () => {
  const tables = emptyTables()
  for (const id of ['a', 'b']) tables.nodes.set(id, aNode({ id }))
  const services = ['web', 'api', 'job'].map((id) =>
    aService({
      id,
      spec: { Name: id, Mode: id === 'job' ? { GlobalJob: {} } : { Replicated: { Replicas: 4 } } },
    }),
  )
  for (const one of services) tables.services.set(one.id, one)
  for (const serviceId of ['web', 'api'])
    for (const task of on('a', 4, { serviceId })) tables.tasks.set(task.id, task)
  const { signal } = new AbortController()
  const { moves, obstacles } = await previewRebalance(new SimulatedEnv(), timed(tables), services, signal)
  assert.deepEqual(
    moves.map(
      ({ serviceName, fromHostname, toHostname }) => `${serviceName}: ${fromHostname} > ${toHostname}`,
    ),
    ['web: a > b', 'api: a > b', 'web: a > b', 'api: a > b'],
  )
  assert.equal(new Set(moves.map(({ taskId }) => taskId)).size, 4)
  assert.deepEqual(obstacles, [{ serviceId: 'job', serviceName: 'job', text: 'is a job', temporary: false }])
  const onTheMove = on('a', 4).map((task) => ({
    ...task,
    requested: { moveTo: { nodeId: 'b', sinceMs: 0 } },
  }))
  for (const task of onTheMove) tables.tasks.set(task.id, task)
  const later = await previewRebalance(new SimulatedEnv(), timed(tables), services.slice(0, 1), signal)
  assert.deepEqual(later.moves, [])
})

test('an obstacle has a reason, and says whether it is temporary', () => {
  const mount = (fields: object): Partial<ServiceSpec> => ({
    TaskTemplate: { ContainerSpec: { Mounts: [{ Source: 's', Target: '/t', ...fields }] } },
  })
  const obstacle = (spec: Partial<ServiceSpec>, tasks = on('a', 1), fields: Partial<Service> = {}) => {
    const web = service(spec, fields)
    const { text, temporary } = findRebalanceObstacle(web, tasks, factsOf(web)) ?? {}
    return text === undefined ? undefined : `${text}${temporary === true ? ', for now' : ''}`
  }
  const strategy = (name: string) => ({ Labels: { 'skep.placement.strategy': name } })
  assert.equal(obstacle({}), undefined)
  assert.equal(obstacle({ Mode: { Global: {} } }), 'runs on every node')
  assert.equal(obstacle({ Mode: { ReplicatedJob: {} } }), 'is a job')
  assert.equal(obstacle({ Mode: { GlobalJob: {} } }), 'is a job')
  assert.equal(obstacle(strategy('binpack')), 'is packed on purpose (binpack)')
  assert.equal(obstacle(strategy('random')), 'is placed at random on purpose')
  assert.equal(obstacle(mount({ Type: 'bind' })), 'keeps data on its nodes (bind s)')
  assert.equal(obstacle(mount({ Type: 'bind', ReadOnly: true })), undefined)
  assert.equal(obstacle(mount({ Type: 'volume' })), 'keeps data on its nodes (volume s)')
  assert.equal(obstacle(mount({ Type: 'volume', Source: '' })), 'keeps data on its nodes (volume /t)')
  const driver = (Name: string) => mount({ Type: 'volume', VolumeOptions: { DriverConfig: { Name } } })
  assert.equal(obstacle(driver('local')), 'keeps data on its nodes (volume s)')
  assert.equal(obstacle(driver('nfs')), undefined)
  const update = (state: 'updating' | 'rollback_completed') => ({ updateStatus: { state, message: '' } })
  assert.equal(obstacle({}, on('a', 1), update('updating')), 'is not up to date (updating), for now')
  assert.equal(obstacle({}, on('a', 1), update('rollback_completed')), undefined)
  assert.equal(obstacle({}, []), 'has 0 of 1 replicas running, for now')
  const awaited = { dependsOn: 'migrate', condition: 'completed', required: true, restart: false } as const
  assert.equal(
    obstacle({ Name: 'migrate' }, [], { dependsOn: [{ serviceName: 'app', ...awaited }] }),
    'ends when its work is done',
  )
  assert.equal(obstacle({}, on('a', 2)), 'is in the middle of a change, for now')
  const starting = { status: { state: TaskState.Starting, timestampMs: 0, message: '' } }
  assert.equal(
    obstacle({}, [...on('a', 1), ...on('b', 1, starting)]),
    'is in the middle of a change, for now',
  )
})
