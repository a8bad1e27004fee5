import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  lacksReplicas,
  describeMisplaced,
  updatePlacements,
  constrainToPlacement,
  specForRestart,
} from '../../../src/migrate/plan/placements.js'
import { previousSpecRule } from '../../../src/migrate/plan/previous-specs.js'
import { planSwitch } from '../../../src/migrate/plan/survey.js'
import type { ServicePlacement } from '../../../src/migrate/protocol.js'
import { readReplicaData } from '../../../src/migrate/swarm-objects.js'
import type { ServiceSpec, TaskSpec } from '../../../src/model/spec/index.js'
import { aPlan, fakeApi, RecordedSwarm } from './fixture.js'

const describe = (placements: readonly ServicePlacement[]) =>
  placements
    .map(({ name, nodeIds, volumes }) => [name, ...nodeIds, ...volumes.map(({ target }) => target)].join(' '))
    .sort()
const describePlacements = (swarm: RecordedSwarm) => describe(planSwitch(swarm).placements)

/** Returns the placement of `db` after a switch, a change in Skep's swarm, and an undo. */
function placementAfter(swarm: RecordedSwarm, change: () => void) {
  const { placements } = planSwitch(swarm)
  change()
  const own = placements.filter(({ name }) => name === 'db')
  return {
    placement: describe(updatePlacements(own, swarm, swarm.inventories)).join(),
    needsRecords: lacksReplicas(own, swarm.objects),
  }
}

const aPlacement = (
  nodeIds: readonly string[],
  fields: Partial<ServicePlacement> = {},
): ServicePlacement => ({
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
  assert.deepEqual(describePlacements(swarm), ['agent', 'db m1 /cache', 'dual', 'idle', 'local', 'paused'])
  swarm.addReplicas('db', 'w2', 'w1')
  swarm.objects.tasks.reverse()
  assert.ok(describePlacements(swarm).includes('db m1 w2 w1'))
})

test("a host cannot add volumes to another host's task", () => {
  const swarm = new RecordedSwarm()
  swarm.addNode('w1')
  swarm.inventory('w1').taskContainers.push({ taskId: swarm.task('dual').ID, volumes })
  assert.deepEqual(describePlacements(swarm), describePlacements(new RecordedSwarm()))
})

test('the plan has the grace period of each service', () => {
  const swarm = new RecordedSwarm()
  const { graceSeconds } = planSwitch(swarm)
  assert.deepEqual(
    ['db', 'dual', 'paused'].map((name) => graceSeconds[swarm.service(name).ID]),
    [60, 10, 0],
  )
})

test('a replica that waits for its restart is placed where it ran last', () => {
  const swarm = new RecordedSwarm()
  swarm.addReplicas('db', 'w1')
  swarm.crash(swarm.task('db'), 'w2')
  assert.ok(describePlacements(swarm).includes('db m1 w1'))
  swarm.crash(swarm.task('db'), 'w2')
  assert.ok(describePlacements(swarm).includes('db m1 w1'))
})

test('a service that has ended gets no placement, because a new constraint would run it again', () => {
  const swarm = new RecordedSwarm()
  swarm.crash(swarm.task('db'), 'w2')
  swarm.objects.tasks.pop()
  assert.ok(!describePlacements(swarm).some((placement) => placement.startsWith('db')))
})

test("a placement follows the running task in Skep's swarm, and loses the anonymous volumes that stay behind", () => {
  const swarm = new RecordedSwarm()
  assert.deepEqual(
    placementAfter(swarm, () => undefined),
    { placement: 'db m1 /cache', needsRecords: false },
  )
  assert.deepEqual(
    placementAfter(swarm, () => (swarm.task('db').NodeID = 'w1')),
    { placement: 'db w1', needsRecords: false },
  )
})

test("a placement keeps Docker's number of replicas", () => {
  const swarm = new RecordedSwarm()
  const { placements } = planSwitch(swarm)
  swarm.addReplicas('db', 'w1')
  const placement = updatePlacements(placements, swarm, swarm.inventories).find(({ name }) => name === 'db')
  assert.deepEqual([placement?.replicas, placement?.nodeIds], [1, ['m1', 'w1']])
})

for (const [nodeId, placement] of [
  ['m1', 'db m1 /cache'],
  ['w1', 'db w1'],
] as const) {
  test(`a replica that does not run in Skep's swarm follows its data on ${nodeId}`, () => {
    const swarm = new RecordedSwarm()
    swarm.replicaData.push({ service: 'other', slot: 1, nodeId: 'w2' }, { service: 'db', slot: 1, nodeId })
    assert.deepEqual(
      placementAfter(swarm, () => swarm.crash(swarm.task('db'), nodeId)),
      { placement, needsRecords: true },
    )
  })
}

test('a replica that does not run keeps its place among those that do', () => {
  const swarm = new RecordedSwarm()
  swarm.addReplicas('db', 'w1')
  for (const [at, nodeId] of ['w2', 'w1', 'w3'].entries())
    swarm.replicaData.push({ service: 'db', slot: at + 1, nodeId })
  assert.equal(placementAfter(swarm, () => swarm.crash(swarm.task('db'), 'w2')).placement, 'db w2 w1')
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
  assert.deepEqual(constrainToPlacement(spec, aPlacement(['b'], { volumes }), 0, ['a', 'b']), {
    TaskTemplate: {
      Placement: { Constraints: ['node.role==worker', 'node.id==b'] },
      ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'anonymous', Target: '/cache' }] },
    },
  })
  assert.equal(constrainToPlacement(spec, aPlacement([]), 0, ['a', 'b']), spec)
})

test('a service on several nodes may use one more node with each replica', () => {
  const steps = [0, 1, 2].map((replicas) => {
    const { Mode, TaskTemplate } = constrainToPlacement({}, aPlacement(['c', 'a']), replicas, ['a', 'b', 'c'])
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
  const placements = planSwitch(swarm).placements.filter(({ name }) => name === 'idle')
  assert.ok(lacksReplicas(placements, swarm.objects))
  const after = ['w1', 'w2'].map((nodeId, at) => {
    swarm.replicaData.push({ service: 'idle', slot: at + 1, nodeId })
    return describe(updatePlacements(placements, swarm, swarm.inventories)).join()
  })
  assert.deepEqual(after, ['idle w1', 'idle'])
})

test("replicas that share a volume's name may swap their nodes, but not leave one unused", () => {
  const swarm = new RecordedSwarm()
  swarm.addReplicas('db', 'w1')
  const warnings = (...nodeIds: string[]) =>
    describeMisplaced(
      aPlan({ placements: [aPlacement(nodeIds, { serviceId: swarm.service('db').ID })] }),
      swarm.objects.tasks,
    )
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
