// Services that are created together, on two nodes with 8 GiB each. They all fit only if `free` leaves the right node.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAllocatorLoop } from '../../../src/manager/allocator/allocator.js'
import { createDataSearchLoop } from '../../../src/manager/data/search-loop.js'
import { orchestratorLoops } from '../../../src/manager/orchestrator-loops.js'
import { createSchedulerLoop } from '../../../src/manager/scheduler/index.js'
import type { ServiceSpec, TaskSpec } from '../../../src/model/spec/index.js'
import { Harness, replicated } from './harness.js'

const gib = 2 ** 30
const noVolumes = createDataSearchLoop(async (_, names) =>
  names.map(() => ({ isLocal: true, exists: false })),
)
const loops = [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop, noVolumes]

const reserving = (size: number, more: TaskSpec = {}): ServiceSpec => ({
  TaskTemplate: {
    ContainerSpec: { Image: 'app:1' },
    Resources: { Reservations: { MemoryBytes: size * gib } },
    ...more,
  },
})
const bound = (node: string) => reserving(5, { Placement: { Constraints: [`node.hostname==${node}`] } })
const withVolume = {
  ContainerSpec: { Image: 'app:1', Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] },
}
const withPort = (TaskTemplate: TaskSpec): ServiceSpec => ({
  TaskTemplate: { ContainerSpec: { Image: 'app:1' }, ...TaskTemplate },
  EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] },
})
const dependsOn = [
  { serviceName: 'other', dependsOn: 'free', condition: 'started', required: true, restart: false },
] as const
const afterFree = { Labels: { waits: '' } }

/** The specs of `free` and `other`. `other` fits only on the given node, which has `sizeOfNode` GiB. */
const cases: Record<string, (node: string) => readonly [ServiceSpec, ServiceSpec, sizeOfNode?: number]> = {
  'a constraint': (node) => [reserving(5), bound(node)],
  'a constraint, although it has a volume': (node) => [reserving(5, withVolume), bound(node)],
  'a constraint that waits for it': (node) => [reserving(5), { ...bound(node), ...afterFree }],
  'a constraint in global mode': (node) => [reserving(5), { ...bound(node), Mode: { Global: {} } }],
  'a constraint and the same host port': (node) => [
    withPort({}),
    withPort({ Placement: { Constraints: [`node.hostname==${node}`] } }),
  ],
  'a larger reservation': () => [reserving(5), reserving(12), 16],
}

async function deploy(
  node: string,
  [free, other, sizeOfNode = 8]: ReturnType<(typeof cases)[string]>,
  freeId: string,
) {
  const world = new Harness({ placement: false, loops })
  await world.cluster()
  for (const id of await world.addNodes(2)) {
    const Resources = { MemoryBytes: (id === node ? sizeOfNode : 8) * gib }
    await world.updateNode(id, { description: { Hostname: id, Resources } })
  }
  await world.write((tx) => {
    tx.create('services', { id: freeId, spec: replicated('free', 1, free), specVersion: 0 })
    const wait = other.Labels && { dependsOn, waitsFor: 'waits for free to start' }
    tx.create('services', { id: 'other', spec: replicated('other', 1, other), specVersion: 0, ...wait })
  })
  await world.run(20_000)
  await world.stop()
  return [freeId, 'other'].map((id) => world.running(id).length)
}

for (const [name, specsFor] of Object.entries(cases)) {
  test(`a service leaves room for one with ${name}`, async () => {
    for (const node of ['node001', 'node002'])
      // The orchestrator takes the services in the order of their IDs.
      for (const freeId of ['a', 'z'])
        assert.deepEqual(await deploy(node, specsFor(node), freeId), [1, 1], `${node}, ${freeId}`)
  })
}

test('a service does not wait for room that it could leave to another', async () => {
  const sameNode = { Placement: { Constraints: ['node.hostname==node001'] } }
  assert.deepEqual(
    await deploy('node001', [reserving(4, sameNode), { ...bound('node001'), ...afterFree }], 'a'),
    [1, 0],
  )
})
