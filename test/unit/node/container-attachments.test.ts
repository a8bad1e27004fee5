import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { SimulatedEngine } from '../../../src/worker/engine/sim/engine.js'
import { SimWorld } from '../../../src/worker/engine/sim/world.js'
import type { EndpointSettings, HostConfig } from '../../../src/worker/engine/types.js'
import type { AssignedTask } from '../../../src/worker/executor/interface.js'
import { SimExecutor } from '../../../src/worker/executor/sim/executor.js'
import { SwarmError } from '../../../src/model/errors.js'
import { attachmentClient, type AttachmentClient } from '../../../src/node/attachments/calls.js'
import { ContainerAttachments } from '../../../src/node/attachments/container-attachments.js'
import { EngineClient } from '../../../src/node/attachments/engine-client.js'
import { addressesOf } from '../../../src/node/attachments/memberships.js'
import { podmanBody } from '../../../src/node/attachments/podman.js'
import { aNetwork, aTask } from '../../lib/builders.js'
import { settle, SimulatedEnv } from '../../lib/simulated-env.js'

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
    return [...this.tasks.values()].flatMap(addressesOf)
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

  rename() {
    return Promise.reject(new Error('simulated containers keep their names'))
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
    podmanBody(
      { HostConfig: { NetworkMode: 'web', PortBindings: { '80/tcp': [{ HostIp, HostPort: '8088' }] } } },
      { requests: [{ network: 'web', networkId: 'net1', settings: {}, mode: 'web' }], others: {} },
      prepared,
    )
  assert.deepEqual(body('').HostConfig, { NetworkMode: 'ns:/a1', PortBindings: {}, Dns: [] })
  assert.throws(() => body('127.0.0.1'), /can only publish single ports on all addresses/)
})

test('the calls also work with an older leader', async () => {
  const calls: string[] = []
  const client = attachmentClient((name) => {
    calls.push(name)
    if (name === 'find-network') return Promise.reject(new SwarmError('Unimplemented', 'no such call'))
    return Promise.resolve(
      name === 'network-attachments'
        ? [attachment('a2', 'other', '10.0.1.3')]
        : attachment('a1', '', '10.0.1.2'),
    )
  })
  assert.deepEqual(await client.find('net'), { id: 'net1', name: 'web' })
  assert.equal(calls.at(-1), 'detach-network')
  await client.attach({ containerId: 'box', network: 'web', addresses: [], names: [] })
  assert.equal(calls.at(-1), 'name-attachment')
  assert.deepEqual(await client.list('box'), [])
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
  assert.deepEqual([await run(mode), managers.addresses, attachments.networksOf(box.id)], ['web', [], []])
  await start()
  assert.deepEqual(attachments.networksOf(box.id)[0]?.aliases, ['box', 'api', box.id.slice(0, 12)])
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
  const created = t.mock.method(EngineClient.prototype, 'createNetwork', () => Promise.resolve())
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
