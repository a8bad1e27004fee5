import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { systemFiles } from '../../../../src/env/system-files.js'
import { silentLog } from '../../../../src/env/log.js'
import type {
  DataPathEndpoint,
  DataPathNode,
  NetworkTable,
} from '../../../../src/model/networks/data-path.js'
import { SwarmError } from '../../../../src/model/errors.js'
import { hostKernel } from '../../../../src/worker/dataplane/apply/host-kernel.js'
import { Firewalld } from '../../../../src/worker/dataplane/apply/firewalld.js'
import { NamespaceFile } from '../../../../src/worker/dataplane/apply/namespace-file.js'
import { Namespace } from '../../../../src/worker/dataplane/apply/namespace.js'
import { CommandError } from '../../../../src/worker/dataplane/apply/command-runner.js'
import { NetworkPlugin } from '../../../../src/worker/dataplane/attach/index.js'
import { vethNames } from '../../../../src/worker/dataplane/attach/veth.js'
import { KernelDataPath } from '../../../../src/worker/dataplane/dataplane.js'
import { DnsSupervisor } from '../../../../src/worker/dataplane/dns/supervisor.js'
import { Tunnel } from '../../../../src/worker/dataplane/encryption/tunnel.js'
import type { LocalEndpoint } from '../../../../src/worker/dataplane/local-endpoint.js'
import { lockHostNetwork, NodeNetwork } from '../../../../src/worker/dataplane/node-network.js'
import { Parts } from '../../../../src/worker/dataplane/parts.js'
import { emptyNamespace } from '../../../../src/worker/dataplane/plan/desired.js'
import { claimKey, type HostPortClaim } from '../../../../src/worker/dataplane/plan/published.js'
import { hostMac } from '../../../../src/worker/dataplane/plan/uplink.js'
import { PortBinder } from '../../../../src/worker/dataplane/ports/binder.js'
import { Ipv6Proxy } from '../../../../src/worker/dataplane/ports/ipv6-proxy.js'
import { DriftWatch } from '../../../../src/worker/dataplane/watch/drift-watch.js'
import { dualStackGateway, gatewaySettings } from '../../../lib/network/gateway.js'
import { endpoint, networkTable, networkTables, service } from '../../../lib/fakes/network-tables.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeNetlink } from './fake-netlink.js'
import { fakeRoot } from './fake-root.js'
import { aConnection, aDevice, ScriptedKernel } from './scripted-kernel.js'

const table = networkTable(
  { id: 'web' },
  [2, 3].map((at) => endpoint(`t${at}`, [`10.0.1.${at}`], { nodeId: `node-${at}`, serviceId: 'api' })),
  [service('api', ['10.0.1.100'])],
)
const { network } = table
const nodes = new Map(
  [1, 2, 3].map((index) => [`node-${index}`, { id: `node-${index}`, index, addr: `192.0.2.${index}` }]),
)
const tables = { ...networkTables([table]), nodes }
const local: LocalEndpoint = {
  id: 'e1',
  networkId: 'web',
  sandbox: 's',
  device: 'sko1',
  mac: '02:42:0a:00:01:09',
  addresses: ['10.0.1.9'],
}

/** A data path whose commands reach no kernel. Each namespace has the devices `sko1` and `skg1`. */
async function aHost(
  t: TestContext,
  { hasDns = false, wireguard = false, ipv6 = false, broadcast = false } = {},
) {
  t.mock.method(NamespaceFile.prototype, 'ensure', () => Promise.resolve('found'))
  t.mock.method(NamespaceFile.prototype, 'exists', () => true)
  // This would look for the namespaces of the machine.
  t.mock.method(Parts.prototype, 'removeOthers', () => Promise.resolve())
  const env = new SimulatedEnv()
  const stateDir = mkdtempSync(join(tmpdir(), 'skep-dataplane-'))
  const kernel = new ScriptedKernel({
    '-j addr show': JSON.stringify([{ ifname: 'eth0', mtu: 9000, addr_info: [{ local: '192.0.2.1' }] }]),
  })
  kernel.links = [aDevice('sko1'), aDevice('skg1'), aDevice('docker_gwbridge', hostMac)]
  // Nothing subscribes to the kernel's notifications, so each sweep compares all parts.
  t.mock.method(DriftWatch.prototype, 'observe', () => undefined)
  const facts = { ipv6, idleTimeouts: true, broadcast, wireguard: undefined }
  const release = t.mock.fn()
  const dns = new DnsSupervisor(env, stateDir)
  const dnsUpdate = t.mock.method(dns, 'update', () => Promise.resolve())
  const start = async () => {
    const tunnel = await Tunnel.open({ env, kernel, kind: wireguard ? 'kernel' : undefined })
    const started = new KernelDataPath(
      { env, addr: '', stateDir, ...(hasDns && { dns }) },
      kernel,
      facts,
      tunnel,
      release,
    )
    t.after(() => started.close())
    await started.start()
    return started
  }
  const dataPath = await start()
  t.after(() => rmSync(stateDir, { recursive: true }))
  await dataPath.setTables(tables)
  return { env, kernel, stateDir, release, dataPath, start, dns, dnsUpdate }
}

test('networks and endpoints reach the kernel, survive a restart, and end with the swarm', async (t) => {
  const { kernel, stateDir, release, dataPath, start } = await aHost(t)
  assert.deepEqual([dataPath.description, dataPath.mtu(network)], [{ addr: '' }, 8950])
  await assert.rejects(dataPath.attach(local), /network web is not open/)
  await dataPath.openNetwork(network)
  assert.equal(kernel.take(/^sk-web: add link vx0 .* id 4097 dstport 4789 local 192.0.2.1/).length, 1)
  await dataPath.attach(local)
  assert.match(kernel.take().join(), /set route 10.0.1.9\/32 table main dev sko1/)
  await dataPath.setTables(tables)
  assert.deepEqual(kernel.take(), [])
  await Promise.all([dataPath.close(), dataPath.close()])
  assert.equal(release.mock.callCount(), 1)

  const next = await start()
  assert.deepEqual([next.networks(), next.endpoints()], [[network], [local]])
  await next.remove()
  assert.deepEqual(kernel.take(/netns del|delete table/).length, 3)
  assert.deepEqual([next.networks(), next.endpoints(), readdirSync(stateDir)], [[], [], []])
  assert.deepEqual([await next.reconcile(), kernel.take()], [[], []])
})

test("a container's address in the gateway network gives way to the engine's, and follows a new subnet", async (t) => {
  const { kernel, dataPath } = await aHost(t)
  kernel.links = [...kernel.links, aDevice('uplink'), aDevice('skgweb')]
  await dataPath.openGateway(gatewaySettings())
  await dataPath.openNetwork(network)
  const readAddress = () =>
    dataPath
      .endpoints()
      .find(({ id }) => id === local.id)
      ?.gatewayAddresses?.join() ?? ''
  await dataPath.attach(local, true)
  const first = readAddress()
  assert.match(
    kernel.take().join('\n'),
    new RegExp(`^sk-gateway: set route ${first}/32 table main dev skgweb`, 'm'),
  )

  await dataPath.attach({
    ...local,
    id: 'g',
    networkId: 'gateway',
    sandbox: 'other',
    device: 'skg1',
    addresses: [first],
  })
  assert.match(readAddress(), /^172\.18\./)
  assert.notEqual(readAddress(), first)

  await dataPath.detach('g')
  await dataPath.openGateway(gatewaySettings(['10.99.0.0/24']))
  assert.match(readAddress(), /^10\.99\.0\./)
})

test("a container's start reads no namespace in full", async (t) => {
  const { kernel, dataPath } = await aHost(t)
  kernel.links = [...kernel.links, aDevice('uplink'), aDevice('skgweb')]
  await dataPath.openGateway(gatewaySettings())
  await dataPath.openNetwork(network)
  kernel.take()
  const endpoint = await dataPath.attach(local, true)
  await dataPath.updateMtus([endpoint])
  assert.deepEqual(kernel.take(/: list/), [
    'sk-gateway: list links',
    'sk-web: list links',
    `${local.sandbox}: list routes`,
  ])
})

test('a network without IPv6 leaves the default route to a gateway network that has it', async (t) => {
  const { dataPath } = await aHost(t)
  await dataPath.openGateway(dualStackGateway.settings)
  await dataPath.openNetwork(network)
  assert.deepEqual(await dataPath.attach(local, true), local)
})

test('an endpoint without an interface is refused, and a detached one loses its route', async (t) => {
  const { kernel, dataPath } = await aHost(t)
  await dataPath.openGateway(gatewaySettings())
  await dataPath.openNetwork(network)
  await dataPath.attach(local)
  await dataPath.detach('e1')
  assert.match(kernel.take().join(), /delete route 10.0.1.9/)
  await dataPath.attach(local)
  const deleteDevice = t.mock.fn(() => Promise.resolve())
  for (const id of ['e1', 'unknown']) await dataPath.detach(id, deleteDevice)
  assert.deepEqual([deleteDevice.mock.callCount(), dataPath.endpoints()], [1, []])

  kernel.outputs['dev sko2'] = new Error('no such device')
  await assert.rejects(dataPath.attach({ ...local, device: 'sko2' }), /interface sko2 does not exist/)
  assert.deepEqual(dataPath.endpoints(), [])
  await dataPath.closeNetwork('web')
  assert.deepEqual(kernel.take(/netns del/), ['ip netns del sk-web'])
  await dataPath.closeNetwork('web')
  assert.deepEqual(kernel.take(), [])
})

test('a silent peer gets no new connections, and those that wait for it are deleted once', async (t) => {
  const { kernel, dataPath } = await aHost(t)
  await dataPath.openGateway(gatewaySettings())
  await dataPath.openNetwork(network)
  kernel.take()
  kernel.tracked = [aConnection('SYN_SENT', '10.0.1.2')]
  await dataPath.setSilentPeers(new Set(['node-2']))
  assert.match(kernel.take().join(), /dnat ip to 10.0.1.3\n.*sk-web: forget SYN_SENT 10.0.1.2/s)
  await dataPath.setSilentPeers(new Set(['node-2']))
  assert.deepEqual(kernel.take(), [])
})

test('a network that cannot be opened is closed again, and reported until it opens', async (t) => {
  const { kernel, dataPath } = await aHost(t)
  await assert.rejects(
    dataPath.openNetwork({ ...network, encrypted: true }),
    /network web: .* need WireGuard/,
  )
  kernel.outputs['add link vx0'] = new Error('refused')
  await assert.rejects(dataPath.openNetwork(network), /network web: cannot add link vx0 .*: refused/)
  const failures = [{ networkId: 'web', what: dataPath.failures[0]?.what }]
  assert.match(failures[0]?.what ?? '', /^cannot set up network web: .*: refused$/)
  assert.deepEqual(
    [dataPath.networks(), dataPath.failures, await dataPath.diff('web')],
    [[], failures, failures],
  )
  assert.deepEqual(await dataPath.diff('other'), [])
  kernel.outputs['add link vx0'] = ''
  await dataPath.openNetwork(network)
  assert.deepEqual(dataPath.failures, [])
})

test('without notifications, a sweep finds and repairs what the kernel has lost', async (t) => {
  const { env, kernel, dataPath } = await aHost(t)
  await dataPath.openNetwork(network)
  await dataPath.openGateway(gatewaySettings())
  assert.ok(
    (await dataPath.diff()).some(
      ({ networkId, what }) => networkId === 'web' && what.startsWith('missing link vx0'),
    ),
  )
  assert.equal(dataPath.repaired, 0)
  for (let sweep = 0; sweep < 2; sweep++) {
    kernel.take()
    await env.advanceAsync(sweep === 0 ? 0 : 5000)
    assert.equal(kernel.take(/add link (vx0|uplink)/).length, 2)
  }
  assert.ok(dataPath.repaired > 0)
  await dataPath.close()
  await env.advanceAsync(600_000)
  assert.deepEqual(kernel.take(), [])
})

test('a device is deleted also if its part is unknown, and a known part forgets its entries', async () => {
  const kernel = new ScriptedKernel()
  kernel.links = [aDevice('sko1', hostMac)]
  let routes = [{ destination: '10.0.1.9/32', family: 4 as const, device: 'sko1' }]
  const observer = { observe: () => undefined, forget: () => undefined }
  const parts = new Parts(
    new SimulatedEnv(),
    kernel,
    () => Promise.resolve({ ...emptyNamespace, routes }),
    observer,
  )
  let deletions = 0
  const deleteDevice = () => parts.deleteDevice('host', local.device, () => Promise.resolve(void deletions++))
  await deleteDevice()
  await parts.apply(['host'])
  await deleteDevice()
  routes = []
  await parts.apply(['host'])
  assert.deepEqual([deletions, kernel.take(/delete route/)], [2, []])
})

const gateway: LocalEndpoint = {
  ...local,
  id: 'g1',
  networkId: 'gateway',
  taskId: 'task',
  device: 'skg1',
  addresses: ['172.18.0.3'],
}
const http = { protocol: 'tcp', hostPort: 8080, containerPort: 80 } as const

/** Reserves every port without a socket. */
const reserveAll = (t: TestContext) =>
  t.mock.method(
    PortBinder.prototype,
    'reserve',
    async (claims: readonly HostPortClaim[]) =>
      new Map(claims.map((claim) => [claimKey(claim), ['0.0.0.0']])),
  )

test('each change plans only the parts that depend on it', async (t) => {
  const { dataPath } = await aHost(t)
  await dataPath.openGateway(gatewaySettings())
  const apply = t.mock.method(Parts.prototype, 'apply')
  const withTable = (one: NetworkTable) =>
    dataPath.setTables({ ...tables, networks: new Map([['web', one]]) })
  for (const [change, parts] of [
    [() => dataPath.openNetwork(network), 'web gateway host'],
    [() => dataPath.openNetwork({ ...network }), 'web'],
    [() => dataPath.setTables(tables), ''],
    [() => withTable({ ...table, services: new Map() }), 'web'],
    [() => withTable({ ...table, endpoints: new Map() }), 'web gateway host'],
    [() => dataPath.setTables(tables), 'web gateway host'],
    [() => dataPath.setTables({ ...tables, port: 4790 }), 'web gateway host'],
    [() => dataPath.attach(local), 'web'],
    [() => dataPath.attach(gateway), 'gateway host'],
    [() => dataPath.attach({ ...local, id: 'e2', sandbox: 'other' }), 'web'],
    [() => dataPath.openGateway(gatewaySettings()), 'gateway'],
    [() => dataPath.detach('e1', () => Promise.resolve()), 'web gateway host'],
    [() => dataPath.closeNetwork('web'), 'web gateway host'],
    [() => dataPath.detach('e2'), ''],
  ] as const) {
    apply.mock.resetCalls()
    await change()
    assert.equal(apply.mock.calls.flatMap((call) => call.arguments[0]).join(' '), parts, String(change))
  }
})

for (const serving of [true, false])
  test(`the rules of a container that ${serving ? 'served go at once' : 'was drained go with a later change'}`, async (t) => {
    const { env, dataPath } = await aHost(t)
    const task = endpoint('task', local.addresses, { nodeId: 'node-1', serving })
    await dataPath.setTables({ ...networkTables([networkTable(network, [task])]), nodes })
    await dataPath.openNetwork(network)
    await dataPath.attach({ ...local, taskId: task.id })
    const apply = t.mock.method(Parts.prototype, 'apply')
    const updates = () => apply.mock.calls.filter((call) => call.arguments[0].join() === 'web').length
    await dataPath.detach(local.id, () => Promise.resolve())
    assert.equal(updates(), serving ? 1 : 0)
    await env.advanceAsync(200)
    assert.equal(updates(), 1)
  })

/** A host with a published service. `start` attaches more of its tasks, and then lets them serve. */
async function aPublishingHost(t: TestContext) {
  const reserve = reserveAll(t)
  const host = await aHost(t, { broadcast: true })
  const { dataPath } = host
  const api = service('api', ['10.0.1.100'], { ports: [{ TargetPort: 80, PublishedPort: 8080 }] })
  const tasks: DataPathEndpoint[] = []
  const send = (endpoints: readonly DataPathEndpoint[]) => {
    const both = [network, { id: 'ingress', ingress: true }].map((one) => networkTable(one, endpoints, [api]))
    return dataPath.setTables({ ...networkTables(both), nodes })
  }
  const start = async (count: number) => {
    const numbers = Array.from({ length: count }, (_, at) => 10 + tasks.length + at)
    const added = numbers.map((at) => endpoint(`t${at}`, [`10.0.1.${at}`], { serviceId: 'api' }))
    await send([...tasks, ...added.map((task) => ({ ...task, serving: false }))])
    await Promise.all(
      numbers.map(async (at) => {
        const own = { taskId: `t${at}`, sandbox: `s${at}` }
        await dataPath.attach({
          ...local,
          ...own,
          id: `e${at}`,
          device: `sko${at}`,
          addresses: [`10.0.1.${at}`],
        })
        await dataPath.attach({
          ...gateway,
          ...own,
          id: `g${at}`,
          device: `skg${at}`,
          addresses: [`172.18.0.${at}`],
        })
      }),
    )
    tasks.push(...added)
    await send(tasks)
  }
  await dataPath.openGateway(gatewaySettings())
  await dataPath.openNetwork(network)
  await start(1)
  reserve.mock.resetCalls()
  return { ...host, reserve, start }
}

for (const count of [1, 30]) {
  test(`${count} more published tasks cost 2 batches of netlink requests, 4 programs and no reservation`, async (t) => {
    const { kernel, reserve, start } = await aPublishingHost(t)
    const change = t.mock.method(kernel, 'change')
    kernel.take()
    await start(count)
    const batches = change.mock.calls.filter(({ arguments: [, operations] }) => operations.length > 0)
    const runner = kernel.take(/^[\w-]+ /)
    assert.deepEqual([batches.length, runner.length, reserve.mock.callCount()], [2, 4, 0], runner.join('\n'))
  })
}

test("ports are reserved again after the host's addresses are read, and while one is taken", async (t) => {
  const { dataPath, reserve, start } = await aPublishingHost(t)
  await dataPath.reconcile()
  assert.equal(reserve.mock.callCount(), 1)
  t.mock.getter(PortBinder.prototype, 'conditions', () => [{ text: 'taken', isFault: true }])
  await start(1)
  assert.ok(reserve.mock.callCount() > 1)
})

test("a gateway endpoint belongs to the gateway namespace, and a network's changed properties are saved", async (t) => {
  const { kernel, dataPath, start } = await aHost(t)
  await assert.rejects(dataPath.attach(gateway), /network gateway is not open/)
  await dataPath.openGateway(gatewaySettings())
  await dataPath.attach(gateway)
  await dataPath.openNetwork(network)
  assert.doesNotMatch(kernel.take(/sk-web/).join(), /skg1/)
  await dataPath.openNetwork({ ...network, name: 'renamed' })
  assert.deepEqual((await start()).networks(), [{ ...network, name: 'renamed' }])
})

test('a container is refused if another container or program has its host port', async (t) => {
  const { dataPath } = await aHost(t)
  reserveAll(t)
  await dataPath.openGateway(gatewaySettings())
  t.mock.method(PortBinder.prototype, 'problem', ({ port }: HostPortClaim) =>
    port === 22 ? 'sshd has it' : undefined,
  )
  await dataPath.attach({ ...gateway, id: 'plain' })
  let last = 10
  const attach = (id: string, ...ports: number[]) =>
    dataPath.attach({
      ...gateway,
      id,
      addresses: [`172.18.0.${last++}`],
      hostPorts: ports.map((hostPort) => ({ ...http, hostPort })),
    })
  await attach('first', 80, 81)
  await assert.rejects(attach('second', 82, 81), {
    message: 'port 81/tcp of the host: another container has it',
  })
  await assert.rejects(attach('third', 22), { message: 'port 22/tcp of the host: sshd has it' })
  await attach('fourth', 82)
  assert.deepEqual(
    dataPath.endpoints().map(({ id }) => id),
    ['plain', 'first', 'fourth'],
  )
})

test('a container gets an address only without the endpoint and the connections of its last owner', async (t) => {
  const { kernel, dataPath } = await aHost(t)
  await dataPath.openGateway(gatewaySettings())
  await dataPath.attach(gateway)
  kernel.tracked = [aConnection('SYN_SENT', gateway.addresses[0] ?? '')]
  await dataPath.attach({ ...gateway, id: 'g2', device: 'sko1' })
  assert.deepEqual([dataPath.endpoints().length, kernel.take(/sk-gateway: forget/).length], [1, 1])
  kernel.outputs['forget'] = new Error('not permitted')
  await assert.rejects(dataPath.attach(gateway), /cannot delete the old connections/)
})

test("without tables, only the same task gets an address to which an earlier skepd's ports lead", async (t) => {
  const { dataPath, start } = await aHost(t)
  await dataPath.openGateway(gatewaySettings())
  await dataPath.attach({ ...gateway, taskId: 'web', isPublished: true })
  await dataPath.close()
  const next = await start()
  await next.openGateway(gatewaySettings())
  await assert.rejects(
    next.attach({ ...gateway, id: 'g2', taskId: 'db' }),
    /ports of another container still lead/,
  )
  await next.attach({ ...gateway, id: 'g3', taskId: 'web' })
})

test('an endpoint from before a restart goes once the engine has moved its interface back to the host', async (t) => {
  const { kernel, dataPath, start } = await aHost(t)
  await dataPath.openNetwork(network)
  for (const id of ['ended', 'alive']) await dataPath.attach({ ...local, id })
  await dataPath.close()
  kernel.links = [...kernel.links, aDevice(vethNames('ended', false).inner)]
  const next = await start()
  await next.setTables(tables)
  await next.attach(local)
  assert.deepEqual(
    next.endpoints().map(({ id }) => id),
    ['alive', local.id],
  )
})

test('an endpoint is lost once a repair finds its interface deleted', async (t) => {
  const { kernel, dataPath } = await aHost(t)
  await dataPath.openNetwork(network)
  await dataPath.attach(local)
  assert.equal(dataPath.isLost(local), false)
  kernel.links = []
  await dataPath.reconcile()
  assert.equal(dataPath.isLost(local), true)
})

const disableIpv6 = '/proc/sys/net/ipv6/conf/default/disable_ipv6'

test("the host's plan follows when an administrator switches IPv6 on or off", async (t) => {
  const root = fakeRoot(t)
  const { env, kernel, dataPath } = await aHost(t, { ipv6: true })
  await dataPath.openGateway(dualStackGateway.settings)
  kernel.sysctls['net.ipv6.conf.all.forwarding'] = '0'
  const commandsAfter = async (value: string) => {
    root.write(disableIpv6, value)
    kernel.take()
    await dataPath.reconcile()
    await env.advanceAsync(0)
    return kernel.take().join('\n')
  }
  assert.doesNotMatch(await commandsAfter('1\n'), /set address fd18/)
  assert.match(
    await commandsAfter('0\n'),
    /ip6tables .* FORWARD DROP.*all.forwarding 1.*set address fd18::1/s,
  )
  assert.doesNotMatch(await commandsAfter('1\n'), /set address fd18/)
})

test('the DNS server learns of each change, and a container that gets no DNS is refused', async (t) => {
  const { dataPath, dns, dnsUpdate } = await aHost(t, { hasDns: true })
  const [removed, closed] = [t.mock.method(dns, 'remove', async () => {}), t.mock.method(dns, 'close')]
  const known = () => {
    const { tables, endpoints = [], announced = [] } = dnsUpdate.mock.calls.at(-1)?.arguments[0] ?? {}
    return [tables?.networks.size, endpoints.length, ...announced]
  }
  await dataPath.openNetwork(network)
  await dataPath.attach(local)
  await dataPath.announce('task')
  assert.deepEqual(known(), [1, 1, 'task'])
  dataPath.withdraw('task')
  await dataPath.detach('e1')
  assert.deepEqual(known(), [1, 0])
  t.mock.method(dns, 'problem', () => 'no DNS')
  t.mock.getter(dns, 'warnings', () => ['no DNS'])
  await assert.rejects(dataPath.attach(local), { message: 'no DNS' })
  assert.deepEqual(dataPath.description.warnings, ['no DNS'])
  await dataPath.remove()
  await dataPath.close()
  await dataPath.announce('late')
  await dataPath.setTables(tables)
  assert.deepEqual([known()[0], removed.mock.callCount(), closed.mock.callCount()], [undefined, 1, 1])
})

test('a container that starts again does not wait for the DNS record of its ended task', async (t) => {
  const { dataPath } = await aHost(t, { hasDns: true })
  const endpoint = { ...local, taskId: 'ended' }
  await dataPath.openNetwork(network)
  await dataPath.attach(endpoint)
  void dataPath.announce('ended')
  await dataPath.detach(endpoint.id)
  await dataPath.attach(endpoint)
  assert.deepEqual(dataPath.endpoints(), [endpoint])
})

for (const hasDns of [true, false]) {
  test(`an announcement ${hasDns ? "waits for its own task's row in the table" : 'does not wait without a DNS server'}`, async (t) => {
    const { env, dataPath } = await aHost(t, { hasDns })
    await dataPath.openNetwork(network)
    await dataPath.attach({ ...local, taskId: 'new' })
    const announced: string[] = []
    for (const id of ['new', 'other']) void dataPath.announce(id).then(() => announced.push(id))
    await settle()
    assert.deepEqual(announced.toSorted(), hasDns ? ['other'] : ['new', 'other'])
    await dataPath.close()
    await env.advanceAsync(10_000)
    assert.equal(announced.length, 2)
  })
}

test("the description has the host's keys", async (t) => {
  const { kernel, dataPath } = await aHost(t, { wireguard: true })
  const addr_info = ['192.0.2.1', '192.0.2.99'].map((local) => ({ local, scope: 'global' }))
  kernel.outputs['-j addr show'] = JSON.stringify([{ ifname: 'eth0', mtu: 1400, addr_info }])
  assert.notDeepEqual(await dataPath.reconcile(), [])
  assert.equal(dataPath.description.publicKey?.length, 44)
  kernel.take()
  await dataPath.openNetwork({ ...network, encrypted: true })
  assert.match(kernel.take().join(), /add link skwg0.*MTU skwg0 1320.*add link vx0/s)
})

test('the route to the oldest real peer decides the underlay, and a peer with an invalid address is reported', async (t) => {
  const { kernel, dataPath } = await aHost(t)
  const rows: DataPathNode[] = [
    { id: 'node-1', index: 1, addr: '198.51.100.1' },
    { id: 'young', index: 9, addr: '192.0.2.9' },
    { id: 'old', index: 4, addr: '192.0.2.4' },
    { id: 'younger', index: 10, addr: '192.0.2.10' },
    { id: 'simulated', index: 2, addr: '192.0.2.2', simulated: true },
    { id: 'bad', index: 3, addr: '::' },
  ]
  kernel.take()
  await dataPath.setTables({ ...tables, nodes: new Map(rows.map((row) => [row.id, row])) })
  assert.deepEqual(kernel.take(/route get/), ['ip -j route get 192.0.2.4'])
  const failures = [
    { networkId: 'host', what: 'no traffic goes to node bad: :: cannot be the address of another node' },
  ]
  assert.deepEqual([dataPath.failures, await dataPath.diff('web')], [failures, failures])
})

test("a failure of the host's part is reported for every network, and retried with the next change", async (t) => {
  const { kernel, dataPath } = await aHost(t)
  await dataPath.openNetwork(network)
  kernel.outputs['nft -f'] = new CommandError('nft', '', 1, 'refused')
  await assert.rejects(dataPath.setTables({ ...tables, port: 4790, networks: new Map() }), /refused/)
  await assert.rejects(dataPath.openNetwork({ ...network, id: 'new' }), /refused/)
  await assert.rejects(dataPath.openNetwork(network), /refused/)
  const failures = [
    { networkId: 'host', what: "cannot set up the host's network: nft: refused" },
    { networkId: 'web', what: 'cannot set up network web: nft: refused' },
  ]
  assert.deepEqual([new Set(await dataPath.diff()), dataPath.networks()], [new Set(failures), [network]])
  kernel.outputs['nft -f'] = ''
  await dataPath.attach(local)
  assert.deepEqual(dataPath.failures, [])
})

test("networks leave the plain path even if the host's part fails during the switch", async (t) => {
  const { kernel, dataPath } = await aHost(t, { wireguard: true })
  await dataPath.openNetwork(network)
  const encrypted = { ...tables, encryption: 'on' } as const
  kernel.take()
  kernel.outputs['sk_plain'] = new CommandError('nft', '', 1, 'refused')
  await assert.rejects(dataPath.setTables(encrypted), /refused/)
  kernel.outputs['sk_plain'] = ''
  await dataPath.setTables(encrypted)
  assert.match(kernel.take(/^sk-web: /).join(), /link vx0 .* local 243\.0\.0\.1/)
})

test('a failure to open a network is forgotten after a minute', async (t) => {
  const { env, dataPath } = await aHost(t)
  await dataPath.setTables({ ...tables, networks: new Map() })
  await assert.rejects(dataPath.openNetwork({ ...network, encrypted: true }))
  await env.advanceAsync(59_999)
  assert.equal(dataPath.failures.length, 1)
  await env.advanceAsync(1)
  assert.deepEqual(dataPath.failures, [])
})

test('a node without networks leaves the host alone, and a restarted one deletes nothing before it has tables', async (t) => {
  const { env, kernel, dataPath, start } = await aHost(t)
  await dataPath.setTables({ ...tables, networks: new Map() })
  kernel.take()
  await env.advanceAsync(10_000)
  assert.deepEqual(kernel.take(), [])
  await dataPath.openNetwork(network)
  await dataPath.close()
  const repair = t.mock.method(Namespace.prototype, 'repair')
  await (await start()).reconcile()
  assert.deepEqual(
    repair.mock.calls.map((call) => call.arguments[0].isIncomplete),
    [true, true],
  )
})

test("a change of the host's MTU reaches the networks", async (t) => {
  const { env, kernel, dataPath } = await aHost(t)
  await dataPath.openNetwork(network)
  const apply = t.mock.method(Parts.prototype, 'apply')
  for (const [mtu, parts] of [
    [9000, ['gateway', 'host']],
    [1400, ['web', 'gateway', 'host']],
  ] as const) {
    kernel.outputs['-j addr show'] = JSON.stringify([
      { ifname: 'eth0', mtu, addr_info: [{ local: '192.0.2.1' }] },
    ])
    // The sweep requests the read, which starts 100 ms later.
    await env.advanceAsync(mtu === 9000 ? 0 : 4900)
    apply.mock.resetCalls()
    await env.advanceAsync(100)
    assert.deepEqual(
      [apply.mock.calls.map((call) => call.arguments[0]), dataPath.mtu(network)],
      [[parts], mtu - 50],
    )
  }
})

test("connections to a silent peer's published tasks are deleted in the gateway namespace, and those of closed networks nowhere", async (t) => {
  const { kernel, dataPath } = await aHost(t)
  const ingress = networkTable({ id: 'ingress', ingress: true }, [...table.endpoints.values()])
  await dataPath.openGateway(gatewaySettings())
  await dataPath.setTables({ ...networkTables([table, ingress]), nodes })
  kernel.tracked = [aConnection('SYN_SENT', '241.0.0.2')]
  await dataPath.setSilentPeers(new Set(['node-2']))
  assert.deepEqual(kernel.take(/SYN_SENT/), ['sk-gateway: forget SYN_SENT 241.0.0.2:80'])
})

test('each sweep plans the host again while it has a tunnel, a port that is taken, or a broken proxy', async (t) => {
  const { env, dataPath } = await aHost(t)
  const has = { tunnel: false, port: false, proxy: false }
  t.mock.getter(Tunnel.prototype, 'isNeeded', () => has.tunnel)
  t.mock.getter(PortBinder.prototype, 'conditions', () =>
    has.port ? [{ text: 'taken', isFault: true }] : [],
  )
  t.mock.method(Ipv6Proxy.prototype, 'hasDied', async () => has.proxy)
  // Without notifications, the sweep would also compare all parts and read the host's addresses.
  t.mock.method(Parts.prototype, 'repair', async () => [])
  const doubts = t.mock.method(DriftWatch.prototype, 'invalidateHost', () => undefined)
  const apply = t.mock.method(Parts.prototype, 'apply')
  const sweep = async () => {
    for (const { mock } of [apply, doubts]) mock.resetCalls()
    await env.advanceAsync(5000)
    return apply.mock.calls.flatMap((call) => call.arguments[0])
  }
  assert.deepEqual(await sweep(), [])
  for (const reason of ['tunnel', 'port', 'proxy'] as const) {
    has[reason] = true
    const parts = reason === 'tunnel' ? ['host'] : ['gateway', 'host']
    assert.deepEqual([await sweep(), doubts.mock.callCount()], [parts, 1], reason)
    has[reason] = false
  }
  await dataPath.setTables({ ...tables, nodes: new Map([...nodes].filter(([id]) => id !== 'node-2')) })
  await sweep()
  assert.equal(doubts.mock.callCount(), 2, 'the oldest peer has left')
  t.mock.getter(Firewalld.prototype, 'problem', () => 'it hangs')
  assert.deepEqual(dataPath.failures, [{ networkId: 'host', what: 'it hangs' }])
})

test('the log reports an unusable peer once, and a change that fails in the background', async (t) => {
  const { dataPath } = await aHost(t)
  await dataPath.openNetwork(network)
  await dataPath.attach(local)
  const warn = t.mock.method(silentLog, 'warn')
  for (let round = 0; round < 2; round++)
    await dataPath.setTables({
      ...tables,
      nodes: new Map([...nodes, ['bad', { id: 'bad', index: 9, addr: '::' }]]),
    })
  t.mock.method(Namespace.prototype, 'apply', () => Promise.reject(new Error('refused')))
  await dataPath.detach('e1', () => Promise.resolve())
  await settle()
  assert.deepEqual(
    warn.mock.calls.map((call) => call.arguments[0]),
    [{ what: dataPath.failures.at(-1)?.what }, { error: 'refused' }],
  )
})

test('parts report their changes to the observer, and only namespaces without a part count as left behind', async (t) => {
  t.mock.method(systemFiles, 'list', () => ['sk-kept', 'sk-left', 'sk-closed'])
  t.mock.method(NamespaceFile.prototype, 'ensure', () => Promise.resolve('found'))
  t.mock.method(NamespaceFile.prototype, 'exists', () => true)
  const kernel = new ScriptedKernel()
  const events: string[] = []
  const observer = {
    observe: (id: string) => events.push(id),
    forget: (id: string) => events.push(`no ${id}`),
  }
  const plan = async (id: string) => (id === 'kept' ? { ...emptyNamespace, name: 'sk-kept' } : undefined)
  const parts = new Parts(new SimulatedEnv(), kernel, plan, observer)
  assert.deepEqual([await parts.apply(['kept', 'kept']), await parts.apply(['closed'])], [[], []])
  assert.deepEqual(events.splice(0), ['kept', 'kept', 'no closed'])
  const exists = (id: string) => parts.between(id, () => true)
  assert.deepEqual([await exists('kept'), await exists('closed')], [true, undefined])
  kernel.take()
  await parts.removeOthers()
  assert.deepEqual(kernel.take(/netns del/), ['ip netns del sk-left', 'ip netns del sk-closed'])
  t.mock.getter(Namespace.prototype, 'refused', () => ['an entry'])
  assert.deepEqual(parts.refused, [{ networkId: 'kept', what: 'an entry' }])
  await parts.close()
  assert.deepEqual([await parts.apply(['kept']), events], [[], []])
})

/** Fakes a host on which `NodeNetwork` passes every check as root, and gets the lock unless `isLocked`. */
function aNode(t: TestContext, { uid = 0, isLocked = false } = {}) {
  const env = new SimulatedEnv()
  const directory = mkdtempSync(join(tmpdir(), 'skep-node-network-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const trials = 'vxlan bridge veth nftables rules'.replaceAll(' ', '\n')
  const kernel = new ScriptedKernel({ 'unshare --net sh': trials })
  for (const name of ['run', 'list', 'listLinks'] as const)
    t.mock.method(hostKernel, name, kernel[name].bind(kernel))
  t.mock.method(process as Required<typeof process>, 'getuid', () => uid)
  if (isLocked) t.after(lockHostNetwork(directory) ?? assert.fail('the lock is taken'))
  void new FakeNetlink(t)
  const stop = t.mock.fn()
  const plugin = t.mock.method(NetworkPlugin, 'start', () => Promise.resolve({ stop }))
  return {
    env,
    directory,
    kernel,
    isUnlocked: () => {
      const release = lockHostNetwork(directory)
      release?.()
      return release !== undefined
    },
    plugin,
    stop,
    open: () => NodeNetwork.open(env, join(directory, 'a/b'), directory),
  }
}

test('a host that cannot have a data path reports the reason, and changes nothing', async (t) => {
  for (const [host, problem] of [
    [{ uid: 1000 }, /does not run as root/],
    [{ isLocked: true }, /another skepd carries/],
    [{}, /the socket is taken/],
  ] as const) {
    await t.test(problem.source, async (t) => {
      const { directory, kernel, plugin, open } = aNode(t, host)
      plugin.mock.mockImplementation(() =>
        Promise.reject(new SwarmError('FailedPrecondition', 'the socket is taken')),
      )
      const node = await open()
      assert.match(node.description.problem ?? '', problem)
      assert.equal(node.dataPath, undefined)
      kernel.take()
      await node.setTables(tables)
      await node.remove()
      await node.close()
      assert.deepEqual([kernel.take(), statSync(join(directory, 'a/b')).mode & 0o777], [[], 0o700])
    })
  }
})

test("an unexpected failure to open the node's network is thrown, and frees the lock", async (t) => {
  const { kernel, isUnlocked, plugin, open } = aNode(t)
  plugin.mock.mockImplementation(() => Promise.reject(new Error('a bug')))
  await assert.rejects(open(), /a bug/)
  kernel.outputs['-j addr show'] = new Error('no memory')
  await assert.rejects(open(), /no memory/)
  assert.ok(isUnlocked())
})

test('a node probes its peers only if there is an ingress network', async (t) => {
  const { env, kernel, stop, isUnlocked, open } = aNode(t)
  fakeRoot(t)
  const node = await open()
  const [setTables, setSilentPeers, remove] = (['setTables', 'setSilentPeers', 'remove'] as const).map(
    (name) => t.mock.method(node.dataPath ?? assert.fail('no data path'), name, () => Promise.resolve()),
  )
  assert.deepEqual([node.port, node.description.problem], [undefined, undefined])
  await node.setTables(tables)
  assert.deepEqual([node.tables, node.port, kernel.take(/skep_probe/).length], [tables, 4789, 1])
  await node.setTables({ ...networkTables([table, networkTable({ id: 'ingress', ingress: true })]), nodes })
  await env.advanceAsync(2000)
  assert.deepEqual(setSilentPeers?.mock.calls[0]?.arguments, [new Set(['node-2', 'node-3'])])
  await node.remove()
  assert.deepEqual([node.tables, kernel.take(/skep_probe/).length], [undefined, 1])
  await node.close()
  assert.ok(isUnlocked())
  assert.deepEqual(
    [setTables, remove, stop].map((one) => one?.mock.callCount()),
    [2, 1, 1],
  )
  assert.equal(env.nextDueMs(), undefined)
})

test('the gateway network survives a reboot, new settings replace its link, and it ends with the swarm', async (t) => {
  const { kernel, stateDir, dataPath, start } = await aHost(t)
  await dataPath.openGateway(gatewaySettings())
  kernel.take()
  const narrow = gatewaySettings(['10.9.0.0/24'], { 'com.docker.network.driver.mtu': '1400' })
  await dataPath.openGateway(narrow)
  assert.match(kernel.take().join(), /netns del sk-gateway.*mtu 1400 peer docker_gwbridge/s)
  await dataPath.close()
  rmSync(join(stateDir, 'endpoints.json'), { force: true })
  const next = await start()
  kernel.take()
  await next.reconcile()
  assert.deepEqual([next.gateway?.settings, kernel.take()], [narrow, []], 'the node may be in no swarm')
  await next.remove()
  assert.deepEqual([next.gateway, readdirSync(stateDir)], [undefined, []])
})
