import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Task } from '../../../../src/model/objects.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aTask } from '../../../lib/fakes/builders.js'
import { Fixture, aSpec } from './fixture.js'

/** Returns a swarm with the networks `net`, which has a chosen subnet, and `plain`. */
async function createSwarm(): Promise<Fixture> {
  const swarm = new Fixture()
  await swarm.addNode('node', { description: { Hostname: 'node-1' } })
  await swarm.write((tx) => {
    const config = {
      Subnet: '172.20.0.0/16',
      IPRange: '172.20.5.0/24',
      AuxiliaryAddresses: { a: '172.20.5.0' },
    }
    tx.create('networks', { id: 'net', spec: { Name: 'net', Driver: 'overlay', IPAM: { Config: [config] } } })
    tx.create('networks', { id: 'plain', spec: { Name: 'plain', Driver: 'overlay' } })
  })
  return swarm
}

function specWith(label: string | undefined, { Labels, ...more }: ServiceSpec = {}): ServiceSpec {
  const Networks = [{ Target: 'net' }, { Target: 'plain' }]
  return aSpec(
    { Name: 'dns', Labels: { ...Labels, ...(label && { 'skep.ip': label }) }, ...more },
    {},
    { Networks },
  )
}

const usable = 'net=172.20.0.53'
const refusals: readonly (readonly [label: string, more: ServiceSpec, error: RegExp])[] = [
  ['172.20.0.53', {}, /invalid label/],
  ['net=fd00::53', {}, /invalid label/],
  [`${usable},net=172.20.0.54`, {}, /invalid label/],
  ['other=172.20.0.53', {}, /not in that network/],
  ['plain=10.0.1.53', {}, /created without a subnet/],
  ['net=172.21.0.53', {}, /choose a host address in 172.20.0.0\/16/],
  ['net=172.20.255.255', {}, /choose a host address/],
  ['net=172.20.5.0', {}, /auxiliary address/],
  ['net=172.20.5.1', {}, /gateway/],
  [usable, { Mode: { Replicated: { Replicas: 2 } } }, /one replica/],
  [usable, { Mode: { Global: {} } }, /one replica/],
  [usable, { Labels: { 'skep.failover': '5m' } }, /does not leave a node that is down/],
  [usable, { UpdateConfig: { Order: 'start-first' } }, /stop-first/],
  [usable, { RollbackConfig: { Order: 'start-first' } }, /stop-first/],
]

for (const [label, more, error] of refusals) {
  test(`skep.ip=${label} with ${JSON.stringify(more)} is refused`, async () => {
    const swarm = await createSwarm()
    await assert.rejects(swarm.addService(specWith(label, more)), { code: 'InvalidArgument', message: error })
    assert.deepEqual(swarm.store.view.services.list(), [])
  })
}

test('a service with a fixed address cannot be scaled up', async () => {
  const swarm = await createSwarm()
  const dns = await swarm.addService(specWith(usable))
  await assert.rejects(
    swarm.update(dns, { ...dns.spec, Mode: { Replicated: { Replicas: 2 } } }),
    /one replica/,
  )
  await swarm.update(dns, { ...dns.spec, Mode: { Replicated: { Replicas: 0 } } })
})

test('an address that another service has, or may roll back to, is refused', async () => {
  const swarm = await createSwarm()
  const { id, spec } = await swarm.addService(specWith(usable))
  const add = () => swarm.addService(specWith(usable, { Name: 'other' }))
  await assert.rejects(add(), /service dns has it/)
  const good = { spec, specVersion: 0, untilMs: 0 }
  await swarm.write((tx) =>
    tx.update('services', id, { spec: { ...spec, Labels: {} }, specVersion: 1, good }),
  )
  await assert.rejects(add(), /service dns keeps it until its update has worked/)

  const endpoint = { spec: {}, ports: [], virtualIPs: [{ networkId: 'net', addr: '172.20.0.53/16' }] }
  await swarm.write((tx) => tx.update('services', id, { good: undefined, endpoint }))
  await assert.rejects(add(), /the virtual IP of service dns/)
})

test('an address that a task or a container has is refused, unless that is about to end', async () => {
  const addBeside = async (fields: (webId: string) => Partial<Task>) => {
    const swarm = await createSwarm()
    const web = await swarm.addService(specWith(undefined, { Name: 'web' }))
    const {
      serviceId: _,
      version: _version,
      ...task
    } = aTask({
      id: 'task',
      nodeId: 'node',
      status: { state: TaskState.Running, timestampMs: 0, message: '' },
      networks: [{ networkId: 'net', addresses: ['172.20.0.53/16'], aliases: [] }],
    })
    await swarm.write((tx) => tx.create('tasks', { ...task, ...fields(web.id) }))
    return swarm.addService(specWith(usable))
  }
  await assert.rejects(
    addBeside(() => ({})),
    /a container on node-1 has it/,
  )
  await assert.rejects(
    addBeside((serviceId) => ({ serviceId })),
    /docker service update --force web/,
  )
  await addBeside((serviceId) => ({ serviceId, desiredState: TaskState.Shutdown }))
  await addBeside(() => ({ serviceId: 'removed' }))
})

test('a renamed service takes the address of the one that its deployment removes', async () => {
  const swarm = await createSwarm()
  const deploy = (Name: string) => {
    const services = [specWith(usable, { Name, Labels: { [stackLabel]: 'shop' } })]
    return swarm.deployStack(
      { services, networks: [], configs: [], secrets: [], dependencies: [] },
      { prune: true },
    )
  }
  await deploy('shop_old')
  const { changes } = await deploy('shop_new')
  assert.equal(
    changes.find(({ action }) => action === 'remove')?.note,
    'removed first, because shop_new needs its address 172.20.0.53 in net',
  )
})
