import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Allocation } from '../../../../src/manager/allocator/allocation.js'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import { silentLog } from '../../../../src/env/log.js'
import { vxlanIdsOption, type Service, type Task } from '../../../../src/model/objects.js'
import { proxyNetwork } from '../../../../src/model/services/sites.js'
import type { NetworkSpec, ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import { emptyTables } from '../../../../src/store/schema.js'
import type { Store, Tx } from '../../../../src/store/store.js'
import { aNetwork, aNode, aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { written } from '../../../lib/fakes/log-fields.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { manualLoop } from '../../../lib/fakes/manual-loop.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const created = { state: TaskState.New, timestampMs: 0, message: 'created' } as const

function cluster() {
  const warnings: object[] = []
  const logger = {
    ...silentLog,
    warn: (fields: object, text: string) => void warnings.push({ ...written(fields), text }),
  }
  const env = new SimulatedEnv(1, { log: logger })
  const { store, log } = memoryStore(env)
  let runner = new LoopRunner(env, store, [createAllocatorLoop])
  /** Runs the allocator until it is idle. */
  const run = async () => {
    for (let turn = 0; turn < 20; turn++) {
      await env.advanceAsync(0)
      await settle()
    }
  }
  /** @param meanwhile writes that happen before the new leader has read the store. */
  const restart = async (meanwhile: (tx: Tx) => void = () => undefined) => {
    await runner.stop()
    runner = new LoopRunner(env, store, [createAllocatorLoop])
    runner.start()
    await store.update(meanwhile)
    await run()
  }
  runner.start()
  const write = async (fn: (tx: Tx) => unknown) => {
    await store.update((tx) => void fn(tx))
    await run()
  }
  return { env, store, log, warnings, run, restart, write }
}

function createNetwork(tx: Tx, id: string, spec: NetworkSpec = {}): void {
  tx.create('networks', newObject(aNetwork({ id, spec: { Name: id, Driver: 'overlay', ...spec } })))
}

function createService(tx: Tx, id: string, spec: ServiceSpec): void {
  tx.create('services', newObject(aService({ id, spec: { Name: id, TaskTemplate: {}, ...spec } })))
}

function createTask(tx: Tx, id: string, serviceId: string, fields: Partial<Task> = {}): void {
  const spec = tx.services.get(serviceId)?.spec.TaskTemplate ?? {}
  tx.create('tasks', newObject(aTask({ spec, serviceId, status: created, ...fields, id })))
}

const joining = (...targets: string[]) => ({
  TaskTemplate: { Networks: targets.map((Target) => ({ Target })) },
})
const publishing = (PublishedPort = 0) => ({
  EndpointSpec: {
    Mode: 'vip',
    Ports: [{ TargetPort: 80, PublishedPort, Protocol: 'tcp', PublishMode: 'ingress' }],
  },
})
const vips = (service: Service | undefined) =>
  service?.endpoint?.virtualIPs.map(({ networkId, addr }) => `${networkId} ${addr}`)
const addresses = (store: Store, id: string) =>
  store.view.tasks.get(id)?.networks.map((network) => `${network.networkId} ${network.addresses.join()}`)

test('in a new cluster, ingress gets the first subnet and predefined networks get none', async () => {
  const { store, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'a-earlier-id')
    createNetwork(tx, 'ingress', { Ingress: true })
    createNetwork(tx, 'host', { Driver: 'host', Labels: { 'com.docker.swarm.predefined': 'true' } })
  })
  const networks = store.view.networks
  assert.deepEqual(networks.get('ingress')?.ipam?.configs, [{ subnet: '10.0.0.0/24', gateway: '10.0.0.1' }])
  assert.equal(networks.get('ingress')?.driverState?.options[vxlanIdsOption], '8388608')
  assert.deepEqual(networks.get('a-earlier-id')?.ipam?.configs, [
    { subnet: '10.0.1.0/24', gateway: '10.0.1.1' },
  ])
  assert.deepEqual(networks.get('host')?.driverState, { name: 'host', options: {} })
})

test('a service gets VIPs and a port, and its tasks get addresses and aliases and become PENDING', async () => {
  const { env, store, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'ingress', { Ingress: true })
    createNetwork(tx, 'web')
    const Networks = [{ Target: 'web', Aliases: ['www'] }, { Target: 'unknown' }]
    createService(tx, 's', { ...publishing(), TaskTemplate: { Networks } })
    createTask(tx, 't', 's')
  })
  const service = store.view.services.get('s')
  assert.deepEqual(vips(service), ['ingress 10.0.0.2/24', 'web 10.0.1.2/24'])
  assert.equal(service?.endpoint?.ports[0]?.PublishedPort, 30000)
  assert.equal(service.endpoint.spec.Ports?.[0]?.PublishedPort, 0)
  const task = store.view.tasks.get('t')
  assert.deepEqual(task?.status, {
    state: TaskState.Pending,
    timestampMs: env.nowMs(),
    message: 'pending task scheduling',
  })
  assert.deepEqual(task.networks, [
    { networkId: 'ingress', addresses: ['10.0.0.3/24'], aliases: [] },
    { networkId: 'web', addresses: ['10.0.1.3/24'], aliases: ['www'] },
  ])
  assert.deepEqual(task.endpoint, service.endpoint)
})

test('many tasks with many ports do not make a write too large for the log', async () => {
  const { store, write } = cluster()
  const Ports = Array.from({ length: 500 }, (_, n) => ({
    Protocol: 'udp',
    TargetPort: 20_000 + n,
    PublishedPort: 20_000 + n,
    PublishMode: 'host',
  }))
  await write((tx) => {
    createService(tx, 's', { EndpointSpec: { Mode: 'vip', Ports } })
    for (let n = 0; n < 50; n++) createTask(tx, `t${n}`, 's')
  })
  assert.ok(store.view.tasks.list().every(({ status }) => status.state === TaskState.Pending))
})

test('on a network with IPv6, services and tasks have an address of each family, and keep them', async () => {
  const { store, write, restart } = cluster()
  const IPAM = { Config: [{ Subnet: '2001:db8::/64' }] }
  await write((tx) => {
    createNetwork(tx, 'web', { EnableIPv6: true, IPAM })
    createService(tx, 's', joining('web'))
    createTask(tx, 't1', 's')
  })
  await restart()
  await write((tx) => {
    tx.update('services', 's', { spec: { Name: 's', ...joining('web'), ...publishing() } })
    createTask(tx, 't2', 's')
  })
  assert.deepEqual(vips(store.view.services.get('s')), ['web 10.0.0.2/24', 'web 2001:db8::2/64'])
  assert.deepEqual(addresses(store, 't1'), ['web 10.0.0.3/24,2001:db8::3/64'])
  assert.deepEqual(addresses(store, 't2'), ['web 10.0.0.4/24,2001:db8::4/64'])
})

test('services with ports leave an ingress network that is removed, and join the next one', async () => {
  const { store, write } = cluster()
  const host = { TargetPort: 81, PublishedPort: 81, PublishMode: 'host' }
  const mixed = { EndpointSpec: { Ports: [host, ...publishing().EndpointSpec.Ports] } }
  await write((tx) => {
    createNetwork(tx, 'old', { Ingress: true })
    createService(tx, 'mixed', mixed)
    createService(tx, 'host', { EndpointSpec: { Ports: [host] } })
  })
  const all = () => ['mixed', 'host'].map((id) => vips(store.view.services.get(id)))
  assert.deepEqual(all(), [['old 10.0.0.2/24'], []])
  await write((tx) => tx.remove('networks', 'old'))
  assert.deepEqual(all(), [[], []])
  await write((tx) => {
    createTask(tx, 't0', 'mixed')
    createNetwork(tx, 'new', { Ingress: true })
  })
  assert.deepEqual(all(), [['new 10.0.0.2/24'], []])
  await write((tx) => {
    createTask(tx, 't1', 'mixed')
    createTask(tx, 't2', 'host')
  })
  const tasks = ['t0', 't1', 't2'].map((id) => addresses(store, id))
  assert.deepEqual(tasks, [[], ['new 10.0.0.3/24'], []])
})

test('networks get their subnets in the order of their creation', async () => {
  const env = new SimulatedEnv()
  const { store } = memoryStore(env)
  for (const id of ['c', 'a', 'b']) {
    await store.update((tx) => createNetwork(tx, id, { Ingress: id === 'b' }))
    await env.advanceAsync(1)
  }
  const loop = manualLoop(createAllocatorLoop, env, store)
  await loop.tick()
  const subnets = store.view.networks.list().map(({ id, ipam }) => `${id} ${ipam?.configs[0]?.subnet}`)
  assert.deepEqual(subnets, ['a 10.0.2.0/24', 'b 10.0.0.0/24', 'c 10.0.1.0/24'])
})

test('an attached standalone container gets its requested address, and its task is RUNNING immediately', async () => {
  const { store, restart, write } = cluster()
  const attach = (tx: Tx, id: string, desired: readonly string[]) => {
    const spec = { NetworkAttachmentSpec: { ContainerID: '' }, Networks: [{ Target: 'b' }, { Target: 'a' }] }
    const networks = [
      { networkId: 'a', addresses: desired, aliases: [] },
      { networkId: 'unknown', addresses: ['10.0.0.77'], aliases: [] },
    ]
    tx.create('tasks', newObject(aTask({ id, spec, networks, status: created })))
  }
  await write((tx) => {
    createNetwork(tx, 'a')
    createNetwork(tx, 'b')
  })
  await restart((tx) => attach(tx, 't1', ['10.0.0.9']))
  await write((tx) => attach(tx, 't2', []))
  assert.deepEqual(addresses(store, 't1'), ['b 10.0.1.2/24', 'a 10.0.0.9/24'])
  assert.deepEqual(addresses(store, 't2'), ['b 10.0.1.3/24', 'a 10.0.0.2/24'])
  const { state, message } = store.view.tasks.get('t1')?.status ?? {}
  assert.deepEqual([state, message], [TaskState.Running, 'started'])
})

test('the deprecated Networks field applies if the task template has no networks', async () => {
  const { store, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'a')
    createNetwork(tx, 'b')
    createService(tx, 's1', { TaskTemplate: { Networks: [] }, Networks: [{ Target: 'a' }] })
    createService(tx, 's2', { ...joining('b'), Networks: [{ Target: 'a' }] })
    createTask(tx, 't1', 's1')
    createTask(tx, 't2', 's2')
  })
  const services = ['s1', 's2'].map((id) => vips(store.view.services.get(id)))
  assert.deepEqual(services, [['a 10.0.0.2/24'], ['b 10.0.1.2/24']])
  const tasks = ['t1', 't2'].map((id) => addresses(store, id))
  assert.deepEqual(tasks, [['a 10.0.0.3/24'], ['b 10.0.1.3/24']])
})

test('objects that are removed before the allocator sees them get nothing', async () => {
  const env = new SimulatedEnv()
  const { store, log } = memoryStore(env)
  await store.update((tx) => {
    createNetwork(tx, 'net')
    createService(tx, 's', joining('net'))
    tx.create('nodes', newObject(aNode({ id: 'n' })))
    createTask(tx, 't', 's')
  })
  const loop = manualLoop(createAllocatorLoop, env, store)
  log.held = true
  const removed = store.update((tx) => {
    tx.remove('tasks', 't')
    tx.remove('services', 's')
    tx.remove('networks', 'net')
    tx.remove('nodes', 'n')
  })
  const ticked = loop.tick()
  await settle()
  log.held = false
  log.commit()
  await Promise.all([removed, ticked])
  assert.equal(log.entries.length, 2)
})

test('a task gets nothing until the allocator has processed a change of its service', async () => {
  const { store, run, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'a')
    createService(tx, 's', joining('a'))
  })
  await store.update((tx) =>
    tx.update('services', 's', { spec: { Name: 's', ...joining('a'), ...publishing(80) } }),
  )
  await store.update((tx) => createTask(tx, 't', 's'))
  assert.equal(store.view.tasks.get('t')?.status.state, TaskState.New)
  await run()
  assert.equal(store.view.tasks.get('t')?.endpoint?.ports[0]?.PublishedPort, 80)
})

test('a plain service gets an empty endpoint, its tasks no networks', async () => {
  const { store, write } = cluster()
  await write((tx) => {
    createService(tx, 's', {})
    createTask(tx, 't', 's')
  })
  assert.deepEqual(store.view.services.get('s')?.endpoint, { spec: {}, ports: [], virtualIPs: [] })
  assert.equal(store.view.tasks.get('t')?.status.state, TaskState.Pending)
})

test('a service on the host network gets neither an address nor a VIP', async () => {
  const { store, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'host', { Driver: 'host', Labels: { 'com.docker.swarm.predefined': 'true' } })
    createService(tx, 's', joining('host'))
    createTask(tx, 't', 's')
  })
  assert.deepEqual(vips(store.view.services.get('s')), ['host '])
  assert.deepEqual(store.view.tasks.get('t')?.networks, [{ networkId: 'host', addresses: [], aliases: [] }])
})

test('an update keeps VIPs of networks that stay and frees the others; dnsrr has none', async () => {
  const { store, write } = cluster()
  const update = (spec: ServiceSpec) =>
    write((tx) => tx.update('services', 's', { spec: { Name: 's', TaskTemplate: {}, ...spec } }))
  await write((tx) => {
    for (const id of ['a', 'b', 'c']) createNetwork(tx, id)
    createService(tx, 's', joining('a', 'b'))
  })
  assert.deepEqual(vips(store.view.services.get('s')), ['a 10.0.0.2/24', 'b 10.0.1.2/24'])
  await update(joining('c', 'b'))
  assert.deepEqual(vips(store.view.services.get('s')), ['c 10.0.2.2/24', 'b 10.0.1.2/24'])
  await update({ ...joining('a', 'b'), EndpointSpec: { Mode: 'dnsrr' } })
  assert.deepEqual(vips(store.view.services.get('s')), [])
  await update(joining('b'))
  assert.deepEqual(vips(store.view.services.get('s')), ['b 10.0.1.3/24'])
})

test('a change that does not affect the endpoint writes nothing', async () => {
  const { log, write } = cluster()
  await write((tx) => createService(tx, 's', publishing(8080)))
  const entries = log.entries.length
  await write((tx) =>
    tx.update('services', 's', {
      spec: { Name: 's', TaskTemplate: { ForceUpdate: 1 }, ...publishing(8080) },
    }),
  )
  assert.equal(log.entries.length, entries + 1)
})

test('tasks in a full network report an error, and continue when addresses are freed', async () => {
  const { store, warnings, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'tiny', { IPAM: { Config: [{ Subnet: '10.5.0.0/29' }] } })
    createService(tx, 's', joining('tiny'))
    for (const id of ['t1', 't2', 't3', 't4', 't5', 't6']) createTask(tx, id, 's')
  })
  const states = () => store.view.tasks.list().map(({ status }) => status.state)
  assert.deepEqual(states(), [64, 64, 64, 64, 0, 0])
  assert.equal(
    store.view.tasks.get('t6')?.status.err,
    "no available IPv4 addresses on this network's address pools: tiny (tiny)",
  )
  assert.equal(store.view.tasks.get('t6')?.status.message, 'created')
  assert.deepEqual(warnings, [
    {
      kind: 'tasks',
      id: 't5',
      reason: store.view.tasks.get('t5')?.status.err,
      text: 'cannot allocate; retrying when something is freed',
    },
  ])
  await write((tx) => {
    tx.remove('tasks', 't1')
    tx.update('tasks', 't2', { status: { ...created, state: TaskState.Complete } })
  })
  assert.deepEqual(states(), [TaskState.Complete, 64, 64, 64, 64])
  assert.equal(store.view.tasks.get('t6')?.status.err, undefined)
  assert.deepEqual([addresses(store, 't5'), addresses(store, 't6')].flat(), [
    'tiny 10.5.0.3/29',
    'tiny 10.5.0.4/29',
  ])
})

test('a service that is created again gets its former VIP, unless that is taken or the leader is new', async () => {
  const { store, restart, write } = cluster()
  const create = async (id: string, Name = 'app') => {
    await write((tx) => createService(tx, id, { ...joining('net'), Name }))
    return vips(store.view.services.get(id))?.join()
  }
  const remove = (id: string) => write((tx) => tx.remove('services', id))
  await write((tx) => createNetwork(tx, 'net', { IPAM: { Config: [{ Subnet: '10.5.0.0/29' }] } }))
  assert.equal(await create('first'), 'net 10.5.0.2/29')
  await remove('first')
  assert.equal(await create('a', 'a'), 'net 10.5.0.3/29')
  assert.equal(await create('second'), 'net 10.5.0.2/29')

  await remove('second')
  for (const name of ['b', 'c', 'd', 'e']) await create(name, name)
  await remove('a')
  assert.equal(await create('third'), 'net 10.5.0.3/29')

  for (const id of ['third', 'd']) await remove(id)
  await restart()
  assert.equal(await create('fourth'), 'net 10.5.0.6/29')
})

test('a waiting task gets the address of a removed service, and other waiting tasks are not rewritten', async () => {
  const { env, store, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'tiny', { IPAM: { Config: [{ Subnet: '10.5.0.0/29' }] } })
    for (const id of ['s', 'other']) createService(tx, id, joining('tiny'))
    for (const id of ['t1', 't2', 't3', 't4', 't5']) createTask(tx, id, 's')
  })
  const before = store.view.tasks.get('t5')
  await env.advanceAsync(1)
  await write((tx) => tx.remove('services', 'other'))
  assert.deepEqual(addresses(store, 't4'), ['tiny 10.5.0.3/29'])
  assert.equal(store.view.tasks.get('t5'), before)
})

test('tasks continue without a network that their service leaves or that is removed', async () => {
  const { store, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'ingress', { Ingress: true, IPAM: { Config: [{ Subnet: '10.5.0.0/29' }] } })
    createNetwork(tx, 'overlapping', { IPAM: { Config: [{ Subnet: '10.5.0.0/24' }] } })
    createService(tx, 's', publishing())
    createService(tx, 'u', joining('overlapping'))
    for (let at = 0; at < 30; at++) createTask(tx, `t${at}`, 's')
    createTask(tx, 'v', 'u')
  })
  const waiting = () => store.view.tasks.list().filter(({ status }) => status.state === TaskState.New).length
  assert.equal(waiting(), 27)
  await write((tx) => tx.update('services', 's', { spec: { Name: 's' } }))
  assert.equal(waiting(), 1)
  await write((tx) => tx.remove('networks', 'overlapping'))
  assert.equal(waiting(), 0)
  assert.deepEqual(addresses(store, 'v'), [])
})

test('tasks of a network that cannot be allocated report why, and run once the conflicting network is gone', async () => {
  const { store, restart, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'a', { IPAM: { Config: [{ Subnet: '10.7.0.0/16' }] } })
    createNetwork(tx, 'b', { IPAM: { Config: [{ Subnet: '10.7.1.0/24' }] } })
    createService(tx, 's', joining('b'))
    createTask(tx, 't', 's')
  })
  assert.equal(
    store.view.tasks.get('t')?.status.err,
    'network b: Pool overlaps with other one on this address space',
  )
  await restart()
  assert.equal(store.view.tasks.get('t')?.status.state, TaskState.New)
  await write((tx) => tx.remove('networks', 'a'))
  assert.deepEqual(addresses(store, 't'), ['b 10.7.1.3/24'])
})

test('tasks whose port is taken by another service report it, and continue when it is free', async () => {
  const { env, store, write } = cluster()
  // Advances the clock before each write, because the allocator's ticks are rate-limited.
  const writeLater = async (fn: (tx: Tx) => unknown) => {
    await env.advanceAsync(1000)
    await write(fn)
  }
  await write((tx) => createService(tx, 's1', publishing()))
  await write((tx) => {
    createService(tx, 's2', publishing(30000))
    createTask(tx, 't', 's2')
  })
  assert.equal(
    store.view.tasks.get('t')?.status.err,
    "port '30000' is already in use by service 's1' (s1) as an ingress port",
  )
  await writeLater((tx) => createService(tx, 's3', publishing(30000)))
  await writeLater((tx) => createTask(tx, 't3', 's3'))
  assert.equal(store.view.tasks.get('t3')?.status.state, TaskState.New)
  await writeLater((tx) => tx.remove('services', 's1'))
  assert.equal(store.view.tasks.get('t')?.endpoint?.ports[0]?.PublishedPort, 30000)
  assert.equal(
    store.view.tasks.get('t3')?.status.err,
    "port '30000' is already in use by service 's2' (s2) as an ingress port",
  )
  await writeLater((tx) => tx.update('services', 's2', { spec: { Name: 's2', ...publishing(80) } }))
  assert.equal(store.view.services.get('s3')?.endpoint?.ports[0]?.PublishedPort, 30000)
})

test('each node has its own index, and a freed index is reused late', async () => {
  const { store, restart, write } = cluster()
  const indexes = () => store.view.nodes.list().map(({ id, index }) => `${id} ${index}`)
  await write((tx) => {
    for (const id of ['n1', 'n2', 'n3']) tx.create('nodes', newObject(aNode({ id })))
  })
  assert.deepEqual(indexes(), ['n1 1', 'n2 2', 'n3 3'])
  await write((tx) => {
    tx.remove('nodes', 'n2')
    tx.create('nodes', newObject(aNode({ id: 'n4' })))
  })
  await restart()
  await write((tx) => tx.create('nodes', newObject(aNode({ id: 'n5' }))))
  assert.deepEqual(indexes(), ['n1 1', 'n3 3', 'n4 4', 'n5 5'])
})

test('a service whose port is in use reserves no addresses', () => {
  const tables = emptyTables()
  const IPAM = { Config: [{ Subnet: '10.5.0.0/29' }, { Subnet: 'fd00::/126' }] }
  const network = aNetwork({ id: 'net', spec: { Name: 'net', EnableIPv6: true, IPAM } })
  tables.networks.set('net', network)
  const allocation = new Allocation()
  allocation.allocateNetwork(network, undefined)
  const service = (id: string, PublishedPort: number) =>
    aService({ id, spec: { Name: id, ...joining('net'), ...publishing(PublishedPort) } })
  const other = aService({ id: 'other', spec: { Name: 'other', ...publishing(80) } })
  allocation.allocateService(tables, other)
  assert.throws(
    () => allocation.allocateService(tables, service('refused', 80)),
    /port '80' is already in use by another service/,
  )
  // The network has only one IPv6 address besides the gateway.
  const { virtualIPs: given } = allocation.allocateService(tables, service('new', 81))
  assert.deepEqual(
    given.map(({ addr }) => addr),
    ['10.5.0.3/29', 'fd00::2/126'],
  )
})

test('a service or task that cannot join one network reserves no addresses in the others', () => {
  const tables = emptyTables()
  const allocation = new Allocation()
  for (const [id, Subnet] of Object.entries({ one: '10.5.0.0/30', full: '10.6.0.0/32' })) {
    const network = aNetwork({ id, spec: { Name: id, IPAM: { Config: [{ Subnet }] } } })
    tables.networks.set(id, network)
    allocation.allocateNetwork(network, undefined)
  }
  const spec = joining('one', 'full').TaskTemplate
  const service = aService({ id: 's', spec: { Name: 's', TaskTemplate: spec } })
  assert.throws(() => allocation.allocateService(tables, service), /no available IPv4 addresses/)
  assert.throws(() => allocation.allocateTask(tables, aTask({ id: 't', spec }), undefined), /: full/)
  assert.deepEqual(allocation.takeFreed(), [], 'nobody can have waited for them')
  const one = aTask({ id: 't', spec: joining('one', 'one').TaskTemplate })
  const networks = [{ networkId: 'one', addresses: ['10.5.0.2/30'], aliases: [] }]
  assert.deepEqual(allocation.allocateTask(tables, one, undefined), networks)
  allocation.freeTask('t')
  assert.deepEqual([allocation.takeFreed(), allocation.takeFreed()], [['one'], []])
})

test('after a restart, tasks that are NEW or have ended hold no addresses', () => {
  const tables = emptyTables()
  const allocation = new Allocation()
  const network = aNetwork({ id: 'net', spec: { IPAM: { Config: [{ Subnet: '10.5.0.0/29' }] } } })
  tables.networks.set('net', network)
  allocation.allocateNetwork(network, undefined)
  const states = [TaskState.New, TaskState.Pending, TaskState.Running, TaskState.Complete]
  for (const [at, state] of states.entries()) {
    const networks = [{ networkId: 'net', addresses: [`10.5.0.${at + 2}/29`], aliases: [] }]
    const status = { state, timestampMs: 0, message: '' }
    allocation.restoreTask(aTask({ id: `t${at}`, networks, status }))
  }
  const next = () => {
    const task = aTask({ id: 'new', spec: joining('net').TaskTemplate })
    return allocation.allocateTask(tables, task, undefined)[0]?.addresses[0]
  }
  assert.deepEqual([next(), next(), next()], ['10.5.0.5/29', '10.5.0.6/29', '10.5.0.2/29'])
  assert.throws(next, /no available IPv4 addresses/)
  for (const at of states.keys()) allocation.freeTask(`t${at}`)
  assert.deepEqual(allocation.takeFreed(), ['net', 'net'])
})

test('a service that requests a dynamic port gets an error if none is free', () => {
  const allocation = new Allocation()
  const ports = Array.from({ length: 2768 }, (_, at) => ({ TargetPort: 80, PublishedPort: 30000 + at }))
  allocation.restoreService(aService({ id: 'all', endpoint: { spec: {}, ports, virtualIPs: [] } }))
  const late = aService({ id: 'late', spec: { Name: 'late', ...publishing() } })
  assert.throws(() => allocation.allocateService(emptyTables(), late), {
    message: 'all ports that the swarm can choose from are in use: name a published port, or remove one',
  })
  allocation.removeService('all')
  assert.equal(allocation.allocateService(emptyTables(), late).ports.length, 1)
})

test('an endpoint follows its spec, even if it keeps the same ports and addresses', () => {
  const tables = emptyTables()
  const allocation = new Allocation()
  const service = aService({ id: 's', spec: { Name: 's', EndpointSpec: {} } })
  const endpoint = allocation.allocateService(tables, service)
  const same = { ...service, endpoint, spec: { Name: 's', EndpointSpec: {} } }
  assert.equal(allocation.allocateService(tables, same), endpoint, 'nothing to write')
  const EndpointSpec = { Mode: 'vip' }
  const changed = { ...service, endpoint, spec: { Name: 's', EndpointSpec } }
  assert.deepEqual(allocation.allocateService(tables, changed), { ...endpoint, spec: EndpointSpec })
})

test('a new leader writes 200 objects per transaction, and a service with very many ports in its own', async () => {
  const { store, log, restart, write } = cluster()
  const ports = (length: number) =>
    Array.from({ length }, (_, at) => ({ TargetPort: 80, PublishedPort: 10_000 + at, PublishMode: 'host' }))
  await write((tx) => createService(tx, 's', {}))
  // The objects are created during the leader change, when no allocator runs.
  const entries = { before: 0 }
  await restart((tx) => {
    for (let at = 0; at < 401; at++) createTask(tx, `t${at}`, 's')
    // Together, `a` and `b` have exactly as many ports as one transaction may write.
    createService(tx, 'a', { EndpointSpec: { Ports: ports(3999) } })
    createService(tx, 'b', { EndpointSpec: { Ports: ports(1) } })
    createService(tx, 'large', { EndpointSpec: { Ports: ports(4001) } })
    entries.before = log.entries.length + 1
  })
  assert.equal(log.entries.length - entries.before, 5)
  assert.ok(store.view.tasks.list().every(({ status }) => status.state === TaskState.Pending))
  assert.equal(store.view.services.get('large')?.endpoint?.ports.length, 4001)
})

test('if the store records one port for two services, the second gets another port', () => {
  const tables = emptyTables()
  const allocation = new Allocation()
  const ports = [{ TargetPort: 80, PublishedPort: 30000, Protocol: 'tcp', PublishMode: 'ingress' }]
  const spec = { Name: 's', ...publishing() }
  const [first, second] = ['a', 'b'].map((id) =>
    aService({ id, spec, endpoint: { spec: spec.EndpointSpec, ports, virtualIPs: [] } }),
  )
  assert.ok(first !== undefined && second !== undefined)
  for (const service of [first, second]) allocation.restoreService(service)
  assert.equal(allocation.allocateService(tables, first), first.endpoint, 'nothing to write')
  assert.equal(allocation.allocateService(tables, second).ports[0]?.PublishedPort, 30001)
})

test('an object that was allocated at creation leaves no work for the loop', async () => {
  const env = new SimulatedEnv()
  const { store } = memoryStore(env)
  const loop = manualLoop(createAllocatorLoop, env, store)
  store.addCompleter(loop.completer)
  await loop.tick(AbortSignal.abort())
  await loop.tick()
  await store.update((tx) => createService(tx, 's', {}))
  assert.notEqual(store.view.services.get('s')?.endpoint, undefined)
  await store.update((tx) => createTask(tx, 't', 's'))
  assert.equal(store.view.tasks.get('t')?.status.state, TaskState.Pending)
  assert.equal(loop.hasWork, false)
  const spec = { Name: 's', ...publishing(80) }
  await store.update((tx) => void tx.update('services', 's', { spec }))
  assert.equal(loop.hasWork, true)
})

test('a node without a free index gets the index of the next removed node', async () => {
  const env = new SimulatedEnv()
  const { store } = memoryStore(env)
  const allocator = manualLoop(createAllocatorLoop, env, store)
  store.addCompleter(allocator.completer)
  const tick = () => allocator.tick()
  const create = (id: string) => store.update((tx) => void tx.create('nodes', newObject(aNode({ id }))))
  const index = (id: string) => store.view.nodes.get(id)?.index
  const node = aNode({ id: 'n' })
  await tick()
  await store.update((tx) => {
    for (let at = 1; at < 65535; at++) allocator.completer.completeNode?.(tx, { ...node, id: `n${at}` })
  })
  const failing = store.update((tx) => {
    tx.create('nodes', newObject(aNode({ id: 'failing' })))
    throw new Error('changed my mind')
  })
  await assert.rejects(failing, /changed my mind/)
  await create('last')
  await create('late')
  await tick()
  assert.deepEqual([index('last'), index('late')], [65535, undefined])
  await store.update((tx) => tx.remove('nodes', 'last'))
  await tick()
  assert.equal(index('late'), 65535)
})

test('a new leader keeps everything that is allocated', async () => {
  const { store, restart, write } = cluster()
  await write((tx) => {
    tx.create('nodes', newObject(aNode({ id: 'n1' })))
    createNetwork(tx, 'ingress', { Ingress: true })
    createNetwork(tx, 'web')
    createService(tx, 's', { ...publishing(), ...joining('web') })
    createTask(tx, 't1', 's')
  })
  const { networks, services, tasks, nodes } = store.view
  const all = () => [networks.list(), services.list(), tasks.list(), nodes.list()]
  const before = all()
  await restart()
  assert.deepEqual(all(), before)
  await write((tx) => {
    createNetwork(tx, 'other')
    createService(tx, 'u', { ...publishing(), ...joining('web') })
    createTask(tx, 't2', 's')
  })
  assert.equal(store.view.networks.get('other')?.driverState?.options[vxlanIdsOption], '8388610')
  assert.equal(store.view.services.get('u')?.endpoint?.ports[0]?.PublishedPort, 30001)
  const held = [
    ...store.view.services.list().flatMap((service) => vips(service) ?? []),
    addresses(store, 't1'),
    addresses(store, 't2'),
  ].flat()
  assert.equal(new Set(held).size, held.length, String(held))
})

test('a new service and its tasks get all they need in the entry that creates them', async () => {
  const { store, log, write } = cluster()
  await write((tx) => createNetwork(tx, 'web'))
  const entries = log.entries.length
  await write((tx) => createService(tx, 's', { ...joining('web'), ...publishing() }))
  await write((tx) => createTask(tx, 't', 's'))
  assert.equal(log.entries.length, entries + 2)
  assert.deepEqual(vips(store.view.services.get('s')), ['web 10.0.0.2/24'])
  assert.equal(store.view.services.get('s')?.endpoint?.ports[0]?.PublishedPort, 30000)
  assert.deepEqual(addresses(store, 't'), ['web 10.0.0.3/24'])
  assert.equal(store.view.tasks.get('t')?.status.message, 'pending task scheduling')
})

test('only a lack of resources makes a new object wait; other errors reach the caller', async () => {
  const env = new SimulatedEnv()
  const { store } = memoryStore(env)
  const allocator = manualLoop(createAllocatorLoop, env, store)
  await allocator.tick()
  const broken = {
    get Ports(): never {
      throw new TypeError('broken')
    },
  }
  const service = aService({ id: 's', spec: { EndpointSpec: broken } })
  await assert.rejects(
    store.update((tx) => void allocator.completer.completeService?.(tx, service)),
    /broken/,
  )
})

test('a failed transaction frees what its new objects got', async () => {
  const { store, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'web')
    createService(tx, 's', joining('web'))
  })
  const failing = store.update((tx) => {
    createService(tx, 's2', { ...joining('web'), ...publishing(80) })
    createTask(tx, 't', 's')
    throw new Error('changed my mind')
  })
  await assert.rejects(failing, /changed my mind/)
  await write((tx) => createService(tx, 's3', publishing(80)))
  assert.equal(store.view.services.get('s3')?.endpoint?.ports[0]?.PublishedPort, 80)
  const held = Array.from({ length: 252 }, (_, at) => `t${at}`)
  await write((tx) => held.forEach((id) => createTask(tx, id, 's')))
  const without = held.filter((id) => store.view.tasks.get(id)?.status.state !== TaskState.Pending)
  assert.deepEqual(without, [], 'a /24 has an address for each, if none is lost')
})

test('a task gets nothing while a change of its service is uncommitted', async () => {
  const { store, log, run, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'a')
    createNetwork(tx, 'b')
    createService(tx, 's', joining('a'))
  })
  log.held = true
  const changed = store.update((tx) => {
    tx.update('services', 's', { spec: { Name: 's', ...joining('b'), ...publishing(80) } })
    createTask(tx, 't', 's')
  })
  log.held = false
  log.commit()
  await changed
  await run()
  assert.deepEqual(addresses(store, 't'), ['b 10.0.1.3/24'])
  assert.equal(store.view.tasks.get('t')?.endpoint?.ports[0]?.PublishedPort, 80)
})

test('a new leader allocates nothing for new objects before it knows what is in use', async () => {
  const { store, restart, write } = cluster()
  await write((tx) => createNetwork(tx, 'ingress', { Ingress: true }))
  await write((tx) => {
    createService(tx, 's', publishing())
    tx.create('nodes', newObject(aNode({ id: 'n1' })))
  })
  await restart((tx) => {
    createService(tx, 's2', publishing())
    createTask(tx, 't', 's')
    tx.create('nodes', newObject(aNode({ id: 'n2' })))
  })
  assert.equal(store.view.services.get('s2')?.endpoint?.ports[0]?.PublishedPort, 30001)
  assert.deepEqual(vips(store.view.services.get('s2')), ['ingress 10.0.0.3/24'])
  assert.deepEqual(addresses(store, 't'), ['ingress 10.0.0.4/24'])
  assert.equal(store.view.nodes.get('n2')?.index, 2)
})

test('a service that is created right after the ingress network serves its port through it', async () => {
  const { store, run } = cluster()
  await Promise.all([
    store.update((tx) => createNetwork(tx, 'ingress', { Ingress: true })),
    store.update((tx) => tx.create('nodes', newObject(aNode({ id: 'n' })))),
  ])
  for (const step of [(tx: Tx) => createService(tx, 's', publishing()), (tx: Tx) => createTask(tx, 't', 's')])
    await store.update(step)
  await run()
  assert.deepEqual(vips(store.view.services.get('s')), ['ingress 10.0.0.2/24'])
  assert.deepEqual(addresses(store, 't'), ['ingress 10.0.0.3/24'])
})

test('after a refused write, nothing is allocated before everything is read again', async () => {
  const { env, store, log, run, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'web')
    createService(tx, 's', joining('web'))
  })
  await store.update((tx) => tx.update('services', 's', { spec: { Name: 's', TaskTemplate: {} } }))
  log.leads = false
  // The write fails, so the service's address is free in the allocator's memory but not in the store.
  await env.advanceAsync(0)
  log.leads = true
  await store.update((tx) => createService(tx, 's2', joining('web')))
  assert.equal(vips(store.view.services.get('s2')), undefined)
  await env.advanceAsync(1000)
  await run()
  assert.equal(vips(store.view.services.get('s2'))?.length, 1)
})

test('the next leader can use what the last one allocated but did not commit', async () => {
  const { store, log, restart, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'web')
    createService(tx, 's', joining('web'))
  })
  log.held = true
  const lost = store.update((tx) => createTask(tx, 't', 's'))
  log.lose()
  store.leadershipLost()
  await assert.rejects(lost, { code: 'Unknown' })
  log.held = false
  await restart()
  await write((tx) => createTask(tx, 't', 's'))
  assert.deepEqual(addresses(store, 't'), ['web 10.0.0.3/24'])
})

test('allocations of a write that the log refused are free again', async () => {
  const { env, store, log, run, write } = cluster()
  await write((tx) => createNetwork(tx, 'web'))
  await store.update((tx) => {
    createService(tx, 's', joining('web'))
    createTask(tx, 't', 's')
  })
  log.leads = false
  await env.advanceAsync(0)
  log.leads = true
  await env.advanceAsync(1000)
  await run()
  assert.deepEqual(addresses(store, 't'), ['web 10.0.0.3/24'])
})

test('after a refused write, the address of an uncommitted task is not reused', async () => {
  const { env, store, log, run, write } = cluster()
  await write((tx) => {
    createNetwork(tx, 'web')
    createService(tx, 's', joining('web'))
  })
  await store.update((tx) => tx.create('nodes', newObject(aNode({ id: 'n' }))))
  log.held = true
  const created = store.update((tx) => createTask(tx, 't1', 's'))
  log.leads = false
  // Writing the node's index fails, so the allocator reloads the store. It must not miss the uncommitted task.
  await env.advanceAsync(0)
  log.leads = true
  await env.advanceAsync(1000)
  log.held = false
  log.commit()
  await created
  await run()
  await write((tx) => createTask(tx, 't2', 's'))
  assert.deepEqual([addresses(store, 't1'), addresses(store, 't2')].flat(), [
    'web 10.0.0.3/24',
    'web 10.0.0.4/24',
  ])
})

test('tasks that must not run, or whose service is gone, get nothing', async () => {
  const { store, write } = cluster()
  await write((tx) => {
    createService(tx, 's', {})
    createTask(tx, 't1', 's', { desiredState: TaskState.Shutdown })
    createTask(tx, 't2', 'gone')
    createTask(tx, 't3', 's', { desiredState: TaskState.Complete })
  })
  assert.deepEqual(
    store.view.tasks.list().map(({ status }) => status.state),
    [TaskState.New, TaskState.New, TaskState.Pending],
  )
})

test('after an election, a site gets no address that a proxy without skepd may still know', async () => {
  const { store, write, restart } = cluster()
  const start = (name: string, Labels: Record<string, string>, nodeId: string) =>
    write((tx) => {
      createService(tx, name, { Labels })
      createTask(tx, name, name, { nodeId, serviceAnnotations: { name, labels: Labels } })
    })
  await write((tx) => createNetwork(tx, proxyNetwork.id))
  await write((tx) => ['a', 'b'].map((id) => tx.create('nodes', newObject(aNode({ id })))))
  await start('proxy', { 'skep.http.proxy': 'true' }, 'a')
  await write((tx) => tx.update('tasks', 'proxy', { status: { ...created, state: TaskState.Running } }))
  await start('shop', { 'skep.http': 'shop.test:80' }, 'b')
  const known = addresses(store, 'shop')
  await write((tx) => tx.update('nodes', 'a', { status: { state: 'down', message: '', addr: '' } }))
  await write((tx) => [tx.remove('tasks', 'shop'), tx.remove('services', 'shop')])
  await restart()
  await start('admin', { 'skep.http': 'admin.test:80', 'skep.http.allow': '192.0.2.7' }, 'b')
  assert.notDeepEqual(addresses(store, 'admin'), known)
})
