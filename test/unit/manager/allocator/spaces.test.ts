import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AddressPool } from '../../../../src/manager/allocator/address-pool.js'
import { getDefaultPools } from '../../../../src/manager/allocator/default-pools.js'
import { isNodeLocal, NetworkSpaces } from '../../../../src/manager/allocator/network-space.js'
import { NumberSpace } from '../../../../src/manager/allocator/number-space.js'
import { PortSpace, type PortsOutcome } from '../../../../src/manager/allocator/port-space.js'
import { SubnetSpace } from '../../../../src/manager/allocator/subnet-space.js'
import { WaitingList } from '../../../../src/manager/allocator/waiting-list.js'
import {
  formatIp,
  formatIpSubnet,
  parseIp,
  parseIpSubnet,
  type IpAddress,
} from '../../../../src/model/networks/ip.js'
import { vxlanIdsOption, type Network } from '../../../../src/model/objects.js'
import type { IPAMConfig, NetworkSpec, PortConfig } from '../../../../src/model/spec/index.js'
import { aNetwork } from '../../../lib/fakes/builders.js'

const subnet = (text: string) => parseIpSubnet(text) ?? assert.fail(text)
const address = (text: string) => parseIp(text) ?? assert.fail(text)
const format = (one: IpAddress | undefined) => one && formatIp(one)

test('addresses are allocated in order, freed ones last, and never the first or last of a subnet', () => {
  const pool = new AddressPool(subnet('10.0.0.0/29'))
  const taken = Array.from({ length: 4 }, () => pool.next())
  assert.deepEqual(taken.map(format), ['10.0.0.1', '10.0.0.2', '10.0.0.3', '10.0.0.4'])
  pool.free(address('10.0.0.2'))
  assert.deepEqual([pool.next(), pool.next(), pool.next(), pool.next()].map(format), [
    '10.0.0.5',
    '10.0.0.6',
    '10.0.0.2',
    undefined,
  ])
  assert.equal(pool.freeCount, 0)
})

test('numbers are allocated in order, and continue after the highest one after a restart', () => {
  const restored = (...numbers: readonly number[]) => {
    const space = new NumberSpace(1, 5)
    for (const number of numbers) space.restore(number)
    return space
  }
  const all = (space: NumberSpace) => Array.from({ length: 6 }, () => space.next())
  const none = undefined
  assert.deepEqual(all(restored()), [1, 2, 3, 4, 5, none])
  assert.deepEqual(all(restored(3, 2)), [4, 5, 1, none, none, none])
  assert.deepEqual(all(restored(3, 5)), [1, 2, 4, none, none, none])
  assert.deepEqual(all(restored(9)), [1, 2, 3, 4, 5, none], 'one that a user chose')
  const space = restored(1)
  space.free(1)
  assert.deepEqual(all(space), [2, 3, 4, 5, 1, none], 'a freed one comes back late')
  assert.equal(space.take(9), true)
  assert.equal(space.take(9), false)
})

test('after a restart, addresses continue after the last one, within the range', () => {
  const pool = new AddressPool(subnet('10.0.0.0/24'), subnet('10.0.0.4/30'))
  for (const text of ['10.0.0.5', '10.0.0.7', '10.0.0.200', '10.1.0.6', 'fd00::1'])
    pool.restore(address(text))
  assert.deepEqual([pool.size, pool.freeCount], [4, 2])
  pool.free(address('10.0.0.5'))
  assert.deepEqual([pool.next(), pool.next(), pool.next(), pool.next()].map(format), [
    '10.0.0.4',
    '10.0.0.5',
    '10.0.0.6',
    undefined,
  ])
})

test('the waiting list returns the objects that wait for a freed resource, oldest first', () => {
  const list = new WaitingList()
  list.add('a', 'no address', 'net')
  list.add('b', 'no address', 'net')
  list.add('c', 'no port', undefined)
  list.add('d', 'no address', 'net')
  list.add('a', 'still none', 'net')
  assert.deepEqual([list.size, list.getReason('a'), list.getReason('x')], [4, 'still none', undefined])
  assert.deepEqual(list.take('net', 2), ['b', 'd'])
  assert.equal(list.getReason('b'), undefined, 'b waits no longer')
  assert.deepEqual(list.take('net', Infinity), ['a'])
  assert.deepEqual(list.takeAll(), ['c'])
  assert.equal(list.size, 0)
})

test('a restored address that is freed is reused late', () => {
  const pool = new AddressPool(subnet('10.0.0.0/29'))
  pool.restore(address('10.0.0.1'))
  pool.free(address('10.0.0.1'))
  assert.equal(format(pool.next()), '10.0.0.2')
})

test('a range without an allocatable address is empty', () => {
  for (const range of ['10.0.0.0/32', '10.0.0.255/32']) {
    const pool = new AddressPool(subnet('10.0.0.0/24'), subnet(range))
    assert.deepEqual([pool.size, pool.freeCount, pool.next()], [0, 0, undefined])
  }
})

test('a pool with a range uses only addresses of the range', () => {
  const pool = new AddressPool(subnet('10.0.0.0/24'), subnet('10.0.0.252/30'))
  assert.deepEqual([pool.next(), pool.next(), pool.next(), pool.next()].map(format), [
    '10.0.0.252',
    '10.0.0.253',
    '10.0.0.254',
    undefined,
  ])
})

test('after a restart, addresses continue after the highest one', () => {
  const pool = new AddressPool(subnet('10.0.0.0/29'))
  pool.restore(address('10.0.0.1'))
  pool.restore(address('10.0.0.4'))
  pool.restore(address('10.0.0.2'))
  pool.free(address('10.0.0.1'))
  pool.free(address('::a00:2'))
  assert.deepEqual([pool.next(), pool.next(), pool.next(), pool.next(), pool.next()].map(format), [
    '10.0.0.5',
    '10.0.0.6',
    '10.0.0.1',
    '10.0.0.3',
    undefined,
  ])
})

test('a new subnet fills the lowest gap between those in use, then the next pool', () => {
  const space = new SubnetSpace()
  const pools = [subnet('10.0.0.0/22'), subnet('10.9.0.0/23')]
  const next = () => {
    const found = space.next(pools, 24)
    return found && formatIpSubnet(found)
  }
  assert.ok(space.take(subnet('10.0.1.64/26')))
  assert.ok(!space.take(subnet('10.0.0.0/16')))
  assert.deepEqual([next(), next(), next()], ['10.0.0.0/24', '10.0.2.0/24', '10.0.3.0/24'])
  space.free(subnet('10.0.2.0/24'))
  assert.deepEqual([next(), next(), next(), next()], ['10.0.2.0/24', '10.9.0.0/24', '10.9.1.0/24', undefined])
  assert.equal(space.next(pools, 20), undefined)
  space.free(subnet('10.0.0.0/25'))
  space.free(subnet('10.0.0.128/25'))
  assert.equal(next(), undefined, 'only a whole subnet that is in use can be freed')
})

test('a new subnet starts after a larger one that it would overlap', () => {
  const space = new SubnetSpace()
  assert.ok(space.take(subnet('10.0.0.0/23')))
  assert.ok(space.take(subnet('10.0.3.0/26')))
  const found = [24, 26].map((length) => space.next([subnet('10.0.0.0/22')], length))
  assert.deepEqual(
    found.map((one) => one && formatIpSubnet(one)),
    ['10.0.2.0/24', '10.0.3.64/26'],
  )
})

test('the first and last addresses are allocated only if a subnet has no others', () => {
  const all = (text: string) => {
    const pool = new AddressPool(subnet(text))
    return Array.from({ length: pool.size + 1 }, () => format(pool.next()))
  }
  assert.deepEqual(all('10.0.0.0/30'), ['10.0.0.1', '10.0.0.2', undefined])
  assert.deepEqual(all('10.0.0.2/31'), ['10.0.0.2', '10.0.0.3', undefined])
  assert.deepEqual(all('10.0.0.2/32'), ['10.0.0.2', undefined])
})

const defaults = getDefaultPools(undefined)
const withIpam = (id: string, ...Config: IPAMConfig[]) =>
  aNetwork({ id, spec: { Name: id, Driver: 'overlay', IPAM: { Config } } })

test('networks get subnets, gateways and VXLAN ids in order, and reuse those of removed networks', () => {
  const spaces = new NetworkSpaces()
  const first = spaces.allocate(aNetwork({ id: 'ingress' }), defaults)
  assert.deepEqual(first, {
    driverState: { name: 'overlay', options: { [vxlanIdsOption]: '8388608' } },
    ipam: { driver: 'default', configs: [{ subnet: '10.0.0.0/24', gateway: '10.0.0.1' }] },
  })
  assert.deepEqual(spaces.nextAddresses('ingress'), ['10.0.0.2/24'])
  spaces.allocate(aNetwork({ id: 'b' }), defaults)
  spaces.remove('ingress')
  const third = spaces.allocate(aNetwork({ id: 'c', spec: { Options: { encrypted: '' } } }), defaults)
  assert.equal(third.ipam?.configs[0]?.subnet, '10.0.0.0/24')
  assert.deepEqual(third.driverState?.options, { encrypted: '', [vxlanIdsOption]: '8388610' })
})

test('a user can choose subnet, range, gateway, auxiliary addresses and VXLAN ids of a network', () => {
  const spaces = new NetworkSpaces()
  const config = { Subnet: '172.30.0.0/16', IPRange: '172.30.5.0/29', Gateway: '172.30.5.1' }
  const auxiliary = { ...config, AuxiliaryAddresses: { router: '172.30.5.2' } }
  const network = withIpam('n', auxiliary, { Subnet: '0.0.0.0/28' })
  const IPAM = { ...network.spec.IPAM, Driver: 'own' }
  const spec = { ...network.spec, IPAM, Options: { [vxlanIdsOption]: '7000,7001' } }
  assert.deepEqual(spaces.allocate({ ...network, spec }, defaults), {
    driverState: { name: 'overlay', options: { [vxlanIdsOption]: '7000,7001' } },
    ipam: {
      driver: 'own',
      configs: [
        { subnet: '172.30.0.0/16', range: '172.30.5.0/29', gateway: '172.30.5.1' },
        { subnet: '10.0.0.0/28', gateway: '10.0.0.1' },
      ],
    },
  })
  assert.deepEqual(spaces.nextAddresses('n'), ['172.30.5.0/16'])
  assert.deepEqual(spaces.nextAddresses('n'), ['172.30.5.3/16'])
})

test('an overlapping network is refused and takes nothing; ranges of one subnet can coexist', () => {
  const spaces = new NetworkSpaces()
  spaces.allocate(withIpam('a', { Subnet: '10.0.1.0/24' }), defaults)
  assert.throws(
    () => spaces.allocate(withIpam('b', {}, { Subnet: '10.0.0.0/16' }), defaults),
    /^AllocationError: network b: Pool overlaps with other one on this address space$/,
  )
  assert.throws(() => spaces.nextAddresses('b'), /not allocated yet/)
  assert.equal(
    spaces.allocate(aNetwork({ id: 'c' }), defaults).ipam?.configs[0]?.subnet,
    '10.0.0.0/24',
    'the subnet that b had taken first',
  )
  for (const IPRange of ['10.77.1.0/24', '10.77.2.0/24'])
    spaces.allocate(withIpam(IPRange, { Subnet: '10.77.0.0/16', IPRange }), defaults)
  assert.throws(() => spaces.allocate(withIpam('d', { Subnet: '10.77.0.0/16' }), defaults), /overlaps/)
})

test('a network with IPv6 has a subnet of each family, and allocates addresses in both or in neither', () => {
  const spaces = new NetworkSpaces()
  const chosen = spaces.allocate(aNetwork({ id: 'a', spec: { EnableIPv6: true } }), defaults)
  const subnets = chosen.ipam?.configs.map((config) => config.subnet) ?? []
  assert.equal(subnets[0], '10.0.0.0/24')
  assert.match(subnets[1] ?? '', /^fd[0-9a-f]{2}:[0-9a-f]{1,4}:[0-9a-f]{1,4}::\/64$/)
  assert.equal(chosen.driverState?.options[vxlanIdsOption], '8388608', 'one id for both')
  const six = {
    Subnet: '2001:db8:0:1::/125',
    Gateway: '2001:db8:0:1::6',
    AuxiliaryAddresses: { r: '2001:db8:0:1::2' },
  }
  const four = { Subnet: '10.9.0.0/24', IPRange: '10.9.0.128/25' }
  assert.deepEqual(spaces.allocate(withIpam('b', six, four), defaults).ipam?.configs, [
    { subnet: '10.9.0.0/24', range: '10.9.0.128/25', gateway: '10.9.0.128' },
    { subnet: '2001:db8:0:1::/125', gateway: '2001:db8:0:1::6' },
  ])
  assert.deepEqual(spaces.nextAddresses('b'), ['10.9.0.129/24', '2001:db8:0:1::1/125'])
  for (const last of [3, 4, 5]) assert.equal(spaces.nextAddresses('b')[1], `2001:db8:0:1::${last}/125`)
  assert.throws(() => spaces.nextAddresses('b'), /no available IPv6 addresses .*: b \(b\)$/)
  spaces.freeAddress('b', '2001:db8:0:1::4/125')
  assert.deepEqual(spaces.nextAddresses('b'), ['10.9.0.134/24', '2001:db8:0:1::4/125'])
})

test('networks get /24 subnets of 10.0.0.0/8 unless the swarm has other default pools', () => {
  const four = (pools: readonly string[], subnetSize: number) => {
    const given = getDefaultPools({ id: 'c', defaultAddressPools: pools, subnetSize })[4]
    return [...given.pools.map(formatIpSubnet), given.prefixLength]
  }
  assert.deepEqual(four([], 0), ['10.0.0.0/8', '172.16.0.0/16', 24])
  assert.deepEqual(four(['10.8.0.0/16', '10.9.0.0/16'], 26), ['10.8.0.0/16', '10.9.0.0/16', 26])
})

for (const [what, routes, expected, pools = []] of [
  ['a private network', ['10.0.0.0/16'], '10.1.0.0/24'],
  ['single addresses', ['10.0.0.5/32', '10.0.1.5/32'], '10.0.2.0/24'],
  ['all of the default pool', ['10.0.0.0/8'], '172.16.0.0/24'],
  ['all private addresses', ['10.0.0.0/8', '172.16.0.0/12', '10.0.0.0/16'], '10.1.0.0/24'],
  [
    'everything, as a hostile worker may claim',
    ['0.0.0.0/1', '128.0.0.0/1', '10.0.0.0/16', '999.0.0.0/8'],
    '10.1.0.0/24',
  ],
  ["all of the user's pool", ['10.0.0.0/8'], '10.8.0.0/24', ['10.8.0.0/16']],
] as const)
  test(`a network gets ${expected} if the nodes route ${what}`, () => {
    const nodes = routes.map((route) => ({ dataPath: { addr: '', routedSubnets: [route] } }))
    const avoiding = getDefaultPools({ id: 'c', defaultAddressPools: pools, subnetSize: 0 }, nodes)
    const spaces = new NetworkSpaces()
    const subnetOf = (network: Network) => spaces.allocate(network, avoiding).ipam?.configs[0]?.subnet
    assert.equal(subnetOf(aNetwork({ id: 'a' })), expected)
    assert.equal(subnetOf(withIpam('b', { Subnet: '10.0.1.0/24' })), '10.0.1.0/24')
  })

test('the IPv6 subnets of two swarms differ', () => {
  const prefixes = ['a', 'b'].map((id) =>
    getDefaultPools({ id, defaultAddressPools: [], subnetSize: 0 })[6].pools.map(formatIpSubnet),
  )
  assert.notDeepEqual(prefixes[0], prefixes[1])
})

test('after a restart, a network keeps its allocation, and no other network gets it', () => {
  const AuxiliaryAddresses = { router: '10.9.0.130' }
  const config = {
    Subnet: '10.9.0.0/24',
    IPRange: '10.9.0.128/29',
    Gateway: '10.9.0.132',
    AuxiliaryAddresses,
  }
  const network = withIpam('n', config)
  const restored = new NetworkSpaces()
  restored.restore({ ...network, ...new NetworkSpaces().allocate(network, defaults) })
  assert.throws(() => restored.allocate(withIpam('m', config), defaults), /overlaps/)
  restored.allocate(withIpam('o', { ...config, IPRange: '10.9.0.64/29', Gateway: '' }), defaults)
  const next = Array.from({ length: 6 }, () => restored.nextAddresses('n')[0])
  const expected = [128, 129, 131, 133, 134, 135].map((last) => `10.9.0.${last}/24`)
  assert.deepEqual(next, expected)
  assert.throws(() => restored.nextAddresses('n'), /no available IPv4 addresses/)
  restored.remove('n')
  restored.allocate(withIpam('m', config), defaults)
})

test('a network whose gateway is unavailable is refused and reserves no subnet', () => {
  const spaces = new NetworkSpaces()
  const config = { Subnet: '10.9.0.0/24', Gateway: '10.9.0.1', AuxiliaryAddresses: { r: '10.9.0.1' } }
  assert.throws(
    () => spaces.allocate(withIpam('n', config), defaults),
    /^AllocationError: network n: gateway 10.9.0.1 is not available$/,
  )
  assert.throws(
    () => spaces.allocate(withIpam('n', { ...config, Gateway: '', IPRange: '10.9.0.0/32' }), defaults),
    /^AllocationError: network n: subnet 10.9.0.0\/24 has no address left for the gateway$/,
  )
  spaces.allocate(withIpam('m', { Subnet: '10.9.0.0/24' }), defaults)
})

test('an unallocated network has no addresses, and the error names it', () => {
  const spaces = new NetworkSpaces()
  assert.throws(() => spaces.nextAddresses('n'), { message: 'network n is not allocated yet', causeId: 'n' })
})

test('a VXLAN ID belongs to one network, and a network gets all its chosen IDs or none', () => {
  const spaces = new NetworkSpaces()
  const choosing = (id: string, ids: string) =>
    spaces.allocate(aNetwork({ id, spec: { Name: id, Options: { [vxlanIdsOption]: ids } } }), defaults)
  choosing('a', '7000')
  assert.throws(() => choosing('b', '7001,7000'), /network b: VXLAN id 7000 is in use by another network/)
  const subnetOfNext = choosing('c', '7001').ipam?.configs[0]?.subnet
  assert.equal(subnetOfNext, '10.0.1.0/24', 'the one that b had taken first')
  assert.equal(choosing('e', 'any').driverState?.options[vxlanIdsOption], '8388608', 'not a number')
  spaces.remove('a')
  choosing('d', '7000')
})

test('a predefined network gets no addresses', () => {
  const spaces = new NetworkSpaces()
  const host = aNetwork({
    id: 'h',
    spec: {
      Name: 'host',
      Driver: 'host',
      Labels: { 'com.docker.swarm.predefined': 'true' },
      Options: { mtu: '1400' },
    },
  })
  assert.deepEqual(spaces.allocate(host, defaults), {
    driverState: { name: 'host', options: { mtu: '1400' } },
  })
  assert.deepEqual(spaces.nextAddresses('h'), [])
})

test('a network is refused when the default pools are full', () => {
  const spaces = new NetworkSpaces()
  const tiny = { ...defaults, 4: { pools: [subnet('10.0.0.0/24')], prefixLength: 24 } }
  spaces.allocate(aNetwork({ id: 'a' }), tiny)
  assert.throws(() => spaces.allocate(aNetwork({ id: 'b' }), tiny), /could not find an available/)
})

const ingress = (TargetPort: number, PublishedPort = 0, Protocol = 'tcp'): PortConfig => ({
  TargetPort,
  PublishedPort,
  Protocol,
  PublishMode: 'ingress',
})
const numbers = (outcome: PortsOutcome) =>
  typeof outcome === 'object' && 'ports' in outcome
    ? outcome.ports.map(({ PublishedPort }) => PublishedPort)
    : outcome

test('dynamic ports are allocated in order per protocol, and kept while the number of ports is unchanged', () => {
  const space = new PortSpace()
  const first = space.assign('s', [ingress(80), ingress(443), ingress(53, 0, 'udp')], [])
  assert.deepEqual(numbers(first), [30000, 30001, 30000])
  const current = typeof first === 'object' && 'ports' in first ? first.ports : []
  assert.deepEqual(numbers(space.assign('t', [ingress(80)], [])), [30002])
  assert.deepEqual(
    numbers(space.assign('s', [ingress(443), ingress(80), ingress(53, 0, 'udp')], current)),
    [30001, 30000, 30000],
  )
  assert.deepEqual(numbers(space.assign('s', [ingress(443)], current)), [30003])
})

test('a port is published once in the cluster, and can be published again when it is free', () => {
  const space = new PortSpace()
  assert.deepEqual(numbers(space.assign('s', [ingress(80, 8080), ingress(81, 8081)], [])), [8080, 8081])
  assert.deepEqual(space.assign('t', [ingress(1), ingress(80, 8081)], []), { takenBy: 's', port: 8081 })
  assert.deepEqual(numbers(space.assign('u', [ingress(80, 8080, 'udp')], [])), [8080])
  assert.deepEqual(numbers(space.assign('s', [ingress(80, 8080)], [])), [8080])
  assert.deepEqual(numbers(space.assign('t', [ingress(1), ingress(80, 8081)], [])), [30000, 8081])
  space.free('s')
  assert.deepEqual(numbers(space.assign('v', [ingress(80, 8080)], [])), [8080])
})

test('dynamic ports skip those in use, and host-mode ports are unchanged', () => {
  const space = new PortSpace()
  space.restore('s', [ingress(80, 30000)])
  assert.deepEqual(numbers(space.assign('t', [ingress(80)], [])), [30001])
  const host = { TargetPort: 80, PublishedPort: 30000, Protocol: 'tcp', PublishMode: 'host' }
  assert.deepEqual(space.assign('u', [host], []), { ports: [host] })
  space.restore('u', [{ ...host, PublishedPort: 30002 }])
  assert.deepEqual(numbers(space.assign('v', [ingress(80)], [])), [30002], 'free in ingress mode')
  const before = [{ ...host, PublishedPort: 9000 }]
  assert.deepEqual(numbers(space.assign('w', [ingress(80)], before)), [30003], 'from host to ingress mode')
})

test('two ports with the same target keep their numbers, matched by name', () => {
  const space = new PortSpace()
  const [a, b] = ['a', 'b'].map((Name) => ({ Name, TargetPort: 80 }))
  assert.ok(a !== undefined && b !== undefined)
  const first = space.assign('s', [a, b], [])
  const current = typeof first === 'object' && 'ports' in first ? first.ports : []
  assert.deepEqual(numbers(first), [30000, 30001])
  assert.deepEqual(numbers(space.assign('s', [{ ...b, Protocol: 'tcp' }, a], current)), [30001, 30000])
  const sctp = { ...b, Protocol: 'sctp' }
  assert.deepEqual(numbers(space.assign('s', [a, sctp], current)), [30000, 30000], 'another protocol')
})

test('a service keeps its ports when no other port is left', () => {
  const space = new PortSpace()
  assert.deepEqual(numbers(space.assign('s', [ingress(80, 30000)], [])), [30000])
  const rest = Array.from({ length: 2766 }, (_, at) => ingress(at + 1, 30001 + at))
  space.assign('t', rest, [])
  assert.deepEqual(numbers(space.assign('v', [ingress(80)], [])), [32767])
  assert.equal(space.assign('s', [ingress(80, 30000), ingress(81)], []), 'none left')
  assert.deepEqual(space.assign('u', [ingress(80, 30000)], []), { takenBy: 's', port: 30000 })
})

test('only overlay networks that are not predefined get addresses from the swarm', () => {
  const isLocal = (spec: NetworkSpec) => isNodeLocal({ spec: { Name: 'net', ...spec } })
  const Labels = { 'com.docker.swarm.predefined': 'true' }
  assert.equal(isLocal({ Driver: 'overlay' }), false)
  assert.equal(isLocal({}), false)
  assert.equal(isLocal({ Driver: 'macvlan' }), true)
  assert.equal(isLocal({ Labels }), true)
})

test('a container gets all its chosen addresses, one per family, or none of them', () => {
  const spaces = new NetworkSpaces()
  spaces.allocate(withIpam('n', { Subnet: '10.9.0.0/24' }, { Subnet: 'fd00::/64' }), defaults)
  assert.deepEqual(spaces.nextAddresses('n', { requested: ['fd00::9', '10.9.0.9'] }), [
    '10.9.0.9/24',
    'fd00::9/64',
  ])
  assert.deepEqual(spaces.nextAddresses('n', { requested: ['fd00::10'] }), ['10.9.0.2/24', 'fd00::10/64'])
  assert.throws(
    () => spaces.nextAddresses('n', { requested: ['10.9.0.20', 'fd00::9'] }),
    /address fd00::9 is in use, or not in a subnet of network n$/,
  )
  assert.equal(spaces.nextAddresses('n', { requested: ['10.9.0.20'] })[0], '10.9.0.20/24')
})
