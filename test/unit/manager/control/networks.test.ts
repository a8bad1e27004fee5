import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ErrorCode } from '../../../../src/model/errors.js'
import { predefinedNetworkLabel, vxlanIdsOption } from '../../../../src/model/objects.js'
import type { NetworkSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { Fixture, aSpec, assertFails, assertRpcFails } from './fixture.js'

const ipam = (config: object): NetworkSpec => ({ Name: 'x', IPAM: { Config: [config] } })

const refused: readonly { spec: NetworkSpec; code?: ErrorCode; text: string; rpc?: false }[] = [
  { spec: {}, text: 'invalid name: name is empty', rpc: false },
  { spec: { Name: 'demo x' }, text: 'name must be valid as a DNS name component' },
  {
    spec: { Name: 'INGRESS' },
    code: 'AlreadyExists',
    text: 'network with name INGRESS already exists',
    rpc: false,
  },
  {
    spec: { Name: 'none' },
    code: 'PermissionDenied',
    text: 'none is a pre-defined network and cannot be created',
    rpc: false,
  },
  { spec: { Name: 'x', Driver: 'nosuch' }, code: 'NotFound', text: 'plugin "nosuch" not found', rpc: false },
  { spec: { Name: 'x', Ingress: true, Attachable: true }, text: 'ingress network cannot be attachable' },
  {
    spec: { Name: 'x', Ingress: true, Driver: 'bridge' },
    code: 'Unimplemented',
    text: 'only overlay driver is currently supported for ingress network',
  },
  {
    spec: { Name: 'x', Ingress: true },
    code: 'AlreadyExists',
    text: 'ingress network (ingressid) is already present',
  },
  {
    spec: { Name: 'x', Labels: { [predefinedNetworkLabel]: 'true' } },
    code: 'PermissionDenied',
    text: 'label com.docker.swarm.predefined is for internally created predefined networks and cannot be applied by users',
  },
  { spec: { Name: 'x', IPAM: { Driver: 'nosuch' } }, text: 'error during lookup of plugin nosuch' },
  {
    spec: ipam({ Subnet: '242.7.0.0/24' }),
    text: 'ipam configuration: subnet 242.7.0.0/24 overlaps with 240.0.0.0/4, which the swarm itself uses between its nodes: choose another subnet',
  },
  {
    spec: ipam({ Subnet: 'fd73:6b65:7000:5::/64' }),
    text: 'ipam configuration: subnet fd73:6b65:7000:5::/64 overlaps with fd73:6b65:7000::/48, which the swarm itself uses between its nodes: choose another subnet',
  },
  {
    spec: { Name: 'x', EnableIPv4: false, EnableIPv6: true },
    text: 'IPv4 cannot be disabled in a Swarm scoped network',
    rpc: false,
  },
  {
    spec: { Name: 'x', Options: { [vxlanIdsOption]: '7000,16777210' } },
    text: `option ${vxlanIdsOption}: "16777210" is no VXLAN id from 1 to 16777199`,
  },
  {
    spec: { Name: 'x', Options: { 'com.docker.network.driver.mtu': '60' } },
    text: 'option com.docker.network.driver.mtu: "60" is no MTU from 68 to 65535',
  },
  {
    spec: { Name: 'x', ConfigOnly: true },
    text: 'a configuration-only network belongs to one host: create it on each node, without the scope swarm and without the overlay driver',
  },
  {
    spec: { Name: 'x', ConfigFrom: { Network: 'y' } },
    text: 'an overlay network cannot take its configuration from a network of the host: give its options here',
  },
  {
    spec: { Name: 'x', Driver: 'macvlan', ConfigFrom: { Network: 'y' }, Options: { parent: 'eth0' } },
    text: 'user supplied configurations are not supported if the network depends on a configuration network',
  },
]

for (const { spec, code = 'InvalidArgument', text, rpc = true } of refused) {
  test(`network create is refused: ${text}`, async () => {
    const f = new Fixture()
    await f.addIngress()
    const assertRefused = rpc ? assertRpcFails : assertFails
    await assertRefused(f.control.createNetwork({ spec }), code, text)
    assert.equal(f.store.view.networks.size, 1)
  })
}

// The error texts were recorded from dockerd 28.5.
const subnet = 'parent subnet 10.60.0.0/24'
for (const [config, fault] of [
  [{}, 'subnet : invalid CIDR block notation'],
  [{ Subnet: '10.0.0.0/33' }, 'subnet 10.0.0.0/33: invalid CIDR block notation'],
  [{ Subnet: '10.60.0.1/24' }, 'subnet 10.60.0.1/24: it should be 10.60.0.0/24'],
  [{ IPRange: 'zz' }, 'ip-range zz: invalid CIDR block notation'],
  [{ IPRange: '10.60.0.0/16' }, `ip-range 10.60.0.0/16: CIDR block is bigger than its ${subnet}`],
  [{ IPRange: '10.60.1.0/25' }, `ip-range 10.60.1.0/25: ${subnet} doesn't contain ip-range`],
  [{ IPRange: '10.60.0.1/25' }, 'ip-range 10.60.0.1/25: it should be 10.60.0.0/25'],
  [{ IPRange: 'fd00::/64' }, 'ip-range fd00::/64: parent subnet is an IPv4 block'],
  [{ Gateway: 'zz' }, 'gateway zz: invalid address'],
  [{ Gateway: '10.61.0.1' }, `gateway 10.61.0.1: ${subnet} doesn't contain this address`],
  [{ Gateway: 'fd00::1' }, 'gateway fd00::1: parent subnet is an IPv4 block'],
  [{ AuxiliaryAddresses: { a: 'zz' } }, 'auxiliary address a: invalid address'],
] as const) {
  test(`network create is refused: invalid ${fault}`, async () => {
    const f = new Fixture()
    const hasSubnet = Object.keys(config).length === 0 || 'Subnet' in config
    const spec = ipam(hasSubnet ? config : { Subnet: '10.60.0.0/24', ...config })
    const text = `invalid network config:\ninvalid ${fault}`
    await assertFails(f.control.createNetwork({ spec }), 'InvalidArgument', text)
  })
}

test('network create reports every problem in its subnets', async () => {
  const f = new Fixture()
  const Config = [{ Subnet: 'zz' }, { Subnet: '10.60.0.0/24', Gateway: '10.61.0.1' }]
  const text =
    'invalid network config:\n* invalid subnet zz: invalid CIDR block notation\n' +
    `* invalid gateway 10.61.0.1: ${subnet} doesn't contain this address`
  await assertFails(
    f.control.createNetwork({ spec: { Name: 'x', IPAM: { Config } } }),
    'InvalidArgument',
    text,
  )
})

test('options accept their limit values, and a subnet may leave its address open', async () => {
  const f = new Fixture()
  for (const [at, Options] of [
    { [vxlanIdsOption]: '1,16777199', 'com.docker.network.driver.mtu': '68' },
    { 'com.docker.network.driver.mtu': '65535' },
  ].entries())
    await f.control.createNetwork({
      spec: { Name: `n${at}`, Options, IPAM: { Config: [{ Subnet: '0.0.0.0/24' }] } },
    })
  assert.equal(f.store.view.networks.size, 2)
})

test('a network of the swarm can take its configuration from a network of each node', async () => {
  const f = new Fixture()
  const spec = { Name: 'lan', Driver: 'macvlan', Scope: 'swarm', ConfigFrom: { Network: 'lan-config' } }
  const IPAM = { Driver: 'default', Config: [] }
  const { id } = await f.control.createNetwork({ spec: { ...spec, IPAM, Options: {} } })
  assert.deepEqual(f.get('networks', id).spec.ConfigFrom, { Network: 'lan-config' })
})

test('a network is stored with the defaults of Docker', async () => {
  const f = new Fixture()
  const { id } = await f.control.createNetwork({
    spec: { Name: 'back', Attachable: true, IPAM: { Config: [{ Subnet: 'fd00::/64', Gateway: 'fd00::1' }] } },
  })
  assert.deepEqual(f.get('networks', id).spec, {
    Name: 'back',
    Driver: 'overlay',
    Scope: 'swarm',
    Attachable: true,
    EnableIPv4: true,
    // The IPv6 subnet enables this.
    EnableIPv6: true,
    IPAM: { Config: [{ Subnet: 'fd00::/64', Gateway: 'fd00::1' }] },
  })
})

test('a network in use cannot be removed', async () => {
  const f = new Fixture()
  const { id } = await f.control.createNetwork({ spec: { Name: 'back' } })
  const service = await f.addService(aSpec({}, {}, { Networks: [{ Target: 'back' }] }))
  const remove = () => f.control.removeNetwork({ id: 'back' })
  await assertRpcFails(remove(), 'FailedPrecondition', `network ${id} is in use by service ${service.id}`)
  await f.write((tx) => {
    tx.create('tasks', {
      id: 'task1',
      spec: {},
      slot: 1,
      serviceId: service.id,
      serviceAnnotations: { name: 'web', labels: {} },
      status: { state: TaskState.Running, timestampMs: 0, message: '' },
      desiredState: TaskState.Running,
      networks: [{ networkId: id, addresses: [], aliases: [] }],
    })
    tx.update('services', service.id, { spec: aSpec() })
  })
  await assertRpcFails(remove(), 'FailedPrecondition', `network ${id} is in use by task task1`)
  // The tasks of a removed service are about to stop, so they do not block the removal.
  await f.write((tx) => tx.remove('services', service.id))
  await remove()
  await assertFails(remove(), 'NotFound', 'network back not found')
})

test('ingress can be removed only if no service needs it, and predefined networks cannot be removed', async () => {
  const f = new Fixture()
  await f.addIngress()
  const service = await f.addService(aSpec({ EndpointSpec: { Ports: [{ TargetPort: 80 }] } }))
  await f.addService(aSpec({ Name: 'quiet' }))
  await assertRpcFails(
    f.control.removeNetwork({ id: 'ingress' }),
    'FailedPrecondition',
    `ingress network cannot be removed because service ${service.id} depends on it`,
  )
  await f.control.removeService({ id: 'web' })
  await f.control.removeNetwork({ id: 'ingress' })
  await f.write((tx) =>
    tx.create('networks', {
      id: 'hostid',
      spec: { Name: 'host', Labels: { [predefinedNetworkLabel]: 'true' } },
    }),
  )
  await assertRpcFails(
    f.control.removeNetwork({ id: 'host' }),
    'FailedPrecondition',
    'network hostid (host) is a swarm predefined network and cannot be removed',
  )
})
