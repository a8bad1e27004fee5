import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findIgnoredLabelWarnings } from '../../../../src/manager/problems/labels.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { aSpec, Fixture } from './fixture.js'

test('a service that has a misspelt label stays manageable, but gets no other', async () => {
  const fixture = new Fixture()
  const Labels = { 'Skep.http.allow': '10.0.0.0/8' }
  const volume = { Type: 'volume', Source: 'v', Target: '/v', VolumeOptions: { Labels } }
  const spec = aSpec({ Labels }, { Labels, Mounts: [volume] })
  const web = await fixture.addService(aSpec())
  await assert.rejects(fixture.update(web, spec), /misspelt/)
  await fixture.write((tx) => tx.update('services', web.id, { spec }))

  assert.match(findIgnoredLabelWarnings(fixture.service(web.id))[0]?.text ?? '', /write skep.http.allow$/)
  await fixture.update(web, { ...spec, Mode: { Replicated: { Replicas: 2 } } })
  await fixture.addService({ ...spec, Name: 'web-run', Labels: { 'skep.one-off': 'web' } })
  await assert.rejects(fixture.update(web, { ...spec, Labels: { ...Labels, 'Skep.lb': 'x' } }), /misspelt/)
})

test('a setting on a node or a network is refused', async () => {
  const fixture = new Fixture()
  const { id, version, spec } = await fixture.addNode('n1')
  const Labels = { 'skep.encrypt': 'on' }
  const refusal = /skep.encrypt is a label of the swarm/
  await assert.rejects(fixture.control.updateNode({ id, version, spec: { ...spec, Labels } }), refusal)
  await assert.rejects(fixture.control.createNetwork({ spec: { Name: 'net', Labels } }), refusal)
})

test('a port that gets another number keeps its address', async () => {
  const fixture = new Fixture()
  await fixture.addIngress()
  const publishing = (label: string, ...numbers: number[]): ServiceSpec =>
    aSpec({
      Labels: { 'skep.publish-addr': label },
      EndpointSpec: { Ports: numbers.map((PublishedPort) => ({ PublishedPort, TargetPort: 5432 })) },
    })
  const db = await fixture.addService(publishing('5432=127.0.0.1', 5432))
  await assert.rejects(fixture.update(db, publishing('5432=127.0.0.1', 5433)), /5432\/tcp .* would open/)
  await fixture.update(db, publishing('5433=127.0.0.1', 5433))
  await fixture.update(db, publishing('5433=127.0.0.1', 5433, 80))
})

test('a deployment without origins needs the variables of the last one', async () => {
  const fixture = new Fixture()
  const deploy = (key: string, variables: string[], names: string[], more: object = {}) => {
    const serviceName = `shop_${key}`
    const source = { directory: '/', files: [], namesFiles: false, envFiles: [], profiles: [] }
    const services = [aSpec({ Name: serviceName, Labels: { [stackLabel]: 'shop' } })]
    const sources = [{ ...source, serviceNames: [serviceName], variables }]
    const stack = { networks: [], configs: [], secrets: [], dependencies: [], services, sources }
    return fixture.deployStack({ ...stack, unsetVariables: [{ serviceName, names }] }, more)
  }
  const refusal = /would lose the variable PW, which had a value/
  await deploy('db', ['PW'], ['NEVER'])
  await assert.rejects(deploy('db', [], ['PW', 'NEVER'], { dryRun: true }), refusal)
  await assert.rejects(deploy('renamed', [], ['PW']), refusal)
  await deploy('web', [], [])
  await assert.rejects(deploy('db', [], ['PW']), refusal)

  await fixture.control.removeStack({ name: 'shop', dryRun: false, withVolumes: false })
  await assert.rejects(deploy('db', [], ['PW']), refusal)
  await deploy('db', [], [])
  await deploy('db', [], ['PW'])
})

test('a cluster volume needs a mount of its type', async () => {
  const fixture = new Fixture()
  const ClusterVolumeSpec = { AccessMode: { MountVolume: {} } }
  await fixture.control.createVolume({ options: { Name: 'data', Driver: 'csi', ClusterVolumeSpec } })
  const mounting = (Type: string) => aSpec({}, { Mounts: [{ Type, Source: 'data', Target: '/data' }] })
  await assert.rejects(fixture.addService(mounting('volume')), /data is a cluster volume/)
  const web = await fixture.addService(mounting('cluster'))
  await assert.rejects(fixture.update(web, mounting('volume')), /data is a cluster volume/)
})
