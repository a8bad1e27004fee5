import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findHomes, moveHomes, specAtHome, specForRestart } from '../../../../src/cli/migrate/plan/homes.js'
import { planSwitch } from '../../../../src/cli/migrate/plan/survey.js'
import type { ServiceHome } from '../../../../src/cli/migrate/protocol.js'
import type { TaskSpec } from '../../../../src/model/spec/index.js'
import { RecordedSwarm } from './fixture.js'

const homesOf = ({ objects, inventories }: RecordedSwarm) =>
  findHomes(objects, inventories)
    .map(({ name, nodeIds, volumes }) => [name, ...nodeIds, ...volumes.map(({ target }) => target)].join(' '))
    .sort()

const aHome = (nodeIds: readonly string[], fields: Partial<ServiceHome> = {}): ServiceHome => ({
  serviceId: 's',
  name: 'db',
  replicas: nodeIds.length,
  nodeIds,
  slots: [],
  volumes: [],
  ...fields,
})
const volumes = [{ name: 'anonymous', target: '/cache' }]

test('only a replicated service with data has nodes, and only a single task keeps anonymous volumes', () => {
  const swarm = new RecordedSwarm()
  assert.deepEqual(homesOf(swarm), ['agent', 'db m1 /cache', 'dual', 'local', 'paused'])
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

test("a home follows the data in Skep's swarm, but keeps Docker's number of replicas", () => {
  const before = [aHome(['a'])]
  assert.deepEqual(moveHomes(before, []), before)
  assert.deepEqual(moveHomes(before, [aHome(['b'], { volumes })]), [aHome(['b'], { volumes })])
  assert.deepEqual(moveHomes([aHome(['a', 'b'])], [aHome(['c'], { volumes })]), [
    aHome(['c'], { replicas: 2 }),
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
