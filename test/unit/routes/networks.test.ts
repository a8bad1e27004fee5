import assert from 'node:assert/strict'
import { describe, test, type TestContext } from 'node:test'
import { SwarmError } from '../../../src/model/errors.js'
import { predefinedNetworkLabel } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { encodeAttachedNetwork } from '../../../src/routes/convert/network.js'
import { driverName } from '../../../src/worker/dataplane/attach/index.js'
import { aNetwork, aNode, aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { activeManager, inactive, testApp, type TestApp } from './fake-backend.js'

const json = { 'content-type': 'application/json' }

const localId = (digit: string) => digit.repeat(64)

function local(Id: string, Name: string, fields: object = {}) {
  return {
    Name,
    Id,
    Created: '2026-01-01T00:00:00Z',
    Scope: 'local',
    Driver: 'bridge',
    Labels: {},
    Containers: {},
    ...fields,
  }
}

const bridge = local(localId('1'), 'bridge')
const mine = local(localId('2'), 'mine', { Labels: { a: 'b' } })
const both = local(localId('3'), 'both')

async function networkApp(t: TestContext): Promise<TestApp> {
  const tested = testApp()
  t.after(() => tested.app.close())
  const networks = [
    aNetwork({
      id: 'net1',
      spec: { Name: 'web', Driver: 'overlay', Labels: { tier: 'x' }, Attachable: true },
    }),
    aNetwork({ id: 'net2', spec: { Name: 'both', Driver: 'overlay' } }),
    aNetwork({ id: 'ingr', spec: { Name: 'ingress', Driver: 'overlay', Ingress: true } }),
    aNetwork({
      id: 'host1',
      spec: { Name: 'host', Driver: 'host', Labels: { [predefinedNetworkLabel]: 'true' } },
    }),
  ]
  tested.store.restore(
    1,
    networks.map((object) => ({ table: 'networks', object })),
  )
  const locals = [bridge, mine, both]
  tested.engine.respond = ({ method, path }) => {
    const [pathname = '', query = ''] = path.split('?')
    if (method === 'GET' && pathname === '/networks') {
      return { status: 200, json: query.includes('dangling') ? [mine] : locals }
    }
    const found = locals.find(({ Id }) => pathname === `/networks/${Id}`)
    if (method === 'DELETE' && found === bridge) {
      return { status: 403, json: { message: 'bridge is a pre-defined network and cannot be removed' } }
    }
    if (found !== undefined) return method === 'GET' ? { status: 200, json: found } : { status: 204 }
    if (pathname === '/networks/create') return { status: 201, json: { Id: localId('9'), Warning: '' } }
    if (pathname === '/networks/prune') return { status: 200, json: { NetworksDeleted: ['mine'] } }
    return undefined
  }
  await tested.app.ready()
  return tested
}

async function names({ app }: TestApp, filters?: object): Promise<readonly string[]> {
  const query = filters === undefined ? '' : `?filters=${encodeURIComponent(JSON.stringify(filters))}`
  const response = await app.inject(`/networks${query}`)
  assert.equal(response.statusCode, 200, response.body)
  return response.json<{ Name: string; Scope: string }[]>().map(({ Name, Scope }) => `${Scope}/${Name}`)
}

async function outcome({ app }: TestApp, method: 'GET' | 'POST' | 'DELETE', url: string, body?: object) {
  const response = await app.inject({
    method,
    url,
    ...(body && { headers: json, payload: JSON.stringify(body) }),
  })
  const { Id, message } = response.body === '' ? {} : response.json<{ Id?: string; message?: string }>()
  return `${response.statusCode} ${message ?? Id ?? ''}`.trimEnd()
}

describe('networks of the cluster and of the host', () => {
  test('lists and their filters', async (t) => {
    const app = await networkApp(t)
    const shared = ['swarm/ingress', 'swarm/web', 'swarm/both']
    assert.deepEqual(await names(app), [...shared, 'local/bridge', 'local/mine', 'local/both'])
    assert.deepEqual(await names(app, { scope: ['swarm'] }), shared)
    assert.deepEqual(await names(app, { driver: ['bridge'], name: ['^m'] }), ['local/mine'])
    assert.deepEqual(await names(app, { name: ['o.*h', '('] }), ['swarm/both', 'local/both'])
    assert.deepEqual(await names(app, { id: ['net'] }), ['swarm/web', 'swarm/both'])
    assert.deepEqual(await names(app, { label: ['tier=x'] }), ['swarm/web'])
    assert.deepEqual(await names(app, { type: ['builtin'] }), ['local/bridge'])
    assert.deepEqual(await names(app, { dangling: ['true'] }), [...shared, 'local/mine'])
    assert.deepEqual(await names(app, { dangling: ['0'] }), ['local/mine'])
    const refusal = (filters: object) =>
      outcome(app, 'GET', `/networks?filters=${encodeURIComponent(JSON.stringify(filters))}`)
    assert.equal(await refusal({ type: ['zz'] }), `500 invalid filter: 'type'='zz'`)
    assert.match(await refusal({ dangling: ['zz'] }), /^400 invalid value for filter 'dangling'/)
    assert.equal(await refusal({ zz: ['zz'] }), `400 invalid filter 'zz'`)
    assert.equal((await app.app.inject('/networks/')).body, (await app.app.inject('/networks')).body)
  })

  test('a slow regular expression is refused, and cannot block the daemon', async (t) => {
    const app = await networkApp(t)
    await app.control.createNetwork({ spec: { Name: 'a'.repeat(60), Driver: 'overlay' } })
    const before = process.cpuUsage()
    const { statusCode, body } = await app.app.inject(
      `/networks?filters=${encodeURIComponent('{"name":["^(a+)+$x"]}')}`,
    )
    assert.match(`${statusCode} ${body}`, /^400 .*invalid filter '.*': it takes too long to match/)
    assert.ok(process.cpuUsage(before).user < 5_000_000)
  })

  test('lists omit cluster networks without a manager, and host networks without an engine', async (t) => {
    const app = await networkApp(t)
    app.swarm.refusal = new SwarmError('Unavailable', 'no manager')
    assert.deepEqual(await names(app), ['local/bridge', 'local/mine', 'local/both'])
    app.swarm.refusal = undefined
    app.engine.call = () => Promise.reject(new SwarmError('Unavailable', 'gone'))
    assert.deepEqual(await names(app), ['swarm/ingress', 'swarm/web', 'swarm/both'])
  })

  test('lookup', async (t) => {
    const app = await networkApp(t)
    const get = (path: string) => outcome(app, 'GET', `/networks/${path}`)
    assert.equal(await get('web'), '200 net1')
    assert.equal(await get('net1'), '200 net1')
    assert.equal(await get('i'), '200 ingr')
    assert.equal(await get('mine'), `200 ${mine.Id}`)
    assert.equal(await get('22'), `200 ${mine.Id}`)
    assert.equal(await get('both'), '400 2 matches found based on name: network both is ambiguous')
    assert.equal(await get('both?scope=swarm'), '200 net2')
    assert.equal(await get('both?scope=local'), `200 ${both.Id}`)
    assert.equal(await get('net'), '400 2 matches found based on ID prefix: network net is ambiguous')
    assert.equal(await get('host'), '404 network host not found')
    assert.equal(await get('host?scope=swarm'), '200 host1')
    assert.equal(await get('host1'), '200 host1')
    assert.equal(await get('a/b'), '404 network a/b not found')
    assert.match(await get('web?verbose=zz'), /^400 invalid value for verbose: zz: strconv\.ParseBool/)
    assert.equal(await get('mine?verbose=1'), `200 ${mine.Id}`)
    assert.equal(app.engine.calls.at(-1)?.path, `/networks/${mine.Id}?verbose=true`)
  })

  test('a new network is created in the cluster or on the host', async (t) => {
    const app = await networkApp(t)
    const create = (body: object) => outcome(app, 'POST', '/networks/create', body)
    assert.equal(await create({ Name: 'new', Driver: 'bridge' }), `201 ${localId('9')}`)
    assert.deepEqual(app.engine.calls.at(-1), {
      method: 'POST',
      path: '/networks/create',
      body: { Name: 'new', Driver: 'bridge', CheckDuplicate: true },
    })
    assert.match(await create({ name: 'over', driver: 'overlay' }), /^201 [0-9a-z]{25}$/)
    assert.match(await create({ Name: 'sb', Driver: 'bridge', Scope: 'swarm' }), /^201 [0-9a-z]{25}$/)
    assert.equal(
      await create({ Name: 'mine', Driver: 'overlay' }),
      '409 network with name mine already exists',
    )
    assert.equal(await create({ Name: 'web', Driver: 'bridge' }), '409 network with name web already exists')
    assert.equal(
      await create({ Name: 'host', Driver: 'overlay' }),
      '409 network with name host already exists',
    )
    assert.equal(
      await create({ Name: 'none', Driver: 'overlay' }),
      '403 none is a pre-defined network and cannot be created',
    )
    app.swarm.state = { ...app.swarm.state, controlAvailable: false }
    app.swarm.refusal = new SwarmError('Unavailable', 'worker')
    assert.equal(
      await create({ Name: 'x', Driver: 'overlay' }),
      '403 Cannot create a multi-host network from a worker node. Please create the network from a manager node.',
    )
    app.swarm.state = inactive
    assert.match(
      await create({ Name: 'x', Driver: 'overlay' }),
      /^403 This node is not a swarm manager\. Use /,
    )
    assert.equal(
      await create({ Name: 'x', Driver: 'bridge', Scope: 'swarm' }),
      '403 cannot create a swarm scoped network when swarm is not active',
    )
    assert.equal(await create({ Name: 'x' }), `201 ${localId('9')}`)
  })

  test('a network of the swarm may have a plugin as its driver', async (t) => {
    const app = await networkApp(t)
    const refusals: Readonly<Record<string, string>> = {
      'acme/lan': 'configuration network "skep-none" does not exist',
      'acme/wan': 'cannot downgrade network scope for acme/wan networks',
      legacy: 'cannot downgrade network scope for legacy networks',
      off: 'plugin off found but disabled',
    }
    app.engine.respond = ({ method, path, body }) => {
      if (path === '/networks') return { status: 200, json: [] }
      if (method === 'GET') return path.startsWith('/plugins/acme%2F') ? { status: 200, json: {} } : undefined
      const { Driver, Scope } = body as { Driver: string; Scope?: string }
      // Respond as Docker 20.10 does.
      const message = Scope === 'local' ? refusals[Driver] : 'This node is not a swarm manager. Use …'
      return { status: 403, json: { message } }
    }
    const create = (Driver: string, Scope?: string) =>
      outcome(app, 'POST', '/networks/create', { Name: 'new', Driver, Scope })
    const unsupported =
      '501 networks of plugin "acme/wan" span hosts, which Skep only supports with the overlay driver'
    const legacy =
      '400 rpc error: code = InvalidArgument desc = legacy plugin legacy of type NetworkDriver is not supported in swarm mode'
    for (const scope of ['swarm', undefined]) {
      assert.equal(await create('acme/wan', scope), unsupported)
      assert.equal(await create('legacy', scope), legacy)
    }
    assert.equal(await create('off', 'swarm'), '403 plugin off found but disabled')
    assert.match(await create('acme/lan', 'swarm'), /^201 /)
    assert.equal(app.store.view.networks.by('name', 'new')[0]?.spec.Driver, 'acme/lan')
    app.swarm.state = inactive
    app.swarm.refusal = new SwarmError('Unavailable', 'no swarm')
    assert.equal(await create('acme/wan'), '403 This node is not a swarm manager. Use …')
  })

  test('network names are unique, even on older engines and on workers', async (t) => {
    const app = await networkApp(t)
    const create = (body: object) => outcome(app, 'POST', '/networks/create', body)
    // Clients omit `CheckDuplicate` since API 1.44, and older clients may set it to false.
    for (const sent of [{}, { checkduplicate: false }]) {
      await create({ Name: 'new', ...sent })
      assert.deepEqual(app.engine.calls.at(-1)?.body, { Name: 'new', CheckDuplicate: true })
    }
    const backingNetwork = local(localId('7'), 'web.net1', {
      Labels: { 'skep.network.id': 'net1', 'skep.network.name': 'web' },
    })
    app.engine.respond = () => ({ status: 200, json: [bridge, backingNetwork] })
    app.swarm.refusal = new SwarmError('Unavailable', 'This node is not a swarm manager.')
    assert.equal(await create({ Name: 'web' }), '409 network with name web already exists')
  })

  test('two simultaneous requests cannot use the same name', async (t) => {
    const app = await networkApp(t)
    const made: string[] = []
    const other = app.engine.call.bind(app.engine)
    app.engine.call = async (request) => {
      if (request.path !== '/networks/create') return other(request)
      const { Name } = request.body as { readonly Name: string }
      const isFree = !made.includes(Name)
      await new Promise(setImmediate)
      if (isFree) made.push(Name)
      const status = isFree ? 201 : 409
      return { status, headers: {}, body: Buffer.from('{}') }
    }
    const both = [1, 2].map(() => outcome(app, 'POST', '/networks/create', { Name: 'new' }))
    assert.deepEqual(await Promise.all(both), ['201', '409'])
  })

  test('removal', async (t) => {
    const app = await networkApp(t)
    await app.store.update((tx) => {
      const { id, spec, specVersion } = aService({
        id: 's1',
        spec: { Name: 's', TaskTemplate: { Networks: [{ Target: 'net1' }] } },
      })
      tx.create('services', { id, spec, specVersion })
    })
    const remove = (path: string) => outcome(app, 'DELETE', `/networks/${path}`)
    assert.equal(await remove('both'), '400 network both is ambiguous (2 matches found based on name)')
    assert.equal(await remove('net2'), '204')
    assert.equal(await remove('both'), '204')
    assert.equal(app.engine.calls.at(-1)?.path, `/networks/${both.Id}`)
    assert.equal(await remove('bridge'), '403 bridge is a pre-defined network and cannot be removed')
    assert.match(await remove('web'), /^400 .*network net1 is in use by service s1$/)
    assert.match(
      await remove('host1'),
      /^400 .*network host1 \(host\) is a swarm predefined network and cannot be removed$/,
    )
    assert.equal(await remove('zz'), '404 network zz not found')
  })

  test('prune removes unused networks of both kinds', async (t) => {
    const app = await networkApp(t)
    const filters = encodeURIComponent('{"label!":["tier"]}')
    const response = await app.app.inject({ method: 'POST', url: `/networks/prune?filters=${filters}` })
    assert.equal(response.body, '{"NetworksDeleted":["both","mine"]}\n')
    assert.equal(app.engine.calls.at(-1)?.path, `/networks/prune?filters=${filters}`)
    assert.deepEqual(
      app.store.view.networks.list().map(({ id }) => id),
      ['host1', 'ingr', 'net1'],
    )
    await app.app.inject({ method: 'POST', url: '/networks/prune' })
    const backingNetworks = encodeURIComponent('{"label!":["skep.network.id"]}')
    assert.equal(app.engine.calls.at(-1)?.path, `/networks/prune?filters=${backingNetworks}`)
    assert.match(
      await outcome(app, 'POST', '/networks/prune?filters=%7B%22until%22%3A%5B%22zz%22%5D%7D'),
      /^400 /,
    )
  })

  test('an engine network that implements a cluster network is shown as that cluster network', async (t) => {
    const app = await networkApp(t)
    const backingNetwork = (digit: string, id: string, name: string) =>
      local(localId(digit), name, {
        Labels: { 'skep.network.id': id, 'skep.network.name': name, tier: 'x' },
        Containers: { c1: { Name: 'web.1' } },
      })
    const web = backingNetwork('7', 'net1', 'web')
    const networks = [bridge, web, backingNetwork('8', 'gone', 'former')]
    app.engine.respond = ({ path }) => {
      if (path === '/networks') return { status: 200, json: networks }
      return path === `/networks/${web.Id}` ? { status: 200, json: web } : undefined
    }
    assert.deepEqual(await names(app), ['swarm/ingress', 'swarm/web', 'swarm/both', 'local/bridge'])
    for (const ref of ['web', 'net1', web.Id]) {
      const shown = (await app.app.inject(`/networks/${ref}`)).json<Record<string, unknown>>()
      assert.deepEqual(
        [shown['Id'], shown['Driver'], shown['Containers']],
        ['net1', 'overlay', web.Containers],
      )
    }
    assert.equal(await outcome(app, 'DELETE', `/networks/${web.Id}`), '204')

    // A worker knows only the cluster networks that exist on its engine.
    app.swarm.refusal = new SwarmError('Unavailable', 'This node is not a swarm manager.')
    assert.deepEqual(await names(app), ['local/bridge', 'swarm/web', 'swarm/former'])
    const [, seen] = (await app.app.inject('/networks')).json<{ Driver: string; Labels: object }[]>()
    assert.deepEqual([seen?.Driver, seen?.Labels], ['overlay', { tier: 'x' }])
    assert.equal(await outcome(app, 'DELETE', '/networks/web'), '503 This node is not a swarm manager.')
  })

  /** Records which containers the routes connect and update. */
  function attachTo(app: TestApp): string[] {
    const told: string[] = []
    app.swarm.attachments = {
      connect(container, network, { Aliases }) {
        told.push(['connect', container, network, ...(Aliases ?? [])].join(' '))
        return Promise.resolve(network === 'web')
      },
      update(container, act) {
        told.push(`update ${container}`)
        return act()
      },
      build: () => Promise.resolve(false),
      create: () => Promise.resolve(undefined),
      start: () => Promise.resolve(undefined),
      releaseStopped: () => Promise.resolve(0),
      getNetworks: () => [],
    }
    return told
  }

  test('the engine connects containers to its own networks, and rejects bad requests', async (t) => {
    const app = await networkApp(t)
    const told = attachTo(app)
    const connect = async (network: string, payload: object) =>
      (await app.app.inject({ method: 'POST', url: `/v1.30/networks/${network}/connect`, payload })).body
    assert.equal(await connect('mine', { Container: 'c' }), 'from the engine')
    assert.deepEqual(app.engine.passed, [
      { method: 'POST', path: '/networks/mine/connect', apiVersion: '1.30', body: '{"Container":"c"}' },
    ])
    assert.equal(await connect('nosuch', { Container: 'c' }), 'from the engine')
    assert.equal(await connect('web', { Container: 'c', EndpointConfig: { Aliases: 5 } }), 'from the engine')
    assert.equal(await connect('web', { Container: 'c', EndpointConfig: { Aliases: ['db'] } }), '')
    assert.deepEqual(told, ['connect c mine', 'connect c nosuch', 'connect c web db'])
  })

  test('a container can be disconnected from a cluster network by name, by ID, or by the ID in lists', async (t) => {
    const app = await networkApp(t)
    const told = attachTo(app)
    const id = 'q3n8v0s5k7m2x9c4b6z1a8d5f'
    const Labels = { 'skep.network.id': id, 'skep.network.name': 'web' }
    const backingNetwork = local(localId('7'), 'web.7', { Labels })
    app.engine.respond = ({ method }) => ({
      status: 200,
      json: method === 'GET' ? [bridge, backingNetwork] : undefined,
    })
    for (const ref of ['web', id, id.slice(0, 12)]) {
      app.engine.calls.length = 0
      assert.equal(
        await outcome(app, 'POST', `/networks/${ref}/disconnect`, { Container: 'box' }),
        '200',
        ref,
      )
      const { path, body } = app.engine.calls.at(-1) ?? {}
      assert.deepEqual([path, body], [`/networks/${backingNetwork.Id}/disconnect`, { Container: 'box' }], ref)
    }
    assert.deepEqual(told, ['update box', 'update box', 'update box'])
  })

  test('a container is disconnected from the fallback bridge that it is still on, not from its successor', async (t) => {
    const app = await networkApp(t)
    attachTo(app)
    const Labels = { 'skep.network.id': 'net1', 'skep.network.name': 'web' }
    const backingNetworks = [
      local(localId('7'), 'web', { Labels }),
      local(localId('8'), 'web.net1', { Labels, Driver: driverName }),
    ]
    for (const { Id, Name } of backingNetworks) {
      const container = {
        Id: 'box',
        State: { Status: 'running', Running: true, Pid: 7, ExitCode: 0, Error: '', StartedAt: '' },
        Config: { Image: 'busybox', Tty: false },
        NetworkSettings: { Networks: { bridge: {}, [Name]: {} } },
      }
      app.engine.respond = ({ method, path }) => ({
        status: 200,
        json:
          method !== 'GET'
            ? undefined
            : path.startsWith('/networks')
              ? [bridge, ...backingNetworks]
              : container,
      })
      assert.equal(await outcome(app, 'POST', '/networks/web/disconnect', { Container: 'box' }), '200')
      assert.equal(app.engine.calls.at(-1)?.path, `/networks/${Id}/disconnect`)
    }
  })

  test('a manager shows the members of a cluster network on all nodes', async (t) => {
    const app = await networkApp(t)
    const status = (containerId: string) => ({
      state: TaskState.Running,
      timestampMs: 0,
      message: 'started',
      container: { containerId, pid: 1, exitCode: 0 },
    })
    const own = activeManager.nodeId
    await app.store.update((tx) => {
      const ipam = (third: number) => ({
        driver: 'default',
        configs: [{ subnet: `10.0.${third}.0/28`, gateway: `10.0.${third}.1` }],
      })
      tx.update('networks', 'net1', { ipam: ipam(1) })
      tx.update('networks', 'ingr', { ipam: ipam(0) })
      tx.create('nodes', newObject(aNode({ id: own, managerAddr: '10.99.0.9:2377' })))
      tx.create('nodes', newObject(aNode({ id: 'other', dataPath: { addr: '10.99.1.3' } })))
      const ports = [{ TargetPort: 80, PublishedPort: 8080, Protocol: 'tcp', PublishMode: 'ingress' }]
      const virtualIPs = [
        { networkId: 'ingr', addr: '10.0.0.2/28' },
        { networkId: 'net1', addr: '10.0.1.2/28' },
      ]
      const spec = { Name: 'site', TaskTemplate: { Networks: [{ Target: 'net1' }] } }
      tx.create('services', newObject(aService({ id: 's', spec, endpoint: { spec: {}, ports, virtualIPs } })))
      for (const [slot, nodeId] of [own, 'other'].entries())
        tx.create(
          'tasks',
          newObject(
            aTask({
              id: `t${slot}`,
              slot: slot + 1,
              serviceId: 's',
              serviceAnnotations: { name: 'site', labels: {} },
              nodeId,
              status: status(`c${slot}`),
              networks: [
                { networkId: 'ingr', addresses: [`10.0.0.${slot + 3}/28`], aliases: [] },
                {
                  networkId: 'net1',
                  addresses: [`10.0.1.${slot + 3}/28`, `fd00::${slot + 3}/64`],
                  aliases: [],
                },
              ],
            }),
          ),
        )
    })
    const inspect = async (path: string) =>
      (await app.app.inject(`/networks/${path}`)).json<Record<string, unknown>>()
    const web = await inspect('web')
    assert.deepEqual(web['Containers'], {
      c0: {
        Name: 'site.1.t0',
        EndpointID: '',
        MacAddress: '02:42:0a:00:01:03',
        IPv4Address: '10.0.1.3/28',
        IPv6Address: 'fd00::3/64',
      },
    })
    assert.deepEqual(web['Peers'], [
      { Name: own.slice(0, 12), IP: '10.99.0.9' },
      { Name: 'other', IP: '10.99.1.3' },
    ])
    assert.deepEqual(web['Status'], {
      IPAM: { Subnets: { '10.0.1.0/28': { IPsInUse: 6, DynamicIPsAvailable: 10 } } },
    })
    assert.equal(web['Services'], undefined)
    assert.equal((await app.app.inject('/v1.51/networks/web')).json<{ Status?: object }>().Status, undefined)
    const info = (address: string, host: string, slot: number) => ({
      Name: `site.${slot + 1}.t${slot}`,
      EndpointID: '',
      EndpointIP: address,
      Info: { 'Host IP': host },
    })
    assert.deepEqual((await inspect('ingress?verbose=true'))['Services'], {
      site: {
        VIP: '10.0.0.2',
        Ports: ['Target: 80, Publish: 8080'],
        LocalLBIndex: 0,
        Tasks: [info('10.0.0.3', '10.99.0.9', 0), info('10.0.0.4', '10.99.1.3', 1)],
      },
    })
  })

  test('docker info warns about networks that are running out of addresses', async (t) => {
    const app = await networkApp(t)
    const join = (id: string) =>
      app.store.update((tx) => {
        const networks = [{ networkId: 'net1', addresses: [`10.0.1.${id}/29`], aliases: [] }]
        tx.create('tasks', newObject(aTask({ id, networks })))
      })
    await app.store.update((tx) => {
      tx.create('clusters', {
        id: 'c',
        spec: { Name: 'default' },
        rootCa: { certPem: '', lastForcedRotation: 0 },
        joinTokens: { worker: '', manager: '' },
        defaultAddressPools: null,
        subnetSize: 24,
        dataPathPort: 4789,
        blacklistedCertificates: {},
      })
      const configs = [{ subnet: '10.0.1.0/29', gateway: '10.0.1.1' }]
      tx.update('networks', 'net1', { ipam: { driver: 'default', configs } })
    })
    app.engine.respond = () => ({ status: 200, json: {} })
    const warnings = async () =>
      (await app.app.inject('/info')).json<{ Warnings: string[] | null }>().Warnings ?? []
    for (const id of ['2', '3', '4', '5']) await join(id)
    assert.ok(!(await warnings()).some((text) => text.includes('network web')))
    await join('6')
    assert.ok(
      (await warnings()).includes(
        'WARNING: network web has less than a tenth of its addresses left. Move services to a larger network.',
      ),
    )
  })

  test('users are warned if no node supports overlay networks', async (t) => {
    const app = await networkApp(t)
    const create = async (url: string, body: object) =>
      (await app.app.inject({ method: 'POST', url, headers: json, payload: JSON.stringify(body) })).json<{
        Warning?: string
        Warnings?: readonly string[] | null
      }>()
    const service = (Name: string, Networks: object[]) => ({
      Name,
      TaskTemplate: { ContainerSpec: { Image: 'busybox' }, Networks },
    })
    const network = (Name: string) => create('/networks/create', { Name, Driver: 'overlay' })
    await app.store.update((tx) => tx.create('nodes', newObject(aNode({ id: 'a' }))))
    assert.equal((await network('alone')).Warning, '')
    const dataPath = { addr: '', problem: 'not root' }
    await app.store.update((tx) => tx.create('nodes', newObject(aNode({ id: 'b', dataPath }))))
    const warning =
      'no node can carry traffic to other nodes (b: not root): containers reach each other only on the same node, and ports published in ingress mode do not answer'
    assert.equal((await network('two')).Warning, warning)
    const joining = [{ Target: 'web' }]
    assert.deepEqual((await create('/services/create', service('one', joining))).Warnings, [warning])
    assert.equal((await create('/services/create', service('plain', []))).Warnings, null)
    await app.store.update((tx) => tx.update('nodes', 'b', { dataPath: { addr: '' } }))
    assert.equal((await create('/services/create', service('other', joining))).Warnings, null)
  })
})

test("a task shows the options of its network's driver and of its IPAM driver", () => {
  const spec = { Driver: 'overlay', Options: { c: 'd' }, IPAM: { Options: { a: 'b' } } }
  const text = encodeAttachedNetwork(aNetwork({ id: 'one', spec, ipam: { driver: 'default', configs: [] } }))
  assert.ok(text.includes('"DriverConfiguration":{"Name":"overlay","Options":{"c":"d"}}'), text)
  const options = '{"com.docker.network.ipam.serial":"true","a":"b"}'
  assert.ok(text.endsWith(`"IPAMOptions":{"Driver":{"Name":"default","Options":${options}}}}`), text)
})
