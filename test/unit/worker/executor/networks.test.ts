import assert from 'node:assert/strict'
import { setMaxListeners } from 'node:events'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { NamedNamespaces } from '../../../../src/worker/dataplane/attach/index.js'
import { gatewayNetworkId } from '../../../../src/worker/dataplane/local-endpoint.js'
import { DockerEngine, SimulatedEngine, SimWorld } from '../../../../src/worker/engine/index.js'
import type { NetworkSummary } from '../../../../src/client/responses.js'
import type { NetworkCreateBody } from '../../../../src/worker/engine/types.js'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'
import { SwarmError } from '../../../../src/model/errors.js'
import { taskName } from '../../../../src/model/objects.js'
import { localEndpoint } from '../../../../src/node/attachments/requests.js'
import { proxyNetwork } from '../../../../src/model/services/sites.js'
import { sealedNetworkLabel } from '../../../../src/model/stacks/stack-copies.js'
import { taskIdLabel } from '../../../../src/worker/executor/container-config.js'
import { dataPathDriver } from '../../../../src/worker/executor/data-path-driver.js'
import { EngineApi } from '../../../../src/worker/engine/api.js'
import {
  GatewayNetwork,
  choosePodmanGatewaySettings,
} from '../../../../src/worker/executor/dockerd/gateway-network.js'
import { joinAddedNetworks, markAdded } from '../../../../src/worker/executor/dockerd/added-networks.js'
import { EngineNetworks } from '../../../../src/worker/executor/dockerd/networks.js'
import { TaskNamespaces } from '../../../../src/worker/executor/dockerd/task-namespaces.js'
import { TaskError } from '../../../../src/worker/executor/index.js'
import type { AssignedTask } from '../../../../src/model/tasks/assigned-task.js'
import { nodeLocalNetwork } from '../../../../src/worker/executor/task-networks.js'
import { aTask, attached } from '../../../contract/executor-suite.js'
import { serveEngine } from '../../../lib/engines/engine-server.js'
import type { SocketServer } from '../../../lib/engines/socket-server.js'
import { eventually } from '../../../lib/eventually.js'
import { dualStackNetwork } from '../../../lib/fakes/network-tables.js'
import { MemoryDataPath } from '../../../lib/fakes/memory-data-path.js'

const never = new AbortController().signal
// Many tasks listen to this one signal, so disable the listener limit.
setMaxListeners(0, never)

/** Fakes Skep's network plugin, because the simulated engine has no plugins. */
class ApiWithPlugin extends EngineApi {
  readonly made: NetworkCreateBody[] = []

  /** The gateway network, which is not in `made`. */
  gateway: NetworkSummary | undefined

  override async createNetwork(body: NetworkCreateBody): Promise<void> {
    const Config = body.IPAM.Config.length === 0 ? [{ Subnet: '172.30.0.0/16' }] : body.IPAM.Config
    if (body.Name === 'docker_gwbridge') this.gateway = { ...body, Id: 'gateway', IPAM: { Config } }
    else this.made.push(body)
  }

  override async removeNetwork(id: string): Promise<void> {
    if (id === 'gateway') this.gateway = undefined
    else await super.removeNetwork(id)
  }

  override async listNetworks(label?: string): Promise<readonly NetworkSummary[]> {
    return [this.gateway ?? [], await super.listNetworks(label)].flat()
  }
}

const isLocal = () => Promise.resolve(true)

describe('networks of the swarm on an engine', () => {
  const env = systemEnv(silentLog)
  let world: SimWorld
  let server: SocketServer
  let engine: DockerEngine
  let api: EngineApi
  let networks: EngineNetworks

  beforeEach(async () => {
    world = new SimWorld(env, { hostname: 'h', cpus: 1, memoryBytes: 1 })
    server = await serveEngine(new SimulatedEngine(env, world))
    engine = await DockerEngine.open(env, server.socketPath)
    api = new EngineApi(engine)
    await api.pullImage('busybox', undefined, never)
    networks = new EngineNetworks(env, api, {
      hostSubnets: () => [{ subnet: '10.50.0.9/16', what: 'interface eth0' }],
    })
  })
  afterEach(async () => {
    await engine.close()
    await server.stop()
  })

  const custom = () =>
    world.networks.list().flatMap(({ builtin, name }) => (builtin || name === 'mine' ? [] : [name]))
  const taskIn = (...places: Parameters<typeof attached>[]) =>
    aTask({ Image: 'busybox' }, { networks: places.map((place) => attached(...place)) })
  const mine = (subnet: string) =>
    world.networks.create({
      name: 'mine',
      driver: 'bridge',
      internal: false,
      attachable: false,
      labels: {},
      options: {},
      ipam: { Config: [{ Subnet: subnet }] },
    })
  const refused = (message: string, temporary: boolean) => (error: unknown) => {
    assert.ok(error instanceof TaskError)
    assert.deepEqual([error.message, error.temporary], [message, temporary])
    return true
  }

  it('are created once, even if several tasks need them at the same time', async () => {
    const plans = await Promise.all([2, 3, 4].map((host) => networks.plan(taskIn(['web', 60, host]), never)))
    assert.deepEqual(
      plans.map(({ NetworkMode }) => NetworkMode),
      ['web', 'web', 'web'],
    )
    assert.deepEqual(custom(), ['web'])
    assert.deepEqual(world.networks.find('web')?.ipam.Config, [
      { Subnet: '10.60.0.0/24', Gateway: '10.60.0.1', IPRange: '10.60.0.1/32' },
    ])
  })

  it('lose the endpoints of an ended task whose interfaces are gone', async (t) => {
    const dataPath = new MemoryDataPath()
    const task = taskIn(['web', 60, 2])
    const shared = { networkId: 'n', sandbox: '/s', device: 'd', mac: '', addresses: [], taskId: task.id }
    for (const id of ['lost', 'intact']) await dataPath.attach({ ...shared, id })
    t.mock.method(dataPath, 'isLost', ({ id }: { id: string }) => id === 'lost')
    const connected = new EngineNetworks(env, api, { dataPath })
    assert.deepEqual(
      [connected.hasLostInterface(task.id), connected.hasLostInterface('other')],
      [true, false],
    )
    await connected.release(task, never)
    assert.deepEqual([...dataPath.attached.keys()], ['intact'])
  })

  it('are listed a few times for many tasks, and containers only after the last task', async (t) => {
    await networks.tidy()
    const [lists, containerLists] = [t.mock.method(api, 'listNetworks'), t.mock.method(api, 'listContainers')]
    const last = taskIn(['web', 60, 2])
    const others = Array.from({ length: 4 }, (_, index) => taskIn(['web', 60, 3 + index]))
    await Promise.all([last, ...others].map((task) => networks.plan(task, never)))
    for (const task of others) await networks.release(task, never)
    assert.deepEqual([lists.mock.callCount(), containerLists.mock.callCount()], [2, 0])
    await networks.release(last, never)
    assert.deepEqual(custom(), [])
  })

  it('are listed once for 30 tasks that each need a new one', async (t) => {
    const lists = t.mock.method(api, 'listNetworks')
    const tasks = Array.from({ length: 30 }, (_, index) => taskIn([`web${index}`, 60 + index, 2]))
    await Promise.all(tasks.map((task) => networks.plan(task, never)))
    assert.deepEqual([custom().length, lists.mock.callCount()], [30, 1])
  })

  it('are created and found while the engine creates another one', async (t) => {
    await networks.plan(taskIn(['web', 60, 2]), never)
    const creation = t.mock.method(api, 'createNetwork', () => new Promise<void>(() => undefined))
    void networks.plan(taskIn(['slow', 61, 2]), never)
    await eventually('the creation to begin', () => creation.mock.callCount() > 0)
    creation.mock.restore()
    assert.equal((await networks.plan(taskIn(['web', 60, 3]), never)).NetworkMode, 'web')
    assert.equal((await networks.plan(taskIn(['back', 62, 3]), never)).NetworkMode, 'back')
  })

  it('with the same subnet are not created at the same time', async () => {
    const first = networks.plan(taskIn(['web', 60, 2]), never)
    await assert.rejects(
      networks.plan(taskIn(['other', 60, 3]), never),
      refused(
        'cannot create network other on this node: its subnet 10.60.0.0/24 overlaps with 10.60.0.0/24 of another network of the swarm',
        true,
      ),
    )
    await first
  })

  it('are removed after the last task of an earlier daemon, and after a standalone container', async () => {
    const [adopted, attachment] = [taskIn(['web', 60, 2]), taskIn(['back', 61, 2])]
    const run = async (task: typeof adopted, Labels: Record<string, string>) => {
      const { NetworkMode = '' } = await networks.plan(task, never)
      const id = await api.createContainer(
        task.id,
        { Image: 'busybox', Labels, HostConfig: { NetworkMode } },
        never,
      )
      await api.startContainer(id, never)
      return id
    }
    const containers = [
      [attachment, await run(attachment, {}), ['web']],
      [adopted, await run(adopted, { [taskIdLabel]: adopted.id }), []],
    ] as const
    const later = new EngineNetworks(env, api)
    await later.tidy()
    for (const [task, id, left] of containers) {
      await api.stopContainer(id, 0, never)
      await later.release(task, never)
      assert.deepEqual(custom(), left)
    }
  })

  it("of docker network connect pass to a replica's next container, unless it is of another release", async () => {
    await api.send('POST', '/networks/create', { json: { Name: 'side' } })
    const first: AssignedTask = { ...aTask({}), serviceId: 'shop', origin: { fromCompose: true } }
    const start = async (change: Partial<AssignedTask>) => {
      const task = { ...first, ...change }
      const Labels = { 'com.docker.swarm.service.id': 'shop' }
      const id = await api.createContainer(taskName(task), { Image: 'busybox', Labels }, never)
      await api.startContainer(id, never)
      await joinAddedNetworks({ env, api }, task, await api.inspectContainer(id))
      return (await api.inspectContainer(id)).NetworkSettings.Networks?.['side']?.Aliases
    }
    await start({})
    await api.connectNetwork('side', taskName(first), markAdded(first, { Aliases: ['db'] }))
    assert.deepEqual(await start({ id: 'second' }), ['db'])
    assert.equal(await start({ id: 'sibling', slot: first.slot + 1 }), undefined)
    assert.deepEqual(await start({ id: 'third' }), ['db'])
    assert.equal(await start({ id: 'updated', spec: { ...first.spec, ForceUpdate: 1 } }), undefined)
  })

  // Docker 28 takes a MAC address only for a new container, whose endpoint then needs the same network.
  it(
    'keep the MAC address of a stopped container in a macvlan',
    { todo: 'A stopped container loses its --mac-address if its node removes the macvlan network.' },
    async () => {
      const network = { id: 'netlan', spec: { Name: 'lan', Driver: 'macvlan' } }
      const attachment = aTask({}, { networks: [{ network, addresses: [], aliases: [] }] })
      await networks.plan(attachment, never)
      const { id: networkId } = world.networks.find('lan') ?? assert.fail('no network')
      const settings = { MacAddress: '02:00:00:00:00:01' }
      const lan = localEndpoint({ network: 'lan', networkId: network.id, settings })
      const body = {
        Image: 'busybox',
        HostConfig: { NetworkMode: 'lan' },
        NetworkingConfig: { EndpointsConfig: { lan } },
      }
      const id = await api.createContainer('box', body, never)
      await api.startContainer(id, never)
      await api.stopContainer(id, 0, never)
      await networks.release(attachment, never)
      await networks.plan(attachment, never)
      assert.equal(world.networks.find('lan')?.id, networkId)
    },
  )

  it('are not listed while containers use them', async (t) => {
    const withPlugin = new ApiWithPlugin(engine)
    const lists = t.mock.method(withPlugin, 'listNetworks', () =>
      Promise.resolve(
        [
          withPlugin.gateway ?? [],
          withPlugin.made.map(({ Name, Driver, Labels }) => ({ Id: Name, Name, Driver, Labels })),
        ].flat(),
      ),
    )
    const dataPath = new MemoryDataPath()
    const gateway = new GatewayNetwork(env, withPlugin, dataPath, isLocal)
    const joined = new EngineNetworks(env, withPlugin, { dataPath, gateway })
    const listsForTask = async () => {
      lists.mock.resetCalls()
      assert.equal((await joined.plan(taskIn(['web', 60, 2]), never)).NetworkMode, 'web')
      return lists.mock.callCount()
    }
    await listsForTask()
    const occupy = (networkId: string) =>
      dataPath.attach({ id: networkId, networkId, sandbox: '', device: '', mac: '', addresses: [] })
    assert.equal(await listsForTask(), 1, 'someone may have pruned the network')
    await dataPath.openNetwork({ ...dualStackNetwork, id: 'netweb' })
    await occupy('netweb')
    assert.equal(await listsForTask(), 0)

    dataPath.noteGatewayRemoval()
    assert.deepEqual([await listsForTask(), await listsForTask()], [1, 0])
    await occupy(gatewayNetworkId)
    dataPath.noteGatewayRemoval()
    assert.equal(await listsForTask(), 0)

    await dataPath.closeNetwork('netweb')
    assert.equal(await listsForTask(), 1, 'an endpoint has outlasted its container, and its network')
  })

  it('leave the data path if the engine has removed them while skepd was away', async () => {
    const dataPath = new MemoryDataPath()
    await dataPath.openNetwork(dualStackNetwork)
    await new EngineNetworks(env, new ApiWithPlugin(engine), { dataPath }).tidy()
    assert.deepEqual(dataPath.networks(), [])
  })

  it('are no bridges for a sealed task, or for a site with only internal networks', async () => {
    const internal = (Labels = {}) => {
      const { network, ...rest } = attached('back', 61, 2)
      return { ...rest, network: { ...network, spec: { ...network.spec, Internal: true, Labels } } }
    }
    const { network, ...rest } = attached(proxyNetwork.name, 60, 2)
    const ofProxies = { ...rest, network: { ...network, id: proxyNetwork.id } }
    const plan = (...joined: ReturnType<typeof attached>[]) =>
      networks.plan(aTask({ Image: 'busybox' }, { networks: joined }), never)
    assert.equal((await plan(internal())).NetworkMode, 'back')
    await assert.rejects(plan(internal(), ofProxies), /cannot keep the task inside/)
    await assert.rejects(plan(internal({ [sealedNetworkLabel]: 'true' })), /cannot keep the task inside/)
  })

  it("give the engine's resolver no server outside a sealed task", async () => {
    const withPlugin = new ApiWithPlugin(engine)
    const dataPath = new MemoryDataPath()
    const gateway = new GatewayNetwork(env, withPlugin, dataPath, isLocal)
    const joined = new EngineNetworks(env, withPlugin, { dataPath, gateway })
    const plan = (name: string, subnet: number, Labels = {}) => {
      const { network, ...rest } = attached(name, subnet, 2)
      const internal = { ...rest, network: { ...network, spec: { ...network.spec, Internal: true, Labels } } }
      const spec = { Image: 'busybox', DNSConfig: { Nameservers: ['192.0.2.53'] } }
      return joined.plan(aTask(spec, { networks: [internal] }), never)
    }
    assert.deepEqual((await plan('sealed', 62, { [sealedNetworkLabel]: 'true' })).Dns, ['127.0.0.1'])
    assert.equal((await plan('internal', 63)).Dns, undefined)
  })

  it('are private to each task in the proxy network, and end with that task', async (t) => {
    const withPlugin = new ApiWithPlugin(engine)
    const { made } = withPlugin
    t.mock.method(withPlugin, 'listNetworks', (label?: string) => {
      const backingNetworks = made.map(({ Name, Driver, Labels, IPAM }) => ({
        Id: Name,
        Name,
        Driver,
        Labels,
        IPAM,
      }))
      return Promise.resolve([(label === undefined && withPlugin.gateway) || [], backingNetworks].flat())
    })
    const dataPath = new MemoryDataPath()
    const gateway = new GatewayNetwork(env, withPlugin, dataPath, isLocal)
    const joined = new EngineNetworks(env, withPlugin, { dataPath, gateway })
    const site = (host: number) => {
      const { network, ...rest } = attached(proxyNetwork.name, 60, host)
      return aTask(
        { Image: 'busybox' },
        { networks: [{ ...rest, network: { ...network, id: proxyNetwork.id } }] },
      )
    }
    const [first, second] = [site(2), site(3)]
    const plans = await Promise.all([first, second, first].map((task) => joined.plan(task, never)))
    const names = [first, second].map(({ id }) => `skep-http.${id}`)
    assert.deepEqual(
      plans.map(({ NetworkMode }) => NetworkMode),
      [...names, names[0]],
    )
    assert.deepEqual(
      made.map(({ Name, IPAM }) => [Name, IPAM.Config]),
      names.map((name, at) => [name, [{ Subnet: '10.60.0.0/24', IPRange: `10.60.0.${at + 2}/32` }]]),
    )
    const removals = t.mock.method(withPlugin, 'removeNetwork', () => Promise.resolve())
    await joined.release(first, never)
    assert.deepEqual(
      removals.mock.calls.map((call) => call.arguments),
      [[names[0]]],
    )

    // Without a data path, a proxy reaches its sites only on a shared bridge.
    for (const task of [first, second])
      assert.equal((await networks.plan(task, never)).NetworkMode, 'skep-http')
  })

  it('keep a gateway network that was in use at a restart, unless the data path has lost its files', async (t) => {
    for (const hasFiles of [true, false]) {
      const withPlugin = new ApiWithPlugin(engine)
      const old = {
        Id: 'gateway',
        Name: 'docker_gwbridge',
        Driver: 'skep',
        IPAM: { Config: [{ Subnet: '10.9.0.0/24' }] },
      }
      withPlugin.gateway = old
      const removals = t.mock.method(withPlugin, 'removeNetwork', () => Promise.resolve())
      removals.mock.mockImplementationOnce(() => Promise.reject(new Error('it has active endpoints')))
      const dataPath = new MemoryDataPath()
      const endpoint = {
        id: 'old',
        networkId: gatewayNetworkId,
        sandbox: '',
        device: '',
        mac: '',
        addresses: [],
      }
      if (hasFiles) await dataPath.attach(endpoint)
      const gateway = new GatewayNetwork(env, withPlugin, dataPath, isLocal)
      const restarted = new EngineNetworks(env, withPlugin, { dataPath, gateway })
      // The last container ends, and its successor is about to start.
      await dataPath.detach(endpoint.id)
      assert.equal(await restarted.problem(never), undefined)
      assert.equal(await restarted.problem(never), undefined)
      assert.deepEqual(
        [withPlugin.gateway === old, dataPath.gateway?.subnets[0].subnet],
        [hasFiles, '10.9.0.0/24'],
      )
    }
  })

  it('get a gateway network at the next attempt if the engine has created its own meanwhile', async (t) => {
    const withPlugin = new ApiWithPlugin(engine)
    const conflict = new SwarmError('AlreadyExists', 'network with name docker_gwbridge already exists')
    t.mock.method(withPlugin, 'createNetwork').mock.mockImplementationOnce(() => Promise.reject(conflict))
    const gateway = new GatewayNetwork(env, withPlugin, new MemoryDataPath(), isLocal)
    assert.match((await gateway.ensure([], false)) ?? '', /already exists/)
    assert.equal(await gateway.ensure([], false), undefined)
  })

  it('get a gateway network in the engine’s pools, which ends with the swarm', async () => {
    const [withPlugin, dataPath] = [new ApiWithPlugin(engine), new MemoryDataPath()]
    const gateway = new GatewayNetwork(env, withPlugin, dataPath, isLocal)
    const joined = new EngineNetworks(env, withPlugin, { dataPath, gateway })
    assert.equal(await joined.problem(never), undefined)
    const [range] = withPlugin.gateway?.IPAM?.Config ?? []
    assert.deepEqual([range?.Subnet, range?.AuxiliaryAddresses], ['172.30.0.0/16', { skep: '172.30.0.2' }])
    await joined.clear()
    assert.deepEqual([withPlugin.gateway, dataPath.gateway], [undefined, undefined])
  })

  it('keep the settings of the user’s gateway network through a prune, and give it back', async () => {
    const [withPlugin, dataPath] = [new ApiWithPlugin(engine), new MemoryDataPath()]
    const Options = { 'com.docker.network.driver.mtu': '1400' }
    const Config = [{ Subnet: '10.9.0.0/24' }, { Subnet: 'fd09::/64', Gateway: 'fd09::9/64' }]
    withPlugin.gateway = {
      Id: 'gateway',
      Name: 'docker_gwbridge',
      Driver: 'bridge',
      Options,
      IPAM: { Config },
    }
    const gateway = new GatewayNetwork(env, withPlugin, dataPath, isLocal)
    const joined = new EngineNetworks(env, withPlugin, { dataPath, gateway })
    const shown = () => {
      const { Driver, EnableIPv6, IPAM, Options } = withPlugin.gateway ?? {}
      const addresses = IPAM?.Config?.flatMap(({ Gateway, AuxiliaryAddresses }) => [
        Gateway,
        ...Object.values(AuxiliaryAddresses ?? {}),
      ])
      return [Driver, EnableIPv6, Options?.['com.docker.network.driver.mtu'], addresses?.join(' ')]
    }
    for (let round = 0; round < 2; round++) {
      assert.equal(await joined.problem(never), undefined)
      assert.deepEqual(shown(), ['skep', true, '1400', '10.9.0.1 10.9.0.2 fd09::9 fd09::1'])
      if (round === 0) await withPlugin.removeNetwork('gateway')
    }
    await joined.clear()
    assert.deepEqual(shown(), ['bridge', true, '1400', '10.9.0.1 fd09::9'])
  })

  it('get on Podman the first subnet of Docker’s pools that neither the host nor the engine uses', () => {
    const other = { Id: 'a', Name: 'a', IPAM: { Config: [{ Subnet: '172.19.3.0/24' }] } }
    const subnetOf = (networks: readonly NetworkSummary[], ...ofHost: string[]) =>
      choosePodmanGatewaySettings(networks, ofHost).Config[0]?.Subnet
    assert.equal(subnetOf([other], '172.18.0.7/24'), '172.20.0.0/16')
    assert.equal(subnetOf([{ ...other, Name: 'docker_gwbridge' }]), '172.19.3.0/24')
    assert.throws(() => subnetOf([], '172.16.0.1/12', '192.168.0.1/16'), /podman network create --subnet/)
  })

  it('get another gateway subnet if theirs was taken after a prune, unless the user chose it', async (t) => {
    const Config = [{ Subnet: '10.9.0.0/24' }]
    const compose = { Id: 'c', Name: 'compose', IPAM: { Config } }
    const afterPrune = async (Labels: Record<string, string>) => {
      const [withPlugin, dataPath] = [new ApiWithPlugin(engine), new MemoryDataPath()]
      await dataPath.setGateway({ Config, Options: {}, Labels, Internal: false })
      const overlap = new Error('invalid pool request: Pool overlaps with other one on this address space')
      t.mock.method(withPlugin, 'createNetwork').mock.mockImplementationOnce(() => Promise.reject(overlap))
      const gateway = new GatewayNetwork(env, withPlugin, dataPath, isLocal)
      const problem = await gateway.ensure([compose], false)
      if (problem !== undefined) assert.equal(await gateway.ensure([], false), undefined)
      return [problem?.split(':')[0], dataPath.gateway?.subnets[0].subnet]
    }
    assert.deepEqual(await afterPrune({ 'skep.network.default': 'true' }), [undefined, '172.30.0.0/16'])
    assert.deepEqual(await afterPrune({}), [
      'network compose overlaps with docker_gwbridge (10.9.0.0/24)',
      '10.9.0.0/24',
    ])
  })

  it('release the gateway network from containers at a leave, and work again even if it stays', async (t) => {
    const [withPlugin, dataPath] = [new ApiWithPlugin(engine), new MemoryDataPath()]
    const gateway = new GatewayNetwork(env, withPlugin, dataPath, isLocal)
    const joined = new EngineNetworks(env, withPlugin, { dataPath, gateway })
    await joined.problem(never)
    const side = { Id: 'side', State: 'running', NetworkSettings: { Networks: { docker_gwbridge: {} } } }
    t.mock.method(withPlugin, 'listContainers', () => Promise.resolve([side]))
    const disconnects = t.mock.method(withPlugin, 'disconnectNetwork', () => Promise.resolve())
    const removals = t.mock.method(withPlugin, 'removeNetwork')
    removals.mock.mockImplementationOnce(() => Promise.reject(new Error('it has active endpoints')))
    await joined.clear()
    assert.deepEqual(
      disconnects.mock.calls.map((call) => call.arguments),
      [['gateway', 'side']],
    )
    assert.equal(await joined.problem(never), undefined)
    assert.equal(dataPath.gateway?.subnets[0].subnet, '172.30.0.0/16')
  })

  it('report the tasks on a fallback bridge once the engine can use the data path', async () => {
    const [withPlugin, dataPath] = [new ApiWithPlugin(engine), new MemoryDataPath()]
    let isHere = false
    const gateway = new GatewayNetwork(env, withPlugin, dataPath, () => Promise.resolve(isHere))
    const joined = new EngineNetworks(env, withPlugin, { dataPath, gateway })
    const [early, late] = [taskIn(['web', 60, 2]), taskIn(['web', 60, 3])]
    await joined.plan(early, never)
    assert.equal(joined.hasLostInterface(early.id), false, 'a new task would be no better')
    isHere = true
    await joined.plan(late, never)
    assert.deepEqual([joined.hasLostInterface(early.id), joined.hasLostInterface(late.id)], [true, false])
  })

  it('get another name if the engine already has a network of that name', async () => {
    mine('192.168.0.0/24')
    const { NetworkMode } = await networks.plan(taskIn(['mine', 60, 2]), never)
    assert.equal(NetworkMode, 'mine.netmine')
    // A restarted daemon finds the renamed network.
    const again = await new EngineNetworks(env, api).plan(taskIn(['mine', 60, 3]), never)
    assert.equal(again.NetworkMode, 'mine.netmine')
  })

  it('are rejected if their subnet is in use, with the name of the other network', async () => {
    mine('10.60.0.0/16')
    await assert.rejects(
      networks.plan(taskIn(['web', 60, 2]), never),
      refused(
        'cannot create network web on this node: its subnet 10.60.0.0/24 overlaps with 10.60.0.0/16 of network mine',
        false,
      ),
    )
    await assert.rejects(
      networks.plan(taskIn(['web', 50, 2]), never),
      refused(
        'cannot create network web on this node: its subnet 10.50.0.0/24 overlaps with 10.50.0.9/16 of interface eth0',
        false,
      ),
    )
  })

  it('have the subnet that the user chose if each node creates them by itself', () => {
    const { network } = attached('lan', 60, 2)
    const Config = [{ Subnet: '10.1.0.0/24' }]
    const spec = { ...network.spec, Driver: 'macvlan', IPAM: { Config } }
    assert.deepEqual(nodeLocalNetwork({ ...network, spec }, undefined, 'lan').IPAM.Config, Config)
  })

  it('are all secondary to the macvlan of a published task', () => {
    const web = attached('web', 60, 2)
    const like = (spec: object) => ({
      ...web,
      network: { ...web.network, spec: { ...web.network.spec, ...spec } },
    })
    const [lan, ingress] = [like({ Driver: 'macvlan' }), like({ Ingress: true })]
    const optionWith = (...others: (typeof web)[]) =>
      dataPathDriver.endpoint(aTask({}, { networks: [web, ...others] }), web).DriverOpts?.['skep.secondary']
    assert.deepEqual(
      [optionWith(lan, ingress), optionWith(lan), optionWith(ingress)],
      ['true', undefined, undefined],
    )
  })

  it('are rejected on Podman if a macvlan is beside an overlay', async (t) => {
    t.mock.method(NamedNamespaces.prototype, 'build', () => Promise.resolve())
    const { network, ...place } = attached('lan', 61, 2)
    const lan = { ...place, network: { ...network, spec: { ...network.spec, Driver: 'macvlan' } } }
    const task = aTask({}, { networks: [attached('web', 60, 2), lan] })
    await assert.rejects(
      new TaskNamespaces(env, api, new MemoryDataPath()).plan(task, never),
      /cannot join network lan: run the service on a node with Docker/,
    )
  })

  it('wait for an earlier network of the same name or subnet', async () => {
    const former = taskIn(['web', 60, 2])
    await networks.plan(former, never)
    const { network, ...place } = attached('web', 60, 3)
    const next = aTask({}, { networks: [{ ...place, network: { ...network, id: 'next' } }] })
    await assert.rejects(
      networks.plan(next, never),
      refused('an earlier network web is still in use on this node', true),
    )
    await assert.rejects(networks.plan(taskIn(['other', 60, 3]), never), (error) => {
      return error instanceof TaskError && error.temporary
    })
    await networks.release(former, never)
    assert.equal((await networks.plan(next, never)).NetworkMode, 'web')
  })

  it('are created again before a start if somebody has removed them', async () => {
    const task = taskIn(['web', 60, 2])
    const { NetworkMode = '', NetworkingConfig = {} } = await networks.plan(task, never)
    const body = { Image: 'busybox', HostConfig: { NetworkMode }, NetworkingConfig }
    const id = await api.createContainer('c', body, never)
    const [web] = world.networks.list().filter(({ name }) => name === 'web')
    assert.ok(web !== undefined)
    world.networks.remove(web)
    await networks.join(task, await api.inspectContainer(id), never)
    assert.deepEqual(custom(), ['web'])
  })

  it('connect only local containers if the engine cannot use the data path, and report why', async () => {
    const problemOf = async (isHere: boolean) => {
      const gateway = new GatewayNetwork(env, api, new MemoryDataPath(), () => Promise.resolve(isHere))
      const joined = new EngineNetworks(env, api, { dataPath: new MemoryDataPath(), gateway })
      const { NetworkMode, Dns } = await joined.plan(taskIn(['web', 60, 2]), never)
      assert.deepEqual([NetworkMode, Dns], ['web', undefined])
      assert.equal(world.networks.find('web')?.driver, 'bridge')
      return joined.problem(never)
    }
    assert.match((await problemOf(false)) ?? '', /^the container engine is in another network namespace/)
    assert.match(
      (await problemOf(true)) ?? '',
      /^the container engine cannot use skepd's network driver: .+skep/,
    )
  })

  it('are created next to an old fallback bridge while containers still use it', async () => {
    const old = taskIn(['web', 60, 2])
    const { NetworkMode = '', NetworkingConfig = {} } = await networks.plan(old, never)
    const id = await api.createContainer(
      'old',
      { Image: 'busybox', HostConfig: { NetworkMode }, NetworkingConfig },
      never,
    )
    const withPlugin = new ApiWithPlugin(engine)
    const gateway = new GatewayNetwork(env, withPlugin, new MemoryDataPath(), isLocal)
    const upgraded = new EngineNetworks(env, withPlugin, { dataPath: new MemoryDataPath(), gateway })
    const next = taskIn(['web', 60, 3])
    const Networks = [{ Target: 'netweb', DriverOpts: { own: '1', 'skep.mac': 'forged' } }]
    const plan = await upgraded.plan({ ...next, spec: { ...next.spec, Networks } }, never)
    assert.equal(plan.NetworkMode, 'web.netweb')
    assert.deepEqual(
      withPlugin.made.map(({ Name, Driver, IPAM }) => ({ Name, Driver, IPAM })),
      [{ Name: 'web.netweb', Driver: 'skep', IPAM: { Driver: 'null', Config: [] } }],
    )
    assert.deepEqual(plan.NetworkingConfig?.EndpointsConfig?.['web.netweb'], {
      DriverOpts: {
        own: '1',
        'skep.task': next.id,
        'skep.routed': 'true',
        'skep.via-host': 'true',
        'skep.address': '10.60.0.3/24',
      },
    })
    await upgraded.join(old, await api.inspectContainer(id), never)
    assert.deepEqual(Object.keys((await api.inspectContainer(id)).NetworkSettings.Networks ?? {}), ['web'])
  })

  it('keep the name of an attachable fallback bridge as long as its successor', async (t) => {
    const backingNetworks = (id: string, Attachable: boolean) =>
      [
        [id, 'bridge'],
        [`${id}.new`, 'skep'],
      ].map(([Name = '', Driver = '']) => ({
        Id: Name,
        Name,
        Driver,
        Attachable,
        Labels: { 'skep.network.id': id },
      }))
    t.mock.method(api, 'listNetworks', () =>
      Promise.resolve([...backingNetworks('open', true), ...backingNetworks('closed', false)]),
    )
    const removals = t.mock.method(api, 'removeNetwork', () => Promise.resolve())
    const removedWhile = async (State: string) => {
      const NetworkSettings = { Networks: { 'open.new': {}, 'closed.new': {} } }
      const task = { Id: 'c', State, Labels: { [taskIdLabel]: 't' }, NetworkSettings }
      t.mock.method(api, 'listContainers', () => Promise.resolve([task]))
      removals.mock.resetCalls()
      await networks.tidy()
      return removals.mock.calls.flatMap((call) => call.arguments)
    }
    assert.deepEqual(await removedWhile('running'), ['closed'])
    assert.deepEqual(await removedWhile('exited'), ['open', 'open.new', 'closed', 'closed.new'])
  })

  it('are removed when no container or task needs them, also those of an earlier daemon', async () => {
    const task = taskIn(['web', 60, 2], ['back', 61, 2])
    await networks.plan(task, never)
    await networks.tidy()
    assert.deepEqual(custom(), ['web', 'back'], 'a task whose container is still to be made needs them')
    const body = { Image: 'busybox', HostConfig: { NetworkMode: 'web' } }
    const id = await api.createContainer('c', body, never)
    await api.startContainer(id, never)
    const later = new EngineNetworks(env, api)
    await later.tidy()
    assert.deepEqual(custom(), ['web'])
    await api.stopContainer(id, 0, never)
    await later.tidy()
    assert.deepEqual(custom(), [])
  })
})
