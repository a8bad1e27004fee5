import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DaemonClient } from '../../../src/client/daemon-client.js'
import { findEndpoint } from '../../../src/client/endpoint.js'
import type { Mount, ServiceSpec } from '../../../src/model/spec/index.js'
import { projectPathsLabel } from '../../../src/model/volumes/service-data.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { eventually } from '../../lib/eventually.js'
import { projectOfText } from '../../unit/cli/compose/stack-of.js'
import { fetchKnownServices } from '../../../src/deploy/bind-facts.js'

function buildSpec(stack: string, sources: readonly string[], labels = {}): ServiceSpec {
  const Mounts = sources.map((Source, index): Mount => ({
    Type: Source.startsWith('/') ? 'bind' : 'volume',
    Source,
    Target: `/data/${index}`,
  }))
  return {
    Name: `${stack}_db`,
    Labels: { 'com.docker.stack.namespace': stack, 'skep.data': 'all', ...labels },
    TaskTemplate: { ContainerSpec: { Image: 'db', Mounts } },
  }
}

test('a deployment learns of the other stacks whose data it may mount, and of no others', async (t) => {
  const skepd = await Skepd.start()
  t.after(() => skepd.stop())
  await skepd.request('POST', '/swarm/init', {
    body: { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' },
  })
  const deployed = [
    // Another machine has deployed this project from /srv/shop.
    buildSpec('shop', ['/srv/shop/data'], { [projectPathsLabel]: '{"./data":"/srv/shop/data"}' }),
    buildSpec('volume', ['shared']),
    buildSpec('above', ['/mnt']),
    buildSpec('below', ['/mnt/files/old']),
    buildSpec('moved', ['/srv/shop/uploads']),
    buildSpec('unrelated', ['other', '/opt/other']),
  ]
  for (const body of deployed)
    assert.equal((await skepd.request('POST', '/services/create', { body })).status, 201)
  const api = new DaemonClient(findEndpoint({ DOCKER_HOST: skepd.host }))
  const project = projectOfText('services: { db: { image: db } }')
  const findOthers = async (sources: readonly string[]) => {
    const named = { ...project, model: { ...project.model, name: 'shop' } }
    const { others } = await fetchKnownServices(api, named, [buildSpec('shop', sources)])
    return others.map(({ spec }) => spec.Name ?? '').sort()
  }
  // Too many sources for a URL ask for all services.
  const many = Array.from({ length: 1000 }, (_, index) => `volume${index}`)
  await eventually('all data to be recorded', async () => (await findOthers(many)).length === 5)

  assert.deepEqual(await findOthers([]), [])
  assert.deepEqual(await findOthers(['shared', '/mnt/files']), ['above_db', 'below_db', 'volume_db'])
  assert.deepEqual(await findOthers([`${project.directory}/uploads`]), ['moved_db'])
})
