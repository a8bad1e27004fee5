import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { latestClusterVersion } from '../../../../src/model/cluster/cluster-version.js'
import { openStack, service } from './stack.js'

const member = { TaskTemplate: { Networks: [{ Target: 'fixed' }] } }
const at = (address: string) => ({ ...member, Labels: { 'skep.ip': `fixed=${address}` } })

async function open(t: TestContext) {
  const shop = await openStack(t, {
    'new:crashes': { refuses: 'failed' },
    'dns:crashes': { refuses: 'failed' },
  })
  const build = { release: '', clusterVersion: latestClusterVersion }
  await shop.h.write((tx) => tx.nodes.list().forEach(({ id }) => tx.update('nodes', id, { build })))
  const listAddresses = (name: string) =>
    shop.h.running(shop.named(name).id).flatMap(({ networks }) => networks[0]?.addresses)
  return { ...shop, listAddresses }
}

test('no virtual IP takes the fixed address of a service that comes later in the same deployment', async (t) => {
  const { deploy, listAddresses } = await open(t)
  const first = service('first:1', at('172.20.0.99'))
  assert.equal(await deploy([first]), 'done')
  assert.equal(await deploy([first, service('web:1', member), service('dns:1', at('172.20.0.2'))]), 'done')
  assert.deepEqual(listAddresses('dns'), ['172.20.0.2/24'])
})

test('a failed release with another address returns to the old one', async (t) => {
  const { h, deploy, listAddresses } = await open(t)
  await deploy([service('dns:1', at('172.20.0.2'))], [], [], { rollsBack: true })
  const failed = [service('dns:crashes', at('172.20.0.9')), service('web:1', member)]
  assert.equal(await deploy(failed, [], [], { rollsBack: true }), 'failed rolled-back dns')
  await h.run(30_000)
  assert.deepEqual(listAddresses('dns'), ['172.20.0.2/24'])
})

test('a service takes its address back if its renamed successor fails', async (t) => {
  const { h, deploy, listAddresses } = await open(t)
  await deploy([service('old:1', at('172.20.0.53'))])
  assert.match(await deploy([service('new:crashes', at('172.20.0.53'))]), /^failed/)
  await h.run(7000)
  assert.deepEqual(listAddresses('old'), ['172.20.0.53/24'])
})
