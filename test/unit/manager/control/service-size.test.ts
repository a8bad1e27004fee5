import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '../../../../src/model/limits.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { aSpec, Fixture } from './fixture.js'

const most = limits.replicas.max
const scaled = (Replicas: number, more: ServiceSpec = {}, container: object = {}) =>
  aSpec({ Mode: { Replicated: { Replicas } }, ...more }, container)
const times = <T>(length: number, make: (at: number) => T) => Array.from({ length }, (_, at) => make(at))
const labels = (count: number) => Object.fromEntries(times(count, (at) => [`l${at}`, '']))

/** Stores a spec without checks, as an older skepd did. */
async function storeUnchecked(fixture: Fixture, spec: ServiceSpec): Promise<string> {
  const service = await fixture.addService(scaled(1))
  await fixture.write((tx) => void tx.update('services', service.id, { spec: { ...service.spec, ...spec } }))
  return service.id
}

function change(fixture: Fixture, id: string, more: ServiceSpec, rollback: 'none' | 'previous' = 'none') {
  const service = fixture.service(id)
  return fixture.update(service, { ...service.spec, ...more }, { rollback })
}

test('each part of a spec is accepted at its limit, and refused beyond it', async () => {
  const { specPairs, specItems, jobTasks, replicas } = limits
  const placed = (Placement: object) => aSpec({}, {}, { Placement })
  const parts: readonly (readonly [string, number, (count: number) => ServiceSpec])[] = [
    ['replicas', replicas.max, scaled],
    ['tasks', jobTasks.max, (TotalCompletions) => aSpec({ Mode: { ReplicatedJob: { TotalCompletions } } })],
    [
      'concurrent tasks',
      jobTasks.max,
      (MaxConcurrent) => aSpec({ Mode: { ReplicatedJob: { MaxConcurrent, TotalCompletions: 1 } } }),
    ],
    ['variables', specPairs.max, (count) => aSpec({}, { Env: times(count, (at) => `V${at}=1`) })],
    ['labels', specPairs.max, (count) => aSpec({ Labels: labels(count) })],
    ['container labels', specPairs.max, (count) => aSpec({}, { Labels: labels(count) })],
    [
      'mounts',
      specItems.max,
      (count) => aSpec({}, { Mounts: times(count, (at) => ({ Type: 'tmpfs', Target: `/m${at}` })) }),
    ],
    [
      'constraints',
      specItems.max,
      (count) => placed({ Constraints: times(count, (at) => `node.id!=${at}`) }),
    ],
    [
      'placement preferences',
      specItems.max,
      (count) =>
        placed({ Preferences: times(count, () => ({ Spread: { SpreadDescriptor: 'node.labels.a' } })) }),
    ],
  ]
  for (const [name, max, build] of parts) {
    const fixture = new Fixture()
    await assert.rejects(
      fixture.addService(build(max + 1)),
      new RegExp(` ${max + 1} ${name}, and the limit is`),
    )
    assert.equal(fixture.store.view.services.size, 0)
    await fixture.addService(build(max))
  }
})

test('a large spec may have fewer replicas', async () => {
  const fixture = new Fixture()
  const large = { Env: [`A=${'x'.repeat(500_000)}`] }
  await assert.rejects(fixture.addService(scaled(300, {}, large)), /the limit for all of them is 128 MiB/)
  await fixture.addService(scaled(200, {}, large))
})

test('services share the limit of the swarm, which spares small ones and scaling down', async () => {
  const fixture = new Fixture()
  const { id } = await fixture.addService(scaled(most, { Name: 'a' }))
  await fixture.addService(scaled(most, { Name: 'b' }))
  await assert.rejects(fixture.addService(scaled(11, { Name: 'c' })), /the limit is 200,000 replicas/)
  await fixture.addService(scaled(10, { Name: 'c' }))
  await change(fixture, id, { Mode: { Replicated: { Replicas: most - 1 } } })
  await assert.rejects(change(fixture, id, { Mode: { Replicated: { Replicas: most } } }), /200,000 replicas/)
})

test('a stack whose services are too large together changes nothing', async () => {
  const fixture = new Fixture()
  const deploy = (count: number, replicas: number) => {
    const services = times(count, (at) =>
      scaled(replicas, { Name: `shop_${at}`, Labels: { [stackLabel]: 'shop' } }),
    )
    const stack = { services, networks: [], configs: [], secrets: [], dependencies: [] }
    return fixture.deployStack(stack, { name: 'shop' })
  }
  await assert.rejects(deploy(3, most - 1), /the limit is 200,000 replicas/)
  await assert.rejects(deploy(limits.projectServices.max + 1, 1), /the limit of 2,000 services/)
  assert.equal(fixture.store.view.services.size, 0)
})

test('a stored service that is too large can be changed and healed, and blocks no other', async () => {
  const fixture = new Fixture()
  const id = await storeUnchecked(fixture, {
    Mode: { Replicated: { Replicas: 1e9 } },
    Labels: labels(30_000),
  })
  await fixture.addService(scaled(50, { Name: 'other' }))
  await change(fixture, id, { UpdateConfig: { Parallelism: 2 } })
  await assert.rejects(change(fixture, id, { Mode: { Replicated: { Replicas: 2e9 } } }), /100,000 replicas/)
  await assert.rejects(change(fixture, id, { Labels: labels(30_001) }), /30001 labels/)
  await change(fixture, id, { Mode: { Replicated: { Replicas: 2 } } })
  await assert.rejects(change(fixture, id, {}, 'previous'), /100,000 replicas/)
})

test('a list of unknown networks costs one request to the engine', async () => {
  let requests = 0
  const fixture = new Fixture({ findLocalNetwork: async () => void requests++ })
  const Networks = times(100, (at) => ({ Target: `n${at}` }))
  await assert.rejects(fixture.addService(aSpec({}, {}, { Networks })), /network n0 not found/)
  assert.equal(requests, 1)
})

test('the default log driver, which each task copies, has a limit', async () => {
  const fixture = new Fixture()
  const { spec, version } = await fixture.addCluster()
  const keepKeys = { rotateWorkerToken: false, rotateManagerToken: false, rotateManagerUnlockKey: false }
  const TaskDefaults = {
    LogDriver: { Name: 'splunk', Options: { a: 'x'.repeat(limits.logDriverBytes.max) } },
  }
  await assert.rejects(
    fixture.control.updateSwarm({ ...keepKeys, version, spec: { ...spec, TaskDefaults } }),
    /limit of 4 KiB/,
  )
})
