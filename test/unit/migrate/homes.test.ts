import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  lacksReplicas,
  misplaced,
  moveHomes,
  specAtHome,
  specForRestart,
} from '../../../src/migrate/plan/homes.js'
import { previousSpecRule } from '../../../src/migrate/plan/previous-specs.js'
import { planSwitch } from '../../../src/migrate/plan/survey.js'
import type { ServiceHome } from '../../../src/migrate/protocol.js'
import { readReplicaData } from '../../../src/migrate/swarm-objects.js'
import type { ServiceSpec, TaskSpec } from '../../../src/model/spec/index.js'
import { aPlan, fakeApi, RecordedSwarm } from './fixture.js'

const describe = (homes: readonly ServiceHome[]) =>
  homes
    .map(({ name, nodeIds, volumes }) => [name, ...nodeIds, ...volumes.map(({ target }) => target)].join(' '))
    .sort()
const homesOf = (swarm: RecordedSwarm) => describe(planSwitch(swarm).homes)

/** Returns the home of `db` after a switch, a change in Skep's swarm, and an undo. */
function homeAfter(swarm: RecordedSwarm, change: () => void) {
  const { homes } = planSwitch(swarm)
  change()
  const own = homes.filter(({ name }) => name === 'db')
  return {
    home: describe(moveHomes(own, swarm, swarm.inventories)).join(),
    needsRecords: lacksReplicas(own, swarm.objects),
  }
}

const aHome = (nodeIds: readonly string[], fields: Partial<ServiceHome> = {}): ServiceHome => ({
  serviceId: 's',
  name: 'db',
  replicas: nodeIds.length,
  nodeIds,
  slots: [],
  volumes: [],
  keepsPrevious: 'always',
  ...fields,
})
const volumes = [{ name: 'anonymous', target: '/cache' }]

test('only a replicated service with data has nodes, and only a single task keeps anonymous volumes', () => {
  const swarm = new RecordedSwarm()
  assert.deepEqual(homesOf(swarm), ['agent', 'db m1 /cache', 'dual', 'idle', 'local', 'paused'])
  swarm.addReplicas('db', 'w2', 'w1')
  swarm.objects.tasks.reverse()
  assert.ok(homesOf(swarm).includes('db m1 w2 w1'))
})

test("a host cannot add volumes to another host's task", () => {
  const swarm = new RecordedSwarm()
  swarm.addNode('w1')
  swarm.inventory('w1').taskContainers.push({ taskId: swarm.task('dual').ID, volumes })
  assert.deepEqual(homesOf(swarm), homesOf(new RecordedSwarm()))
})

test('the plan has the grace period of each service', () => {
  const swarm = new RecordedSwarm()
  const { graceSeconds } = planSwitch(swarm)
  assert.deepEqual(
    ['db', 'dual', 'paused'].map((name) => graceSeconds[swarm.service(name).ID]),
    [60, 10, 0],
  )
})

test('a replica that waits for its restart has its home where it ran last', () => {
  const swarm = new RecordedSwarm()
  swarm.addReplicas('db', 'w1')
  swarm.crash(swarm.task('db'), 'w2')
  assert.ok(homesOf(swarm).includes('db m1 w1'))
  swarm.crash(swarm.task('db'), 'w2')
  assert.ok(homesOf(swarm).includes('db m1 w1'))
})

test('a service that has ended gets no home, because a new constraint would run it again', () => {
  const swarm = new RecordedSwarm()
  swarm.crash(swarm.task('db'), 'w2')
  swarm.objects.tasks.pop()
  assert.ok(!homesOf(swarm).some((home) => home.startsWith('db')))
})

test("a home follows the running task in Skep's swarm, and loses the anonymous volumes that stay behind", () => {
  const swarm = new RecordedSwarm()
  assert.deepEqual(
    homeAfter(swarm, () => undefined),
    { home: 'db m1 /cache', needsRecords: false },
  )
  assert.deepEqual(
    homeAfter(swarm, () => (swarm.task('db').NodeID = 'w1')),
    { home: 'db w1', needsRecords: false },
  )
})

test("a home keeps Docker's number of replicas", () => {
  const swarm = new RecordedSwarm()
  const { homes } = planSwitch(swarm)
  swarm.addReplicas('db', 'w1')
  const home = moveHomes(homes, swarm, swarm.inventories).find(({ name }) => name === 'db')
  assert.deepEqual([home?.replicas, home?.nodeIds], [1, ['m1', 'w1']])
})

for (const [nodeId, home] of [
  ['m1', 'db m1 /cache'],
  ['w1', 'db w1'],
] as const) {
  test(`a replica that does not run in Skep's swarm follows its data on ${nodeId}`, () => {
    const swarm = new RecordedSwarm()
    swarm.replicaData.push({ service: 'other', slot: 1, nodeId: 'w2' }, { service: 'db', slot: 1, nodeId })
    assert.deepEqual(
      homeAfter(swarm, () => swarm.crash(swarm.task('db'), nodeId)),
      { home, needsRecords: true },
    )
  })
}

test('a replica that does not run keeps its place among those that do', () => {
  const swarm = new RecordedSwarm()
  swarm.addReplicas('db', 'w1')
  for (const [at, nodeId] of ['w2', 'w1', 'w3'].entries())
    swarm.replicaData.push({ service: 'db', slot: at + 1, nodeId })
  assert.equal(homeAfter(swarm, () => swarm.crash(swarm.task('db'), 'w2')).home, 'db w2 w1')
})

test("Skep's records give one node for each replica, and none for a job", async () => {
  const skepd = fakeApi(() => ({
    volumes: [
      { nodeId: 'w1', users: ['db.10', 'backup'] },
      { nodeId: 'w1', users: ['db.10'] },
      { nodeId: 'm1', users: [] },
      { nodeId: 'w2', users: ['db.2'] },
    ],
  }))
  assert.deepEqual(await readReplicaData(skepd), [
    { service: 'db', slot: 2, nodeId: 'w2' },
    { service: 'db', slot: 10, nodeId: 'w1' },
  ])
})

test('a service on one node gets a constraint that replaces an earlier one, and its volumes by name', () => {
  const spec = { TaskTemplate: { Placement: { Constraints: ['node.role==worker', 'node.id==a'] } } }
  assert.deepEqual(specAtHome(spec, aHome(['b'], { volumes }), 0, ['a', 'b']), {
    TaskTemplate: {
      Placement: { Constraints: ['node.role==worker', 'node.id==b'] },
      ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'anonymous', Target: '/cache' }] },
    },
  })
  assert.equal(specAtHome(spec, aHome([]), 0, ['a', 'b']), spec)
})

test('a service on several nodes may use one more node with each replica', () => {
  const steps = [0, 1, 2].map((replicas) => {
    const { Mode, TaskTemplate } = specAtHome({}, aHome(['c', 'a']), replicas, ['a', 'b', 'c'])
    return `${Mode?.Replicated?.Replicas} ${TaskTemplate?.Placement?.Constraints?.join(' ')}`
  })
  assert.deepEqual(steps, ['0 node.id!=a node.id!=b node.id!=c', '1 node.id!=a node.id!=b', '2 node.id!=b'])
})

test('an update is forced only if the restart policy may not replace a stopped task soon', () => {
  const forced = (RestartPolicy: NonNullable<TaskSpec['RestartPolicy']>) =>
    specForRestart({ TaskTemplate: { RestartPolicy, ForceUpdate: 1 } }).TaskTemplate?.ForceUpdate
  assert.deepEqual(
    [
      forced({}),
      forced({ Condition: 'any' }),
      forced({ Condition: 'on-failure' }),
      forced({ MaxAttempts: 3 }),
      forced({ Delay: 5e9 }),
      forced({ Delay: 3600e9 }),
    ],
    [1, 1, 2, 2, 1, 2],
  )
})

test('a service that is scaled to zero follows its data, if one node has all of it', () => {
  const swarm = new RecordedSwarm()
  const homes = planSwitch(swarm).homes.filter(({ name }) => name === 'idle')
  assert.ok(lacksReplicas(homes, swarm.objects))
  const after = ['w1', 'w2'].map((nodeId, at) => {
    swarm.replicaData.push({ service: 'idle', slot: at + 1, nodeId })
    return describe(moveHomes(homes, swarm, swarm.inventories)).join()
  })
  assert.deepEqual(after, ['idle w1', 'idle'])
})

test("replicas that share a volume's name may swap their nodes, but not leave one unused", () => {
  const swarm = new RecordedSwarm()
  swarm.addReplicas('db', 'w1')
  const warnings = (...nodeIds: string[]) =>
    misplaced(aPlan({ homes: [aHome(nodeIds, { serviceId: swarm.service('db').ID })] }), swarm.objects.tasks)
  assert.deepEqual(warnings('w1', 'm1'), [])
  assert.deepEqual(warnings('m1', 'm2'), ['Replica db.2 runs on host-w1, but its volumes are on host-m2'])
})

test('an undo keeps a previous spec only if passing through it cannot harm the service', () => {
  const rule = (previous: ServiceSpec, Spec: ServiceSpec = {}) =>
    previousSpecRule({ Spec, PreviousSpec: { ...Spec, ...previous } })
  const [scaled, updated] = [{ Mode: { Replicated: { Replicas: 0 } } }, { TaskTemplate: { ForceUpdate: 1 } }]
  assert.equal(rule(updated), 'always')
  assert.equal(rule({ ...updated, UpdateConfig: { Parallelism: 2 } }), 'on-one-node')
  assert.equal(rule(scaled), 'on-one-node')
  assert.equal(rule(scaled, { TaskTemplate: { ContainerSpec: { Hostname: 'db-{{.Task.Slot}}' } } }), 'never')
  assert.equal(rule({ EndpointSpec: {} }, { EndpointSpec: { Ports: [{ TargetPort: 80 }] } }), 'never')
  const UpdateConfig = { FailureAction: 'rollback' } as const
  assert.equal(rule(updated, { UpdateConfig }), 'always')
  assert.equal(rule(updated, { UpdateConfig, RollbackConfig: { Order: 'start-first' } }), 'never')
})
