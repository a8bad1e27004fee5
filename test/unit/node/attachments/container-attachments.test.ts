import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { PassThrough } from 'node:stream'
import type { EngineRequest } from '../../../../src/client/transport.js'
import { SimulatedEngine } from '../../../../src/worker/engine/sim/engine.js'
import { SimWorld } from '../../../../src/worker/engine/sim/world.js'
import type { EndpointSettings, HostConfig } from '../../../../src/worker/engine/types.js'
import type { AssignedTask, NetworkPlan } from '../../../../src/worker/executor/interface.js'
import { SimExecutor } from '../../../../src/worker/executor/sim/executor.js'
import { SwarmError } from '../../../../src/model/errors.js'
import { attachmentClient, type AttachmentClient } from '../../../../src/node/attachments/calls.js'
import { ContainerAttachments } from '../../../../src/node/attachments/container-attachments.js'
import { EngineApi } from '../../../../src/worker/engine/api.js'
import {
  listAssignedAddresses,
  parseContainerEvent,
  covers,
  listDnsNames,
  isStranded,
  mayBeMember,
  listMemberships,
} from '../../../../src/node/attachments/memberships.js'
import { buildPodmanBody } from '../../../../src/node/attachments/podman.js'
import type { ContainerInspect, NetworkSummary } from '../../../../src/client/responses.js'
import { Reconciler } from '../../../../src/node/attachments/reconciler.js'
import {
  parseContainerRequest,
  engineEndpoint,
  requestLabel,
} from '../../../../src/node/attachments/requests.js'
import { namespacePath } from '../../../../src/worker/dataplane/attach/index.js'
import { taskIdLabel } from '../../../../src/worker/executor/container-config.js'
import { buildNetwork } from '../../../../src/node/attachments/build-network.js'
import { aNetwork, aTask } from '../../../lib/fakes/builders.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeEngine } from '../../routes/fake-backend.js'
import { FakeExecutor } from '../../../lib/fakes/fake-executor.js'
import { logged } from '../logged.js'
import { managersReplying } from '../../../lib/fakes/calls.js'

const attachment = (
  id: string,
  ContainerID: string,
  address: string,
  aliases: readonly string[] = [],
): AssignedTask => ({
  ...aTask({ id, spec: { NetworkAttachmentSpec: { ContainerID } } }),
  networks: [
    {
      network: aNetwork({ id: 'net1', spec: { Name: 'web', Driver: 'overlay' } }),
      addresses: [`${address}/24`],
      aliases,
    },
  ],
})

/** Managers with one network. They assign 10.0.1.2, 10.0.1.3 and so on. */
class FakeManagers implements AttachmentClient {
  readonly tasks = new Map<string, AssignedTask>()
  /** Addresses of containers on other nodes. */
  readonly taken: string[] = []
  isDown = false
  #count = 1

  get addresses(): readonly string[] {
    return [...this.tasks.values()].flatMap(listAssignedAddresses)
  }

  async attach({ containerId, addresses, names }: Parameters<AttachmentClient['attach']>[0]) {
    await this.#reach()
    const id = `a${++this.#count}`
    const [address = `10.0.1.${this.#count}`] = addresses
    if ([...this.taken, ...this.addresses].includes(address))
      throw new SwarmError('FailedPrecondition', 'in use')
    const task = attachment(id, containerId, address, names)
    this.tasks.set(id, task)
    return task
  }

  find() {
    return Promise.resolve({ id: 'net1', name: 'web' })
  }

  rename(id: string, containerId: string, names: readonly string[]) {
    const [address = ''] = listAssignedAddresses(this.tasks.get(id) ?? assert.fail(id))
    return Promise.resolve(this.tasks.set(id, attachment(id, containerId, address, names)))
  }

  async detach(id: string) {
    await this.#reach()
    this.tasks.delete(id)
  }

  async list(containerId?: string) {
    await this.#reach()
    return [...this.tasks.values()].filter(({ spec }) =>
      [undefined, spec.NetworkAttachmentSpec?.ContainerID].includes(containerId),
    )
  }

  #reach(): Promise<void> {
    return this.isDown ? Promise.reject(new SwarmError('Unavailable', 'no manager')) : Promise.resolve()
  }
}

/** A node with a simulated engine, and the created container `box` in the network `web`. */
async function aNode(t: TestContext, settings: EndpointSettings = {}, host: HostConfig = {}) {
  const env = new SimulatedEnv()
  const world = new SimWorld(env, { hostname: 'node', cpus: 1, memoryBytes: 1e9 })
  const engine = new SimulatedEngine(env, world)
  const managers = new FakeManagers()
  const attachments = new ContainerAttachments(env, { engine, managers, executor: new SimExecutor(world) })
  t.after(() => attachments.stop())
  /** Advances simulated time by `ms` while `work` runs. */
  const run = async (work?: Promise<unknown>, ms = 500) => {
    const outcome = Promise.allSettled([work])
    for (let step = 0; step < 20; step++) {
      await settle()
      await env.advanceAsync(ms / 20)
    }
    await outcome
    return work
  }
  await run(engine.call({ method: 'POST', path: '/images/create?fromImage=busybox&tag=latest' }))
  const box = world.create('box', () => ({
    Image: 'busybox',
    HostConfig: host,
    NetworkingConfig: { EndpointsConfig: { web: settings } },
  }))
  const act = (action: string) => engine.call({ method: 'POST', path: `/containers/box/${action}` })
  const start = (action = 'start') => run(attachments.start('box', () => act(action)))
  const address = () => box.spec.body().NetworkingConfig?.EndpointsConfig?.['web']?.IPAMConfig?.IPv4Address
  return { world, managers, attachments, box, run, act, start, address }
}

test('a container that exits frees its address at once, and its network soon after', async (t) => {
  const { world, managers, run, act, start, address } = await aNode(t)
  await start()
  assert.deepEqual([address(), managers.addresses], ['10.0.1.2', ['10.0.1.2']])
  await run(act('kill'))
  assert.deepEqual(managers.addresses, [])
  assert.notEqual(world.networks.find('web'), undefined)
  await run(undefined, 10_000)
  assert.equal(world.networks.find('web'), undefined)
  await start()
  assert.deepEqual([address(), managers.addresses], ['10.0.1.3', ['10.0.1.3']])
})

test('two simultaneous starts reserve only one address', async (t) => {
  const { managers, start } = await aNode(t)
  await Promise.all([start(), start()])
  assert.deepEqual(managers.addresses, ['10.0.1.2'])
})

test('without managers, a container restarts and stops, and its address is freed later', async (t) => {
  const { managers, attachments, box, run, act, start } = await aNode(t)
  await start()
  managers.isDown = true
  await start('restart')
  assert.deepEqual([box.state, box.runs.length], ['running', 2])
  await run(attachments.update('box', () => act('stop')))
  await assert.rejects(start(), /no manager/)
  managers.isDown = false
  await run(undefined, 5000)
  assert.deepEqual([box.state, managers.addresses], ['exited', []])
})

test('a container that the engine starts gets its address back, or a new one if it is taken', async (t) => {
  const { managers, box, run, act, start, address } = await aNode(t)
  await start()
  await run(act('stop'))
  await run(act('start'))
  assert.deepEqual([managers.addresses, box.runs.length], [['10.0.1.2'], 2])
  await run(act('stop'))
  managers.taken.push('10.0.1.2')
  await run(act('start'))
  assert.notEqual(address(), '10.0.1.2')
  assert.deepEqual([box.state, managers.addresses], ['running', [address()]])
})

test('a refused start removes a container with --rm', async (t) => {
  const { managers, box, start } = await aNode(
    t,
    { IPAMConfig: { IPv4Address: '10.0.1.9' } },
    { AutoRemove: true },
  )
  managers.taken.push('10.0.1.9')
  await assert.rejects(start(), /Could not attach to network web: in use/)
  assert.equal(box.state, 'removed')
})

test('sweeps free the addresses of removed containers, and restore those that managers deleted', async (t) => {
  const { managers, run, start } = await aNode(t)
  await start()
  managers.tasks.clear()
  managers.tasks.set('old', attachment('old', 'gone', '10.0.1.77'))
  await run(undefined, 90_000)
  assert.deepEqual(managers.addresses, ['10.0.1.2'])
})

test('on Podman, a container in a prepared namespace cannot publish a port on one address', () => {
  const prepared = [{ attachment: attachment('a1', '', '10.0.1.2'), plan: { NetworkMode: 'ns:/a1' } }]
  const body = (HostIp: string) =>
    buildPodmanBody(
      { HostConfig: { NetworkMode: 'web', PortBindings: { '80/tcp': [{ HostIp, HostPort: '8088' }] } } },
      { requests: [{ network: 'web', networkId: 'net1', settings: {}, mode: 'web' }], others: {} },
      prepared,
    )
  assert.deepEqual(body('').HostConfig, { NetworkMode: 'ns:/a1', PortBindings: {}, Dns: [] })
  assert.throws(() => body('127.0.0.1'), /can only publish single ports on all addresses/)
})

test('containers without swarm networks are left to the engine', async (t) => {
  const { attachments, managers, run } = await aNode(t)
  const never = () => assert.fail('the caller must do this')
  assert.equal(await run(attachments.create({ HostConfig: { NetworkMode: 'host' } }, never)), undefined)
  assert.equal(await run(attachments.start('missing', never)), undefined)
  assert.equal(await run(attachments.update('box', never)), undefined)
  assert.equal(await run(attachments.connect('missing', 'web', {})), false)
  assert.equal(await run(attachments.connect('box', 'bridge', {})), false)
  assert.equal(await run(attachments.build('host', never)), false)
  t.mock.method(managers, 'find', () => Promise.reject(new SwarmError('NotFound', 'no such network')))
  assert.equal(await run(attachments.create({ HostConfig: { NetworkMode: 'typo' } }, never)), undefined)
})

test('a container gets its address and DNS names when it starts, and joins a network only once', async (t) => {
  const { attachments, managers, box, run, start } = await aNode(t, { Aliases: ['api', 'box'] })
  const mode = attachments.create({ HostConfig: { NetworkMode: 'net1' } }, ({ HostConfig }) =>
    Promise.resolve(HostConfig?.NetworkMode),
  )
  assert.deepEqual([await run(mode), managers.addresses, attachments.getNetworks(box.id)], ['web', [], []])
  await start()
  assert.deepEqual(attachments.getNetworks(box.id)[0]?.aliases, ['box', 'api', box.id.slice(0, 12)])
  await assert.rejects(
    run(attachments.connect('box', 'net1', {})),
    /: box is already attached to network web/,
  )
})

test('a stopped container releases its network on request, and a running one keeps it', async (t) => {
  const { world, attachments, box, run, act, start } = await aNode(t)
  await start()
  assert.equal(await run(attachments.releaseStopped()), 0)
  await run(act('kill'))
  assert.equal(await run(attachments.releaseStopped(box.id)), 0)
  assert.equal(await run(attachments.releaseStopped()), 1)
  assert.equal(world.networks.find('web'), undefined)
  await start()
  await run(attachments.update('box', () => act('kill')))
  assert.equal(world.networks.find('web'), undefined)
})

test('a build has an address until it ends, and a node that leaves frees all addresses', async (t) => {
  const { attachments, managers, run, start } = await aNode(t)
  // The simulated engine has no network plugins.
  const created = t.mock.method(EngineApi.prototype, 'createNetwork', () => Promise.resolve())
  const during: unknown[] = []
  const build = async (network: string) => {
    await attachments.sweep()
    during.push(managers.addresses, network)
  }
  assert.equal(await run(attachments.build('web', build)), true)
  const own = created.mock.calls[0]?.arguments[0]
  assert.deepEqual([during, managers.addresses], [[['10.0.1.2'], own?.Name], []])
  assert.match(JSON.stringify(own?.Options), /10\.0\.1\.2/)
  assert.deepEqual([own?.IPAM, own?.Labels], [{ Driver: 'null', Config: [] }, { 'skep.build': own?.Name }])
  await start()
  await run(attachments.leave())
  assert.deepEqual(managers.addresses, [])
})

test('an empty container name is not sent to the engine', async (t) => {
  const { attachments, run } = await aNode(t)
  const call = t.mock.method(SimulatedEngine.prototype, 'call')
  assert.deepEqual([await run(attachments.connect('', 'web', {})), call.mock.callCount()], [false, 0])
})

const inWeb = (web: NonNullable<ContainerInspect['NetworkSettings']['Networks']>[string]) => ({
  NetworkSettings: { Networks: { web } },
})
const withAddress = inWeb({ IPAMConfig: { IPv4Address: '10.0.1.9' } })
const request = { network: 'web', networkId: 'net1', settings: {} }
const Config = { Image: 'busybox', Tty: false }
const stateOf = (Status: string, Error = '') => ({
  State: { Status, Running: Status === 'running', Pid: 0, ExitCode: 0, Error, StartedAt: '' },
})
const running = stateOf('running')
const aBox = (fields: Partial<ContainerInspect> = {}): ContainerInspect => ({
  Id: 'box',
  Name: '/name',
  Config,
  ...stateOf('created'),
  ...inWeb({}),
  ...fields,
})
const hostRequest = { NetworkMode: 'web', Dns: ['10.0.0.53'], PortBindings: {} }
/** The fields of a Podman container that starts in the prepared namespace `a9`. */
const inNamespace = {
  Config: {
    ...Config,
    Labels: {
      [requestLabel]: JSON.stringify({ endpoints: { web: {} }, namespaceId: 'a9', host: hostRequest }),
    },
  },
  HostConfig: { NetworkMode: `ns:${namespacePath('a9')}` },
  NetworkSettings: {},
}
const stranded = {
  ...stateOf('exited', 'network web not found'),
  HostConfig: { RestartPolicy: { Name: 'always' } },
}

/** A node whose engine records each change instead of making it. It has states that the simulated engine lacks. */
function aRecordingNode(t: TestContext, fields: Partial<ContainerInspect> = {}, kind = 'docker') {
  const env = new SimulatedEnv()
  const plan: NetworkPlan = { NetworkMode: 'local', NetworkingConfig: { EndpointsConfig: { local: {} } } }
  const node = {
    box: aBox(fields),
    networks: [] as NetworkSummary[],
    plan,
    /** The engine fails the requests with this path. */
    failing: '',
    changes: [] as string[],
    bodies: [] as unknown[],
    /** The tasks whose networks exist on this node. */
    planned: [] as AssignedTask[],
    eventStreams: [] as PassThrough[],
  }
  const respond = (status: number, body: unknown) =>
    Promise.resolve({ status, headers: {}, body: Buffer.from(JSON.stringify(body)) })
  async function* failure() {
    yield Buffer.from('the engine fails')
  }
  const engine = Object.assign(new FakeEngine(), {
    kind,
    call({ method, path, body }: EngineRequest) {
      const { box } = node
      if (method !== 'GET') node.changes.push(`${method} ${path}`)
      if (body !== undefined) node.bodies.push(body)
      if (path === node.failing) return respond(500, { message: 'the engine fails' })
      if (path === '/networks') return respond(200, node.networks)
      if (path === '/containers/json?all=1') return respond(200, [{ ...box, State: box.State.Status }])
      return method !== 'GET' || path === '/containers/box/json' ? respond(200, box) : respond(404, {})
    },
    stream() {
      const body = new PassThrough()
      node.eventStreams.push(body)
      if (node.failing === '/events') return Promise.resolve({ status: 500, headers: {}, body: failure() })
      return Promise.resolve({ status: 200, headers: {}, body })
    },
  })
  const executor = Object.assign(new FakeExecutor(env), {
    planNetworks(task: AssignedTask) {
      node.planned.push(task)
      return Promise.resolve(node.plan)
    },
    releaseNetworks(task: AssignedTask) {
      node.planned = node.planned.filter((other) => other !== task)
      return Promise.resolve()
    },
  })
  const managers = new FakeManagers()
  const attachments = new ContainerAttachments(env, { engine, managers, executor })
  t.after(() => attachments.stop())
  const client = new EngineApi(engine)
  const reconciler = new Reconciler({ env, engine: client, executor, managers, signal: t.signal }, 'box')
  return Object.assign(node, { env, engine, managers, attachments, client, reconciler })
}

const failWith = (code: SwarmError['code']) => () => Promise.reject(new SwarmError(code, 'refused'))
const started = () => Promise.resolve('started')
const reconnected = ['POST /networks/web/disconnect', 'POST /networks/local/connect']

test('only a container that a network error keeps from restarting is stranded', () => {
  const cases: readonly (readonly [Partial<ContainerInspect>, boolean])[] = [
    [{}, true],
    [{ HostConfig: { RestartPolicy: { Name: 'unless-stopped' } } }, true],
    [stateOf('exited', 'Address already in use'), true],
    [stateOf('exited', 'no such file'), false],
    [stateOf('created', 'network web not found'), false],
    [{ HostConfig: { RestartPolicy: { Name: 'on-failure' } } }, false],
    [{ HostConfig: {} }, false],
  ]
  for (const [fields, expected] of cases)
    assert.equal(isStranded(aBox({ ...stranded, ...fields })), expected, JSON.stringify(fields))
  assert.equal(isStranded(aBox(stateOf('exited', 'network web not found'))), false)
})

test('tasks, and containers in local networks, are no members of swarm networks', () => {
  const Labels = { [taskIdLabel]: 't1' }
  const summaries = [
    [{}, false],
    [{ NetworkSettings: { Networks: { bridge: {} } } }, false],
    [{ NetworkSettings: { Networks: { bridge: {}, web: {} } } }, true],
    [{ NetworkSettings: { Networks: { web: {} } }, Labels }, false],
    [{ Labels: inNamespace.Config.Labels }, true],
  ] as const
  for (const [fields, expected] of summaries)
    assert.equal(mayBeMember({ Id: 'box', ...fields }, []), expected, JSON.stringify(fields))
  assert.deepEqual(listMemberships(aBox({ Config: { ...Config, Labels } }), []), [])
  assert.deepEqual(listMemberships(aBox({ NetworkSettings: { Networks: { bridge: {} } } }), []), [])
  assert.deepEqual(listMemberships(aBox(inNamespace), []), [{ network: 'web', settings: {} }])
  assert.deepEqual(listMemberships(aBox({ Config: inNamespace.Config }), []), [
    { network: 'web', settings: {}, endpoint: { name: 'web', addresses: [] } },
  ])
})

test('an attachment covers an endpoint if it has its network and all of its addresses', () => {
  const task = attachment('a1', 'box', '10.0.1.2')
  const isCovered = (network: string, addresses: string[], by = task) =>
    covers(by, { network, settings: {}, endpoint: { name: network, addresses } })
  assert.equal(isCovered('web', ['10.0.1.2']), true)
  assert.equal(isCovered('db', ['10.0.1.2']), false)
  assert.equal(isCovered('web', ['10.0.1.2', 'fd00::2']), false)
  assert.equal(covers(task, { network: 'web', settings: {} }), true)
  // The engine assigns the addresses of a network such as macvlan.
  const networks = task.networks.map((one) => ({ ...one, addresses: [] }))
  assert.equal(isCovered('web', ['192.168.0.7'], { ...task, networks }), true)
})

test('DNS knows a container by its name, short ID and hostname', () => {
  const box = aBox({ Id: '0123456789abcdef', Config: { ...Config, Hostname: 'own' } })
  assert.deepEqual(listDnsNames(box, request), ['name', '0123456789ab', 'own'])
  assert.deepEqual(listDnsNames(aBox({ Name: 'a/b' }), request), ['a/b', 'box'])
})

test("a build's network has the IPv4 address first, and exists only for an overlay network", () => {
  const task = attachment('a1', 'build', '10.0.1.2')
  const networks = task.networks.map((one) => ({ ...one, addresses: ['fd00::2/64', '10.0.1.2/24'] }))
  const body = buildNetwork('build', { ...task, networks })
  assert.ok(JSON.stringify(body?.Options).includes('10.0.1.2/24,fd00::2/64'))
  assert.deepEqual([body?.CheckDuplicate, body?.Internal, body?.EnableIPv6], [true, false, false])
  assert.equal(buildNetwork('build', { ...task, networks: [] }), undefined)
})

test('events name the changed container, and mark the start of a standalone one', async (t) => {
  const node = aRecordingNode(t)
  const events = [
    { Action: 'start', Actor: { ID: 'a' } },
    { Action: 'start', Actor: { ID: 'b', Attributes: { [taskIdLabel]: 't1' } } },
    { Action: 'die', Actor: { ID: 'c' } },
    { Action: 'disconnect', Actor: { ID: 'net1', Attributes: { container: 'd' } } },
    { Action: 'disconnect', Actor: { ID: 'net1' } },
    { Action: 'disconnect' },
    { Action: 'start' },
  ]
  const send = () => node.eventStreams[0]?.end(events.map((event) => `${JSON.stringify(event)}\n`).join(''))
  const read = async () => {
    const changes: string[] = []
    const stream = await node.client.events({}, t.signal)
    send()
    for await (const event of stream) {
      const change = parseContainerEvent(event)
      if (change !== undefined) changes.push(`${change.containerId} ${change.isStandaloneStart}`)
    }
    return changes
  }
  assert.deepEqual(await read(), ['a true', 'b false', 'c false', 'd false'])
  node.failing = '/events'
  await assert.rejects(read(), /the engine fails/)
  node.failing = '/containers/box/json'
  await assert.rejects(node.client.findContainer('box'), /the engine fails/)
})

test('a start replaces the endpoint, and restores it if the engine refuses the new one', async (t) => {
  const node = aRecordingNode(t, { HostConfig: { Dns: ['10.0.0.53'] } })
  await node.reconciler.prepareStart()
  assert.deepEqual(node.changes.splice(0), reconnected)
  assert.deepEqual(node.bodies[0], { Container: 'box', Force: true })
  assert.deepEqual(node.planned[0]?.spec.ContainerSpec, { DNSConfig: { Nameservers: ['10.0.0.53'] } })
  node.failing = '/networks/local/connect'
  await assert.rejects(node.reconciler.prepareStart(), /the engine fails/)
  assert.deepEqual(node.changes.splice(0), [...reconnected, 'POST /networks/web/connect'])
  await assert.rejects(node.reconciler.join(node.box, request), /the engine fails/)
  assert.deepEqual(node.changes, ['POST /networks/local/connect'])
  assert.equal(node.planned.length, 1)
})

test('a start fails for a deleted swarm network, but leaves an unknown name to the engine', async (t) => {
  const prepare = (fields: Partial<ContainerInspect>) => {
    const { managers, reconciler } = aRecordingNode(t, fields)
    t.mock.method(managers, 'attach', failWith('NotFound'))
    return reconciler.prepareStart()
  }
  await prepare({})
  for (const confirmed of [inWeb(engineEndpoint(request)), inNamespace])
    await assert.rejects(prepare(confirmed), { code: 'NotFound', message: 'network web not found' })
})

test('an endpoint with its own MAC address stays while its local network is the same', async (t) => {
  const cases = [
    ['02:00:00:00:00:01', '', []],
    ['02:00:00:00:00:01', 'current', []],
    ['02:00:00:00:00:01', 'former', reconnected],
    ['', 'current', reconnected],
  ] as const
  for (const [MacAddress, NetworkID, changes] of cases) {
    const endpoint = engineEndpoint({ ...request, settings: { MacAddress } })
    const node = aRecordingNode(t, inWeb({ ...endpoint, NetworkID }))
    const task = attachment('a1', 'box', '')
    const networks = task.networks.map((one) => ({ ...one, addresses: [] }))
    t.mock.method(node.managers, 'attach', () => Promise.resolve({ ...task, networks }))
    node.networks = ['former', 'current'].map((Id) => ({ Id, Name: Id === 'current' ? 'web' : 'other' }))
    node.plan = { NetworkingConfig: { EndpointsConfig: { web: {} } } }
    await node.reconciler.prepareStart()
    assert.equal(node.changes.length, changes.length, `${MacAddress} ${NetworkID}`)
  }
})

test('a running container keeps one attachment, which follows its name', async (t) => {
  const { managers, reconciler, planned, changes } = aRecordingNode(t, { ...running, ...withAddress })
  managers.tasks.set('own', attachment('own', 'box', '10.0.1.9', ['former']))
  managers.tasks.set('stale', attachment('stale', 'box', '10.0.1.8'))
  const rename = t.mock.method(managers, 'rename')
  assert.deepEqual([await reconciler.reconcile('keep'), await reconciler.reconcile('release')], [true, true])
  assert.deepEqual([...managers.tasks.values()], [attachment('own', 'box', '10.0.1.9', ['name', 'box'])])
  assert.deepEqual([rename.mock.callCount(), planned.length, changes], [1, 1, []])
})

test('a running container that was disconnected releases its address and its network', async (t) => {
  const node = aRecordingNode(t, { ...running, ...withAddress })
  await node.reconciler.reconcile('keep')
  node.box = aBox({ ...running, NetworkSettings: {} })
  await node.reconciler.reconcile('keep')
  assert.deepEqual([node.managers.addresses, node.planned], [[], []])
})

test('a container restarts if its address is taken, but not if managers are down', async (t) => {
  const { env, managers, reconciler, changes } = aRecordingNode(t, { ...running, ...withAddress })
  const warnings = logged(t, env, 'warn')
  t.mock.method(managers, 'attach', failWith('Unavailable'), { times: 1 })
  await assert.rejects(reconciler.reconcile('keep'), { code: 'Unavailable' })
  assert.deepEqual(changes, [])
  managers.taken.push('10.0.1.9')
  assert.equal(await reconciler.reconcile('keep'), true)
  assert.deepEqual(warnings, [{ container: 'box', network: 'web' }])
  assert.deepEqual(changes, ['POST /containers/box/stop', 'POST /containers/box/start'])
})

test('on Podman, a container starts in its own namespace, and gets its address back', async (t) => {
  const node = aRecordingNode(t, inNamespace, 'podman')
  node.plan = { NetworkMode: 'ns:/a9' }
  await node.reconciler.prepareStart()
  assert.deepEqual(
    node.planned.map(({ id, spec }) => [id, spec.ContainerSpec?.DNSConfig?.Nameservers]),
    [['a9', hostRequest.Dns]],
  )
  node.box = aBox({ ...inNamespace, ...running })
  node.managers.tasks.clear()
  await node.reconciler.reconcile('keep')
  assert.deepEqual([node.managers.addresses, node.changes], [['10.0.1.2'], []])
  await assert.rejects(node.attachments.connect('box', 'db', {}), { code: 'Unimplemented' })
  node.box = aBox({ NetworkSettings: {} })
  await assert.rejects(node.attachments.connect('box', 'web', {}), { code: 'Unimplemented' })
})

test('on Podman, a network is prepared only while a container is created, and never for a build', async (t) => {
  const node = aRecordingNode(t, {}, 'podman')
  node.plan = { NetworkMode: 'ns:/a2' }
  const create = () =>
    node.attachments.create({ HostConfig: { NetworkMode: 'web' } }, ({ Labels }) =>
      Promise.resolve([parseContainerRequest(Labels)?.namespaceId, node.planned.length]),
    )
  assert.deepEqual(await create(), ['a2', 1])
  assert.deepEqual([node.managers.addresses, node.planned], [[], []])
  assert.equal(await node.attachments.build('web', started), false)
  t.mock.method(node.managers, 'attach', failWith('NotFound'))
  assert.equal(await create(), undefined)
  t.mock.method(node.managers, 'find', failWith('Unavailable'))
  await assert.rejects(create(), { code: 'Unavailable' })
})

test('a connected container gets an address only if it runs', async (t) => {
  for (const [Status, network, addresses] of [
    ['created', 'web', 0],
    ['running', 'local', 1],
  ] as const) {
    const node = aRecordingNode(t, { ...stateOf(Status), NetworkSettings: {} })
    const attach = t.mock.method(node.managers, 'attach')
    assert.equal(await node.attachments.connect('box', 'web', {}), true)
    assert.deepEqual(
      [node.changes, attach.mock.callCount()],
      [[`POST /networks/${network}/connect`], addresses],
    )
    assert.equal(await node.attachments.start('box', started), undefined)
  }
})

test('a start is tried again only if a stopped container had a network to release', async (t) => {
  const node = aRecordingNode(t, { HostConfig: { AutoRemove: false } })
  const failOnce = () => t.mock.method(node.managers, 'attach', failWith('FailedPrecondition'), { times: 1 })
  failOnce()
  await assert.rejects(node.attachments.start('box', started), /refused/)
  assert.deepEqual(node.changes, [])
  // The engine does not list a build as a running container.
  await node.attachments.build('web', async () => {
    failOnce()
    assert.equal(await node.attachments.start('box', started), 'started')
  })
  node.failing = '/containers/json?all=1'
  assert.equal(await node.attachments.releaseStopped(), 0)
})

test('a sweep starts stranded containers, and removes the networks of finished builds', async (t) => {
  const revived = aRecordingNode(t, stranded)
  await revived.attachments.sweep()
  assert.deepEqual(revived.changes, [...reconnected, 'POST /containers/box/start'])

  const node = aRecordingNode(t, stateOf('exited'))
  await node.attachments.build('web', async (Name) => {
    node.networks = [
      { Id: 'own', Name, Labels: { 'skep.build': Name } },
      { Id: 'other', Name: 'other' },
    ]
    await node.attachments.sweep()
    assert.deepEqual(node.changes.splice(0), ['POST /networks/create'])
  })
  await node.attachments.sweep()
  assert.deepEqual(node.changes, ['DELETE /networks/own'])
  t.mock.method(node.managers, 'attach', failWith('NotFound'))
  assert.equal(await node.attachments.build('web', started), false)
})

test('a node without members sets no timer and watches no events, unless its sweep has failed', async (t) => {
  const node = aRecordingNode(t, { NetworkSettings: {} })
  node.managers.isDown = true
  await node.attachments.sweep()
  assert.equal(node.env.nextDueMs(), 2000)
  node.managers.isDown = false
  await node.env.advanceAsync(2000)
  assert.deepEqual([node.env.nextDueMs(), node.eventStreams], [undefined, []])
  const list = t.mock.method(node.managers, 'list')
  await node.attachments.leave()
  assert.equal(list.mock.callCount(), 0)
})

test('a node watches events again after a break, and does nothing after it has stopped', async (t) => {
  const node = aRecordingNode(t)
  await node.attachments.start('box', started)
  node.eventStreams[0]?.destroy(new Error('the engine restarts'))
  await node.env.advanceAsync(2000)
  assert.equal(node.eventStreams.length, 2)
  node.attachments.stop()
  assert.equal(node.env.nextDueMs(), undefined)
  await assert.rejects(node.attachments.start('box', started), /this node stops/)
  assert.equal(node.env.nextDueMs(), undefined)
})

test('a current leader gets one call for each request', async () => {
  const task = attachment('a1', 'box', '10.0.1.2')
  const calls: unknown[] = []
  const client = attachmentClient(
    managersReplying((name, args) => {
      calls.push([name, args])
      if (name === 'find-network') return failWith('NotFound')()
      return Promise.resolve(name === 'network-attachments' ? [task] : task)
    }),
  )
  const args = { containerId: 'box', network: 'web', addresses: [], names: [] }
  await assert.rejects(client.find('web'), { code: 'NotFound' })
  assert.deepEqual(
    [await client.attach(args), await client.list(), await client.list('box')],
    [task, [task], [task]],
  )
  await client.rename('a1', 'box', ['name'])
  await client.detach('a1')
  assert.deepEqual(calls, [
    ['find-network', { network: 'web' }],
    ['attach-network', args],
    ['network-attachments', {}],
    ['network-attachments', { containerId: 'box' }],
    ['name-attachment', { id: 'a1', containerId: 'box', names: ['name'] }],
    ['detach-network', { id: 'a1' }],
  ])
})

test('a build in a network without an overlay uses the local network', async (t) => {
  const node = aRecordingNode(t)
  t.mock.method(node.managers, 'attach', () => Promise.resolve({ ...attachment('a1', '', ''), networks: [] }))
  await node.attachments.build('web', (network) => Promise.resolve(node.changes.push(network)))
  assert.deepEqual(node.changes, ['local'])
})

test('a running container whose namespace address is unknown restarts', async (t) => {
  const { reconciler, changes } = aRecordingNode(t, { ...inNamespace, ...running }, 'podman')
  await reconciler.reconcile('keep')
  assert.deepEqual(changes, ['POST /containers/box/stop', 'POST /containers/box/start'])
})

test('a failed restart does not end a sweep, and a node leaves even without managers', async (t) => {
  const node = aRecordingNode(t, stranded)
  const warnings = logged(t, node.env, 'warn')
  node.failing = '/containers/box/start'
  node.networks = [{ Id: 'old', Name: 'old', Labels: { 'skep.build': 'old' } }]
  await node.attachments.sweep()
  assert.equal(node.changes.at(-1), 'DELETE /networks/old')
  node.managers.isDown = true
  await node.attachments.leave()
  assert.deepEqual(warnings, [{ container: 'box', err: 'the engine fails' }, { err: 'no manager' }])
  assert.equal(node.env.nextDueMs(), undefined)
})

test('a node asks the engine only for the events that change attachments', async (t) => {
  const node = aRecordingNode(t)
  const stream = t.mock.method(node.engine, 'stream', (_request: EngineRequest) =>
    Promise.reject(new Error('down')),
  )
  await node.attachments.start('box', started)
  const { method, path = '' } = stream.mock.calls[0]?.arguments.at(0) ?? {}
  const filters = {
    type: ['container', 'network'],
    event: ['start', 'die', 'died', 'destroy', 'remove', 'rename', 'disconnect'],
  }
  assert.deepEqual([method, decodeURIComponent(path)], ['GET', `/events?filters=${JSON.stringify(filters)}`])
})

test('a node follows the events of its members and of standalone starts, and sweeps for missed ones', async (t) => {
  const node = aRecordingNode(t, { ...running, ...withAddress })
  await node.attachments.start('box', started)
  const list = t.mock.method(node.managers, 'list')
  const listed = async (...events: readonly (readonly [string, string])[]) => {
    list.mock.resetCalls()
    for (const [Action, ID] of events)
      node.eventStreams[0]?.write(`${JSON.stringify({ Action, Actor: { ID } })}\n`)
    await node.env.advanceAsync(0)
    return list.mock.calls.map((call) => call.arguments[0] ?? 'all')
  }
  assert.deepEqual(await listed(), ['all', 'box'])
  assert.deepEqual(await listed(['die', 'stranger'], ['rename', 'box']), ['box'])
  assert.deepEqual(await listed(['start', 'stranger']), ['stranger'])
})

test('each failure of the engine is logged, and the work is tried again', async (t) => {
  const node = aRecordingNode(t, { ...running, ...withAddress })
  const lines = logged(t, node.env, 'debug')
  node.failing = '/events'
  await node.attachments.start('box', started)
  node.failing = '/containers/json?all=1'
  assert.equal(await node.attachments.releaseStopped(), 0)
  node.failing = '/containers/box/json'
  await node.attachments.sweep()
  const failure = { err: 'the engine fails' }
  assert.deepEqual(lines, [{ err: 'the engine fails' }, failure, failure])
})

test('sweeps continue after the last member has gone', async (t) => {
  const node = aRecordingNode(t, { ...running, ...withAddress })
  await node.attachments.sweep()
  node.box = aBox({ NetworkSettings: {} })
  await node.env.advanceAsync(120_000)
  assert.deepEqual([node.managers.addresses, node.env.nextDueMs()], [[], 180_000])
})

test('requests about other containers cost no call to the engine while the node has no members', async (t) => {
  const node = aRecordingNode(t, { ...running, ...withAddress })
  const call = t.mock.method(node.engine, 'call')
  assert.equal(await node.attachments.update('box', started), undefined)
  assert.deepEqual([await node.attachments.releaseStopped(), call.mock.callCount()], [0, 0])

  await node.attachments.sweep()
  assert.equal(await node.attachments.update('box', started), 'started')
  assert.equal(await node.attachments.update('missing', started), undefined)
  node.box = aBox({ Id: 'stranger' })
  assert.equal(await node.attachments.update('box', started), undefined)
})

test('a stopped container keeps its network for five seconds after its last event', async (t) => {
  const node = aRecordingNode(t, { ...running, ...withAddress })
  await node.attachments.sweep()
  await node.env.advanceAsync(0)
  assert.equal(node.env.nextDueMs(), 60_000)
  node.box = aBox({ ...stateOf('exited'), ...withAddress })
  await node.attachments.sweep()
  await node.env.advanceAsync(3000)
  await node.attachments.sweep()
  await node.env.advanceAsync(4999)
  assert.equal(node.planned.length, 1)
  await node.env.advanceAsync(1)
  assert.deepEqual([node.planned, node.attachments.getNetworks('box')], [[], []])
})

test('a removed container releases its network at once', async (t) => {
  const node = aRecordingNode(t, { ...running, ...withAddress })
  await node.reconciler.reconcile('keep')
  t.mock.method(node.client, 'findContainer', () => Promise.resolve(undefined))
  await node.reconciler.prepareStart()
  assert.equal(await node.reconciler.reconcile('keep'), false)
  assert.deepEqual([node.managers.addresses, node.planned], [[], []])
})

test('a container in two networks releases only the one that it has left', async (t) => {
  const node = aRecordingNode(t, { ...running, NetworkSettings: { Networks: { web: {}, db: {} } } })
  const db = attachment('db', 'box', '10.0.2.2', ['name'])
  const network = aNetwork({ id: 'net2', spec: { Name: 'db' } })
  node.managers.tasks.set('db', { ...db, networks: db.networks.map((one) => ({ ...one, network })) })
  await node.reconciler.reconcile('keep')
  const [web] = node.planned
  await node.reconciler.reconcile('keep')
  assert.deepEqual(
    node.planned.map(({ id }) => id),
    ['a2', 'db'],
  )
  assert.equal(node.planned[0], web)
  node.box = aBox(running)
  await node.reconciler.reconcile('keep')
  assert.deepEqual([node.planned, node.managers.addresses], [[web], ['10.0.1.2']])
})

test("a new endpoint stores the network's name and ID, and gets new addresses despite its own MAC address", async (t) => {
  const settings = { MacAddress: '02:00:00:00:00:01' }
  const node = aRecordingNode(t, inWeb(engineEndpoint({ network: 'net1', networkId: '', settings })))
  node.plan = { NetworkingConfig: { EndpointsConfig: { web: {} } } }
  await node.reconciler.prepareStart()
  assert.deepEqual(node.bodies[1], {
    Container: 'box',
    EndpointConfig: engineEndpoint({ ...request, settings }),
  })
  assert.deepEqual(node.planned[0]?.spec.ContainerSpec, { DNSConfig: { Nameservers: [] } })
})

test('a refused start removes no container that runs, or that lacks --rm', async (t) => {
  for (const fields of [{}, { ...running, HostConfig: { AutoRemove: true } }]) {
    const node = aRecordingNode(t, fields)
    t.mock.method(Reconciler.prototype, 'prepareStart', failWith('Unknown'), { times: 1 })
    await assert.rejects(node.attachments.start('box', started), /refused/)
    assert.deepEqual(node.changes, [])
  }
})

test('a build and a Podman container that is being created ask for no address and no name', async (t) => {
  for (const kind of ['docker', 'podman']) {
    const { managers, attachments } = aRecordingNode(t, {}, kind)
    const attach = t.mock.method(managers, 'attach')
    await attachments.build('web', started)
    await attachments.create({ HostConfig: { NetworkMode: 'web' } }, started)
    const asked = attach.mock.calls.map(({ arguments: [{ addresses, names }] }) => ({ addresses, names }))
    assert.deepEqual(asked, [{ addresses: [], names: [] }])
  }
})
