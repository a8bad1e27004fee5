import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  countAddressUse,
  listNetworksShortOfAddresses,
} from '../../../../src/manager/allocator/address-use.js'
import type { Network } from '../../../../src/model/objects.js'
import type { NetworkSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { aNetwork, aService, aTask } from '../../../lib/fakes/builders.js'

const small = { subnet: '10.0.1.0/29', gateway: '10.0.1.1' }

function network(config: object = {}, spec: NetworkSpec = {}): Network {
  return aNetwork({ id: 'net', spec, ipam: { driver: 'default', configs: [{ ...small, ...config }] } })
}

/** Builds a cluster with one service, and one task for each of the addresses. */
function cluster(one: Network, addresses: readonly string[], state: TaskState = TaskState.Running) {
  const tables = emptyTables()
  tables.networks.set(one.id, one)
  const virtualIPs = [
    { networkId: 'net', addr: '10.0.1.2/29' },
    { networkId: 'other', addr: '10.0.1.3/29' },
  ]
  const spec = {
    Name: 'web',
    ...(one.spec.Ingress !== true && { TaskTemplate: { Networks: [{ Target: 'net' }] } }),
  }
  tables.services.set('web', aService({ id: 'web', spec, endpoint: { spec: {}, ports: [], virtualIPs } }))
  for (const address of addresses) {
    const networks = [
      { networkId: 'net', addresses: [`${address}/29`], aliases: [] },
      { networkId: 'other', addresses: ['10.0.1.6/29'], aliases: [] },
    ]
    tables.tasks.set(
      address,
      aTask({ id: address, networks, status: { state, timestampMs: 0, message: '' } }),
    )
  }
  return tables
}

test('tasks, services, the gateway and both ends of a subnet use addresses', () => {
  const use = (one: Network, state?: TaskState) => countAddressUse(cluster(one, ['10.0.1.4'], state), one)
  const { subnet } = small
  assert.deepEqual(use(network()), [{ subnet, inUse: 5, available: 3, availableFraction: 3 / 8 }])
  assert.deepEqual(use(network(), TaskState.Failed), [
    { subnet, inUse: 4, available: 4, availableFraction: 0.5 },
  ])
  const Config = [{ Subnet: subnet, AuxiliaryAddresses: { router: '10.0.1.6' } }]
  assert.equal(use(network({}, { IPAM: { Config } }))[0]?.inUse, 6)
  assert.equal(
    use(network({}, { Ingress: true }))[0]?.inUse,
    5,
    'services join the routing mesh by their ports',
  )
  const { ipam: _none, ...plain } = network()
  assert.deepEqual(use(plain), [])
})

test('a subnet with a range has only the range available', () => {
  const one = network({ range: '10.0.1.4/30' })
  const [use] = countAddressUse(cluster(one, ['10.0.1.4']), one)
  assert.deepEqual(use, { subnet: small.subnet, inUse: 5, available: 2, availableFraction: 0.5 })
})

test('both addresses of a /31 can be allocated', () => {
  const one = network({ subnet: '10.0.1.2/31', gateway: '10.0.1.3' })
  const use = countAddressUse(cluster(one, []), one)
  assert.deepEqual(use, [{ subnet: '10.0.1.2/31', inUse: 2, available: 0, availableFraction: 0 }])
})

test('a gateway at the end of a subnet counts once', () => {
  const one = network({ gateway: '10.0.1.7' })
  const use = countAddressUse(cluster(one, ['10.0.1.1', '10.0.1.3', '10.0.1.4', '10.0.1.5', '10.0.1.6']), one)
  assert.deepEqual(use, [{ subnet: small.subnet, inUse: 8, available: 0, availableFraction: 0 }])
})

test('auxiliary addresses can make a network short of addresses', () => {
  const AuxiliaryAddresses = Object.fromEntries([3, 4, 5, 6].map((last) => [`r${last}`, `10.0.1.${last}`]))
  const one = network({}, { IPAM: { Config: [{ Subnet: small.subnet, AuxiliaryAddresses }] } })
  assert.deepEqual(listNetworksShortOfAddresses(cluster(one, [])), [one])
})

test('a network is short of addresses when less than a tenth is left', () => {
  const short = (addresses: readonly string[]) =>
    listNetworksShortOfAddresses(cluster(network(), addresses)).map(({ id }) => id)
  assert.deepEqual(short(['10.0.1.3', '10.0.1.4', '10.0.1.5']), [])
  assert.deepEqual(short(['10.0.1.3', '10.0.1.4', '10.0.1.5', '10.0.1.6']), ['net'])
})
