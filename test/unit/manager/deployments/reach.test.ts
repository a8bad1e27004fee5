// A rollback gives no service a wider reach than the release that it undoes.
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { latestClusterVersion } from '../../../../src/model/cluster/cluster-version.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { fails } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

const behind = (owner: string) => ({ Labels: { 'skep.network-mode': `service:${owner}` } })
const needs = (dependsOn: string) =>
  ({ serviceName: 'app', dependsOn, condition: 'started', required: true, restart: true }) as const

async function openShop(t: TestContext, broken: string) {
  const shop = await openStack(t, { [broken]: { ...fails, endsAfterMs: 2000 } })
  const build = { release: '0.2.0', clusterVersion: latestClusterVersion }
  await shop.h.write((tx) => tx.update('nodes', 'node001', { build }))
  async function release(services: readonly ServiceSpec[], owner?: string) {
    const verdict = await shop.deploy(services, owner ? [needs(owner)] : [], [], { rollsBack: true })
    await shop.h.run(60_000)
    return verdict
  }
  return { ...shop, release }
}

test('no rollback takes a service out of the network of its VPN', async (t) => {
  const { release, running, rollBack, attempt } = await openShop(t, 'app:2')
  await release([service('app:1')])
  assert.equal(await release([service('vpn:1'), service('app:2', behind('vpn'))], 'vpn'), 'failed paused app')
  assert.match(attempt().cause?.text ?? '', /not rolled back, because .* outside the network of vpn/)
  await assert.rejects(rollBack(), /outside the network of vpn: deploy the earlier version/)
  assert.ok(!running().includes('app:1'))
})

test('no automatic rollback takes a service out of its internal network', async (t) => {
  const { release, running, rollBack } = await openShop(t, 'app:2')
  await release([service('app:1')])
  const inside = { TaskTemplate: { Networks: [{ Target: 'inside' }] } }
  assert.equal(await release([service('app:2', inside)]), 'failed paused app')
  assert.ok(!running().includes('app:1'))
  assert.equal(await rollBack(), 'done')
})

const published = (numbers: readonly number[], addresses?: string): ServiceSpec => ({
  EndpointSpec: { Ports: numbers.map((number) => ({ PublishedPort: number, TargetPort: number })) },
  ...(addresses && { Labels: { 'skep.publish-addr': addresses } }),
})

const ports = {
  'keeps a removed port closed': [published([80, 5432]), published([80]), published([80])],
  'keeps a dropped address closed': [
    published([80]),
    published([80], '127.0.0.1'),
    published([80], '127.0.0.1'),
  ],
  'closes an added address': [published([80], '127.0.0.1'), published([80]), published([80], '127.0.0.1')],
  'returns to a port that has moved': [published([80]), published([81]), published([80])],
  'returns to a port that a route has replaced': [
    published([80]),
    { Labels: { 'skep.http': 'shop.test:80' } },
    published([80]),
  ],
} as const

for (const [what, [first, second, expected]] of Object.entries(ports))
  test(`an automatic rollback ${what}`, async (t) => {
    const { release, running, named } = await openShop(t, 'app:2')
    await release([service('app:1', first)])
    assert.equal(await release([service('app:2', second)]), 'failed rolled-back app')
    const reach = ({ EndpointSpec, Labels }: ServiceSpec) => [
      EndpointSpec?.Ports?.map(({ PublishedPort }) => PublishedPort),
      Labels?.['skep.publish-addr'],
    ]
    assert.deepEqual([running(), reach(named('app').spec)], [['app:1'], reach(expected)])
  })

for (const [owner, image] of [
  ['tunnel', 'app:1'],
  ['tunnel', 'app:2'],
  ['vpn', 'app:1'],
  ['vpn', 'app:2'],
] as const)
  test(`the sidecar ${image} runs again after its new owner ${owner}:2 has crashed`, async (t) => {
    const { release, h, named } = await openShop(t, `${owner}:2`)
    await release([service('vpn:1'), service('app:1', behind('vpn'))], 'vpn')
    assert.match(await release([service(`${owner}:2`), service(image, behind(owner))], owner), /^failed/)
    const owners = h.running(named('vpn').id).map(({ id }) => id)
    const joined = h.running(named('app').id).map(({ assignment }) => assignment?.networkOwnerId)
    assert.deepEqual([owners.length, joined], [1, owners], h.describe())
  })
