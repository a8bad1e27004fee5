import assert from 'node:assert/strict'
import { test } from 'node:test'
import { swarmNetworkNameLabel } from '../../../../src/worker/engine/swarm-networks.js'
import {
  buildDockerBody,
  listNetworkRefs,
  splitEndpoints,
} from '../../../../src/node/attachments/create-body.js'
import { getNamespaceRequest, resolveSwarmNetwork } from '../../../../src/node/attachments/memberships.js'
import { namespaceTask, buildPodmanBody } from '../../../../src/node/attachments/podman.js'
import {
  chosenSettings,
  parseContainerRequest,
  getEndpointRequest,
  engineEndpoint,
  localEndpoint,
  requestLabel,
  type EndpointRequest,
} from '../../../../src/node/attachments/requests.js'
import { linksOption, macOption, namespacePath } from '../../../../src/worker/dataplane/attach/index.js'
import type { ContainerInspect } from '../../../../src/client/responses.js'
import type { HostConfig } from '../../../../src/worker/engine/types.js'
import { taskIdLabel } from '../../../../src/worker/executor/container-config.js'
import { aTask } from '../../../lib/fakes/builders.js'

const none = { IPAMConfig: null, Aliases: null, Links: null, MacAddress: '', GwPriority: 0, DriverOpts: null }
const web = { network: 'web', networkId: 'net1', settings: none }
const attachment = { ...aTask({ id: 'a1' }), networks: [] }

test('a network that the engine does not have, or has only for the swarm, may be a swarm network', () => {
  const networks = [
    { Id: 'db0123456789abcd', Name: 'local', Labels: {} },
    { Id: 'ef0123456789abcd', Name: 'skep-web', Labels: { [swarmNetworkNameLabel]: 'web' } },
  ]
  const of = (...refs: string[]) => refs.flatMap((ref) => resolveSwarmNetwork(ref, networks) ?? [])
  assert.deepEqual(of('', 'bridge', 'host', 'container:x', 'local', 'db0123456789'), [])
  assert.deepEqual(of('db', 'myhost', 'hosts', 'skep-web', 'ef0123456789'), [
    'db',
    'myhost',
    'hosts',
    'web',
    'web',
  ])
})

test("an endpoint stores the user's request, and passes links and the MAC address to the driver", () => {
  const settings = {
    ...none,
    Aliases: ['api'],
    Links: ['a:b', 'c:d'],
    MacAddress: '02-AB-00-00-00-01',
    DriverOpts: { own: '1' },
  }
  const request = { ...web, settings }
  const endpoint = engineEndpoint(request, { IPAMConfig: { IPv4Address: '10.0.1.2' } })
  assert.deepEqual(getEndpointRequest(endpoint), request)
  const { IPAMConfig, Aliases, DriverOpts } = endpoint
  assert.deepEqual(
    [IPAMConfig, Aliases, DriverOpts?.[macOption], DriverOpts?.[linksOption]],
    [{ IPv4Address: '10.0.1.2' }, null, '02:ab:00:00:00:01', 'a:b,c:d'],
  )
  assert.deepEqual(chosenSettings(localEndpoint(request)), { ...settings, IPAMConfig: {} })
  assert.deepEqual(Object.keys(engineEndpoint(web).DriverOpts ?? {}), ['skep.request'])
  for (const text of ['{', '{}']) assert.equal(parseContainerRequest({ [requestLabel]: text }), undefined)
})

test('a new container gets the names of its swarm networks, and keeps its other networks', () => {
  const body = {
    MacAddress: '02:00:00:00:00:01',
    HostConfig: { NetworkMode: 'net1', Init: true },
    NetworkingConfig: { EndpointsConfig: { db: { Aliases: ['x'] }, local: {} } },
  }
  assert.deepEqual([listNetworkRefs(body), listNetworkRefs({})], [['net1', 'db', 'local'], ['']])
  const found = new Map([
    ['net1', { id: 'net1', name: 'web' }],
    ['db', { id: 'net2', name: 'db' }],
  ])
  const main = { ...web, mode: 'net1', settings: { ...none, MacAddress: body.MacAddress } }
  const second = { network: 'db', networkId: 'net2', settings: { ...none, Aliases: ['x'] } }
  assert.deepEqual(buildDockerBody(body, splitEndpoints(body, found)), {
    ...body,
    HostConfig: { NetworkMode: 'web', Init: true },
    NetworkingConfig: { EndpointsConfig: { web: localEndpoint(main), db: localEndpoint(second), local: {} } },
  })
  assert.equal(buildDockerBody({}, splitEndpoints({}, found)).HostConfig, undefined)
})

test('on Podman, the prepared namespace publishes the ports of its container', () => {
  const prepared = [{ attachment, plan: { NetworkMode: 'ns:/a1', Dns: ['127.0.0.11'] } }]
  const create = (HostConfig: HostConfig, requests = [web]) =>
    buildPodmanBody({ HostConfig }, { requests, others: {} }, prepared)
  const PortBindings = { '53/udp': [{ HostIp: '::', HostPort: '5353' }], 80: [{}], '81/tcp': null }
  const body = create({ PortBindings, Dns: ['10.0.0.53'] })
  assert.deepEqual(body.HostConfig, { NetworkMode: 'ns:/a1', PortBindings: {}, Dns: ['127.0.0.11'] })
  const request = parseContainerRequest(body.Labels) ?? assert.fail()
  assert.deepEqual([request.host.Dns, request.endpoints], [['10.0.0.53'], { web: none }])
  const { id, endpoint } = namespaceTask({ ...attachment, id: 'a2' }, request)
  assert.equal(id, 'a1')
  assert.deepEqual(endpoint?.ports, [
    { Protocol: 'tcp', TargetPort: 80, PublishedPort: 0, PublishMode: 'host' },
    { Protocol: 'udp', TargetPort: 53, PublishedPort: 5353, PublishMode: 'host' },
  ])
  assert.throws(() => create({ PortBindings: { 80: [{}, { HostPort: '1-2' }], 81: [] } }), /single ports/)
  assert.throws(() => create({}, [web, { ...web, network: 'db' }]), /cannot join a second network/)
})

test('on Podman, a network that needs no namespace replaces the network mode', () => {
  const NetworkingConfig = { EndpointsConfig: { lan: {} } }
  const body = buildPodmanBody(
    { HostConfig: { NetworkMode: 'net1' } },
    { requests: [{ ...web, mode: 'net1' }], others: { local: {} } },
    [{ attachment, plan: { NetworkMode: 'lan', NetworkingConfig } }],
  )
  assert.deepEqual(
    [body.HostConfig, body.NetworkingConfig],
    [{ NetworkMode: 'lan' }, { EndpointsConfig: { lan: {}, local: {} } }],
  )
})

test('a label cannot name a namespace outside of the directory of namespaces', () => {
  const host = { NetworkMode: '', Dns: [], PortBindings: {} }
  const idOf = (namespaceId: string) =>
    parseContainerRequest({ [requestLabel]: JSON.stringify({ endpoints: {}, host, namespaceId }) })
      ?.namespaceId
  assert.deepEqual(['a1', 'a/../b'].map(idOf), ['a1', undefined])
})

test('on Podman, only the network that the network mode names replaces it', () => {
  const prepared = ['lan1', 'lan2'].map((NetworkMode) => ({
    attachment,
    plan: { NetworkMode, NetworkingConfig: {} },
  }))
  const modeOf = (second: EndpointRequest) =>
    buildPodmanBody({ HostConfig: { NetworkMode: 'db' } }, { requests: [web, second], others: {} }, prepared)
      .HostConfig?.NetworkMode
  const db = { ...web, network: 'db' }
  assert.deepEqual([modeOf({ ...db, mode: 'db' }), modeOf(db)], ['lan2', 'db'])
})

test('on Podman, a container without host settings keeps its labels, and stores empty settings', () => {
  const prepared = [{ attachment, plan: {} }]
  const { Labels } = buildPodmanBody({ Labels: { own: '1' } }, { requests: [web], others: {} }, prepared)
  assert.deepEqual(
    [Labels?.['own'], parseContainerRequest(Labels)?.host],
    ['1', { NetworkMode: '', Dns: [], PortBindings: {} }],
  )
})

test('a stored request that lacks a field is ignored', () => {
  assert.equal(getEndpointRequest({ DriverOpts: { 'skep.request': '{"network":"web"}' } }), undefined)
  assert.equal(parseContainerRequest({ [requestLabel]: '{"endpoints":{},"host":{}}' }), undefined)
})

test("a task's image cannot ask for networks with a label", () => {
  const host = { NetworkMode: 'web', Dns: [], PortBindings: {} }
  const request = JSON.stringify({ endpoints: { web: {} }, namespaceId: 't1', host })
  const requestWith = (labels: Readonly<Record<string, string>>) => {
    const Labels: Readonly<Record<string, string>> = { [requestLabel]: request, ...labels }
    const container = { Config: { Labels }, HostConfig: { NetworkMode: `ns:${namespacePath('t1')}` } }
    return getNamespaceRequest(container as ContainerInspect)
  }
  assert.ok(requestWith({}))
  assert.equal(requestWith({ [taskIdLabel]: 't1' }), undefined)
})
