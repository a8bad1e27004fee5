import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import type { Programs } from '../../../../src/worker/dataplane/apply/programs.js'
import { driverOptions, NetworkPlugin } from '../../../../src/worker/dataplane/attach/index.js'
import { request } from '../../../lib/http-client.js'
import { MemoryDataPath } from '../../../lib/memory-data-path.js'
import { dualStackNetwork } from '../../../lib/network-tables.js'
import { SimulatedEnv } from '../../../lib/simulated-env.js'

const network = { ...dualStackNetwork, id: 'swarmnet1234567' }

describe('the network driver for Docker', () => {
  let dir = ''
  let dataPath: MemoryDataPath
  let plugin: NetworkPlugin
  let commands: string[]
  /** The output that the fake `ss` returns. */
  let listeners = ''

  const programs: Programs = {
    run(program, args) {
      commands.push([program, ...args].join(' '))
      return Promise.resolve(program === 'ss' ? listeners : '')
    },
  }
  const startPlugin = async () => {
    plugin = await NetworkPlugin.start({
      env: new SimulatedEnv(),
      dataPath,
      programs,
      socketPath: join(dir, 'skep.sock'),
      recordsPath: join(dir, 'networks.json'),
    })
  }
  const call = async (name: string, body: object = {}) => {
    const reply = await request({ socketPath: join(dir, 'skep.sock') }, 'POST', `/${name}`, { body })
    return JSON.parse(reply.text) as Record<string, unknown>
  }
  const driver = (name: string, body: object) => call(`NetworkDriver.${name}`, body)

  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), 'skep-driver-'))
    dataPath = new MemoryDataPath()
    commands = []
    listeners = ''
    await startPlugin()
    const generic = (options: object) => ({ 'com.docker.network.generic': options })
    await driver('CreateNetwork', {
      NetworkID: 'overlay',
      Options: generic(driverOptions({ kind: 'overlay', network })),
    })
    await driver('CreateNetwork', {
      NetworkID: 'gateway',
      Options: generic(driverOptions({ kind: 'gateway' })),
    })
  })
  afterEach(async () => {
    await plugin.stop()
    rmSync(dir, { recursive: true, force: true })
  })

  const overlayEnd = { NetworkID: 'overlay', EndpointID: 'end1' }
  const gatewayEndpoint = { NetworkID: 'gateway', EndpointID: 'gateway1' }
  const joinOverlay = async () => {
    const created = await driver('CreateEndpoint', {
      ...overlayEnd,
      Interface: { Address: '10.0.2.11/24', AddressIPv6: 'fd00:2::11/64', MacAddress: '' },
      Options: { 'skep.task': 'task1', 'skep.dns': '10.9.9.9,10.9.9.8', 'com.docker.network.portmap': null },
    })
    return { created, joined: await driver('Join', { ...overlayEnd, SandboxKey: '/ns/1', Options: null }) }
  }
  const joinGatewayEndpoint = async () => {
    await driver('CreateEndpoint', {
      ...gatewayEndpoint,
      Interface: { Address: '242.0.0.2/16', AddressIPv6: '' },
    })
    return driver('Join', { ...gatewayEndpoint, SandboxKey: '/ns/1' })
  }
  const publish = (...ports: object[]) =>
    driver('ProgramExternalConnectivity', {
      ...gatewayEndpoint,
      Options: { 'com.docker.network.portmap': ports },
    })

  it('identifies itself as a network driver', async () => {
    assert.deepEqual(await call('Plugin.Activate'), { Implements: ['NetworkDriver'] })
    assert.deepEqual(await driver('GetCapabilities', {}), { Scope: 'local', ConnectivityScope: 'global' })
  })

  it('gives a container an interface whose traffic goes to the gateway', async () => {
    const { created, joined } = await joinOverlay()
    assert.deepEqual(created, { Interface: { MacAddress: '02:42:0a:00:02:0b' } })
    const { InterfaceName, ...rest } = joined as { InterfaceName: { SrcName: string; DstPrefix: string } }
    assert.equal(InterfaceName.DstPrefix, 'eth')
    assert.deepEqual(rest, {
      StaticRoutes: [
        { Destination: '10.0.2.1/32', RouteType: 1 },
        { Destination: '10.0.2.0/25', RouteType: 0, NextHop: '10.0.2.1' },
        { Destination: '10.0.2.128/25', RouteType: 0, NextHop: '10.0.2.1' },
        { Destination: 'fd00:2::1/128', RouteType: 1 },
        { Destination: 'fd00:2::/65', RouteType: 0, NextHop: 'fd00:2::1' },
        { Destination: 'fd00:2:0:0:8000::/65', RouteType: 0, NextHop: 'fd00:2::1' },
      ],
    })
    const { device = '', ...endpoint } = dataPath.attached.get('end1') ?? {}
    assert.deepEqual(endpoint, {
      id: 'end1',
      networkId: network.id,
      sandbox: '/ns/1',
      taskId: 'task1',
      dnsServers: ['10.9.9.9', '10.9.9.8'],
      hasEngineResolver: true,
      mac: '02:42:0a:00:02:0b',
      addresses: ['10.0.2.11', 'fd00:2::11'],
    })
    assert.deepEqual(commands, [
      `ip link add name ${device} mtu 1450 netns sk-swarmnet1234 up type veth peer name ${InterfaceName.SrcName} mtu 1450`,
    ])
  })

  it('returns the address itself if the engine has none', async () => {
    const created = await driver('CreateEndpoint', {
      ...overlayEnd,
      Interface: { Address: '', AddressIPv6: '', MacAddress: '' },
      Options: { 'skep.task': 'task1', 'skep.address': '10.0.2.12/24' },
    })
    assert.deepEqual(created, { Interface: { Address: '10.0.2.12/24', MacAddress: '02:42:0a:00:02:0c' } })
    await driver('Join', { ...overlayEnd, SandboxKey: '/ns/1' })
    assert.deepEqual(dataPath.attached.get('end1')?.addresses, ['10.0.2.12'])
  })

  it('finds the task of a gateway endpoint through the container’s other endpoint', async () => {
    await joinOverlay()
    const { Gateway } = await joinGatewayEndpoint()
    assert.equal(Gateway, '242.0.0.1')
    const { taskId, networkId, dnsServers, device } = dataPath.attached.get('gateway1') ?? {}
    assert.deepEqual(
      { taskId, networkId, dnsServers },
      {
        taskId: 'task1',
        networkId: 'gateway',
        dnsServers: ['10.9.9.9', '10.9.9.8'],
      },
    )
    assert.match(device ?? '', /^skg/, 'firewall rules recognize gateway endpoints by this prefix')
  })

  it('accepts repeated requests, and requests for missing objects', async () => {
    const { joined } = await joinOverlay()
    const before = commands.length
    assert.deepEqual(await driver('Join', { ...overlayEnd, SandboxKey: '/ns/1' }), joined)
    assert.equal(commands.length, before, 'the interface of a running container stays')
    for (const name of ['Leave', 'Leave', 'DeleteEndpoint', 'DeleteEndpoint', 'RevokeExternalConnectivity']) {
      assert.deepEqual(await driver(name, overlayEnd), {})
    }
    assert.equal(dataPath.attached.size, 0)
    assert.match(
      String((await driver('Join', { ...overlayEnd, SandboxKey: '/ns/1' }))['Err']),
      /end1 is not known/,
    )
    for (const NetworkID of ['overlay', 'overlay', 'other']) {
      assert.deepEqual(await driver('DeleteNetwork', { NetworkID }), {})
    }
    assert.equal(dataPath.open.size, 0)
  })

  it('remembers networks and containers when skepd restarts', async () => {
    await joinOverlay()
    await plugin.stop()
    // After a reboot the kernel has nothing, but the engine starts its containers again.
    dataPath.open.clear()
    await startPlugin()
    assert.deepEqual(await driver('Leave', overlayEnd), {})
    assert.match(commands.at(-1) ?? '', /^ip -n sk-swarmnet1234 link delete dev sko/)
    await joinOverlay()
    assert.deepEqual([...dataPath.open.keys()], [network.id])
  })

  it('publishes host ports, and refuses those in use', async () => {
    await joinOverlay()
    await joinGatewayEndpoint()
    listeners =
      'tcp LISTEN 0 128 0.0.0.0:8080 0.0.0.0:* users:(("web",pid=1,fd=3))\nudp UNCONN 0 0 [::]:53 [::]:*\n'
    const web = { Proto: 6, Port: 80, HostIP: '' }
    const { Err } = await publish({ ...web, HostPort: 8080, HostPortEnd: 8080 })
    assert.equal(Err, 'Bind for 0.0.0.0:8080 failed: port is already allocated')
    await publish({ ...web, HostPort: 8080, HostPortEnd: 8081 }, { Proto: 17, Port: 53, HostPort: 8080 }, web)
    const ports = dataPath.attached.get('gateway1')?.hostPorts ?? []
    assert.deepEqual(ports.slice(0, 2), [
      { protocol: 'tcp', containerPort: 80, hostPort: 8081 },
      { protocol: 'udp', containerPort: 53, hostPort: 8080 },
    ])
    assert.ok((ports[2]?.hostPort ?? 0) >= 32768)
    await driver('RevokeExternalConnectivity', gatewayEndpoint)
    assert.equal(dataPath.attached.get('gateway1')?.hostPorts, undefined)
  })

  it('refuses unknown requests with a reason', async () => {
    const cases: readonly [name: string, body: object, message: RegExp][] = [
      ['NetworkDriver.CreateNetwork', { NetworkID: 'x', Options: {} }, /only skepd can create/],
      [
        'NetworkDriver.CreateNetwork',
        { NetworkID: 5 },
        /CreateNetwork that Skep does not understand: \/NetworkID/,
      ],
      [
        'NetworkDriver.CreateEndpoint',
        { NetworkID: 'x', EndpointID: 'y' },
        /network x is not known to skepd/,
      ],
      ['NetworkDriver.Dance', {}, /has no NetworkDriver.Dance/],
      ['constructor', {}, /has no constructor/],
    ]
    for (const [name, body, message] of cases) assert.match(String((await call(name, body))['Err']), message)
  })

  it('does not take over a socket that another process serves', async () => {
    await assert.rejects(startPlugin(), /another process serves/)
    assert.deepEqual(await call('Plugin.Activate'), { Implements: ['NetworkDriver'] })
  })
})
