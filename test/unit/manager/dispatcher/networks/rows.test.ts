import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildEndpointRow,
  buildNetworkRow,
  buildNodeRow,
  buildServiceRow,
} from '../../../../../src/manager/dispatcher/networks/rows.js'
import { predefinedNetworkLabel, type Node, type Task } from '../../../../../src/model/objects.js'
import { proxyNetwork } from '../../../../../src/model/services/sites.js'
import { TaskState } from '../../../../../src/model/tasks/task-state.js'
import { buildProxyNetworkRules } from '../../../../../src/worker/dataplane/plan/proxy-network.js'
import { aNetwork, aNode } from '../../../../lib/fakes/builders.js'
import { balanced, nodeWithDataPath, overlay, runs } from './objects.js'

test('an overlay network has a row once it has its addresses', () => {
  const Options = { encrypted: '', 'com.docker.network.driver.mtu': '1400' }
  assert.deepEqual(buildNetworkRow(overlay('net', 1, { Internal: true, Options })), {
    id: 'net',
    name: 'net',
    vxlanId: 4097,
    subnets: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }],
    ingress: false,
    internal: true,
    encrypted: true,
    mtu: 1400,
  })
  assert.equal(buildNetworkRow(aNetwork({ id: 'new' })), undefined)
  assert.equal(
    buildNetworkRow(aNetwork({ id: 'host', driverState: { name: 'host', options: {} } })),
    undefined,
  )
  assert.equal(
    buildNetworkRow(aNetwork({ id: 'n', driverState: { name: 'overlay', options: {} } })),
    undefined,
  )
  assert.equal(buildNetworkRow(overlay('n', 1, { Labels: { [predefinedNetworkLabel]: 'true' } })), undefined)
})

test("a node's row has its reported address, or else the address that managers see", () => {
  const addr = (fields: Partial<Node>) => buildNodeRow(nodeWithDataPath('n1', 1, fields))?.addr
  assert.equal(addr({}), '192.0.2.1')
  assert.equal(addr({ dataPath: { addr: '198.51.100.1' } }), '198.51.100.1')
  const status = { state: 'ready' as const, message: '', addr: '127.0.0.1' }
  assert.equal(addr({ status, managerAddr: '192.0.2.9:2377' }), '192.0.2.9')
  assert.equal(addr({ status, managerAddr: '[2001:db8::9]:2377' }), '2001:db8::9')
  assert.equal(addr({ managerAddr: 'manager.example:2377' }), '192.0.2.1')
  assert.equal(addr({ status: { ...status, addr: 'fe80::1%eth0' } }), undefined)
  assert.equal(addr({ status: { ...status, addr: '::ffff:192.0.2.7' } }), '192.0.2.7')
})

test('a node that cannot carry traffic has no row', () => {
  assert.equal(buildNodeRow(aNode({ id: 'old', index: 1 })), undefined)
  assert.equal(
    buildNodeRow(nodeWithDataPath('n1', 1, { dataPath: { addr: '', problem: 'no nft' } })),
    undefined,
  )
  const { index: _none, ...unnumbered } = nodeWithDataPath('n1', 1)
  assert.equal(buildNodeRow(unnumbered), undefined)
  assert.equal(buildNodeRow(nodeWithDataPath('n1', 1, { witness: true })), undefined)
  assert.equal(
    buildNodeRow(nodeWithDataPath('n1', 1, { status: { state: 'ready', message: '', addr: '' } })),
    undefined,
  )
})

test("a node's row includes its keys and additional addresses", () => {
  const known = { id: 'n1', index: 1, addr: '192.0.2.1' }
  assert.deepEqual(buildNodeRow(nodeWithDataPath('n1', 1)), known)
  const more = {
    ipv6: true as const,
    publicKey: `${'k'.padEnd(43, 'A')}=`,
    simulated: true as const,
  }
  assert.deepEqual(buildNodeRow(nodeWithDataPath('n1', 1, { dataPath: { addr: '', ...more } })), {
    ...known,
    ...more,
  })
})

const [attachment] = runs('t', 'n1', ['net']).networks

function serving(fields: Partial<Task>, node?: Node): boolean | undefined {
  assert.ok(attachment !== undefined)
  return buildEndpointRow(runs('t', 'n1', ['net'], fields), attachment, node)?.serving
}

test('a container serves while it runs, listens and is meant to run, and its node is up', () => {
  const running = { state: TaskState.Running, timestampMs: 0, message: '' }
  assert.equal(serving({}), true)
  assert.equal(serving({ desiredState: TaskState.Complete }), true, 'a job')
  assert.equal(serving({ desiredState: TaskState.Shutdown }), false)
  assert.equal(serving({ status: { ...running, portWait: { kind: 'starting' } } }), false)
  assert.equal(serving({ status: { ...running, isolated: true } }), false)
  assert.equal(serving({ status: { ...running, proxy: { frozen: true } } }), false)
  assert.equal(serving({ status: { ...running, state: TaskState.Starting } }), false)
  assert.equal(
    serving({}, nodeWithDataPath('n1', 1, { status: { state: 'unknown', message: '', addr: '' } })),
    true,
  )
  assert.equal(
    serving({}, nodeWithDataPath('n1', 1, { status: { state: 'down', message: '', addr: '' } })),
    false,
  )
  const away = { state: 'disconnected', message: '', addr: '' } as const
  assert.equal(
    serving({}, nodeWithDataPath('n1', 1, { status: { ...away, evidence: 'daemon-stopped' } })),
    true,
  )
  assert.equal(
    serving({}, nodeWithDataPath('n1', 1, { status: { ...away, evidence: 'engine-stopped' } })),
    false,
  )
  assert.equal(serving({ status: { ...running, state: TaskState.Failed } }), undefined)
  assert.equal(serving({ status: { ...running, state: TaskState.Pending } }), undefined)
})

test("a container's DNS names are its name, its ID and its hostname", () => {
  assert.ok(attachment !== undefined)
  const container = { containerId: 'abcdef0123456789', pid: 1, exitCode: 0 }
  const status = { state: TaskState.Running, timestampMs: 0, message: '', container }
  const spec = { ContainerSpec: { Hostname: '{{.Service.Name}}-{{.Task.Slot}}.{{.Node.Hostname}}' } }
  const task = runs('t', 'n1', ['net'], { status, spec, slot: 3 })
  const { names } = buildEndpointRow(task, attachment, nodeWithDataPath('n1', 1)) ?? {}
  assert.deepEqual(names, ['web.3.t', 'abcdef012345', 'web-3.n1'])
})

test('a standalone container supplies its own DNS names', () => {
  const place = { networkId: 'net', addresses: ['10.0.1.7/24'], aliases: ['tool'] }
  const spec = { NetworkAttachmentSpec: { ContainerID: 'c' } }
  assert.deepEqual(buildEndpointRow(runs('t', 'n1', ['net'], { spec }), place, undefined)?.names, ['tool'])
  assert.equal(buildEndpointRow(runs('t', 'n1', ['net']), { ...place, addresses: [] }, undefined), undefined)
})

test('a hostname template that cannot be expanded yields no DNS name', () => {
  assert.ok(attachment !== undefined)
  const spec = { ContainerSpec: { Hostname: '{{.Nonsense}}' } }
  assert.deepEqual(
    buildEndpointRow(runs('t', 'n1', ['net'], { spec }), attachment, nodeWithDataPath('n1', 1))?.names,
    ['web.1.t'],
  )
})

test('a service has its ports in the ingress network, and its aliases in the others', () => {
  const service = balanced('web', ['ingress', 'net'])
  const spec = {
    ...service.spec,
    TaskTemplate: { Networks: [{ Target: 'net', Aliases: ['www'] }] },
    Labels: { 'skep.lb': 'sourcehash', 'skep.drain-delay': '5s' },
  }
  const row = (id: string, Ingress: boolean) => {
    const network = buildNetworkRow(overlay(id, 1, { Ingress }))
    return network && buildServiceRow({ ...service, spec }, network)
  }
  const options = { balancing: 'sourcehash', ingress: 'preserve', publishAddr: [] }
  const ports = [{ TargetPort: 80, PublishedPort: 8080 }]
  assert.deepEqual(row('net', false), {
    id: 'web',
    names: ['web', 'www'],
    virtualIps: ['10.0.9.9'],
    ports: [],
    options,
  })
  assert.deepEqual(row('ingress', true), {
    id: 'web',
    names: ['web'],
    virtualIps: ['10.0.9.9'],
    ports,
    options,
  })
  const ofCompose = (Replicas: number, id: string) => {
    const named = { ...spec, Labels: { 'skep.container-name': 'front' }, Mode: { Replicated: { Replicas } } }
    const network = buildNetworkRow(overlay(id, 1, { Ingress: id === 'ingress' }))
    const found = network && buildServiceRow({ ...service, spec: named }, network)
    return [found?.names.join(), found?.isOneContainer]
  }
  assert.deepEqual(ofCompose(1, 'net'), ['web,www,front', true])
  assert.deepEqual(ofCompose(2, 'net'), ['web,www,front', undefined])
  assert.deepEqual(ofCompose(1, 'ingress'), ['web', undefined])
  const { endpoint, ...unseen } = service
  const [ingress, net] = [overlay('ingress', 1, { Ingress: true }), overlay('net', 1)].map(buildNetworkRow)
  assert.ok(endpoint !== undefined && ingress !== undefined && net !== undefined)
  assert.equal(buildServiceRow(unseen, net), undefined, 'the allocator has not seen it')
  const onHost = { ...endpoint, ports: [{ TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] }
  assert.equal(buildServiceRow({ ...service, endpoint: onHost }, ingress), undefined)
})

test('a node cannot choose a name by reporting it as the ID of its container', () => {
  assert.ok(attachment !== undefined)
  const task = runs('t', 'n1', ['net'])
  const status = { ...task.status, container: { containerId: 'example.com', pid: 2, exitCode: 0 } }
  assert.equal(
    buildEndpointRow({ ...task, status }, attachment, undefined)?.names.includes('example.com'),
    false,
  )
})

test('visitors wait only for a prepared successor that shows no sign of trouble', () => {
  const status = { state: TaskState.Ready, timestampMs: 0, message: '' }
  const inProxyNetwork = { networkId: proxyNetwork.id, addresses: ['10.0.4.2/22'], aliases: [] }
  const isAwaited = (fields: Partial<Task>) =>
    buildEndpointRow(runs('t', 'n1', ['net'], { status, ...fields }), inProxyNetwork, undefined)?.isAwaited
  assert.equal(isAwaited({ rollout: { predecessor: { kind: 'listening' } } }), true)
  assert.equal(isAwaited({}), undefined)
  const slow = {
    ...status,
    state: TaskState.Running,
    portWait: { kind: 'timed-out', fault: { text: 'closed' } } as const,
  }
  assert.equal(isAwaited({ rollout: { predecessor: { kind: 'listening' } }, status: slow }), true)
  for (const fields of [
    { status: { ...status, state: TaskState.Preparing } },
    { status: { ...status, state: TaskState.Running } },
    {
      status: {
        ...status,
        state: TaskState.Running,
        portWait: { kind: 'timed-out', fault: { text: 'on 81', listensElsewhere: true as const } } as const,
      },
    },
    { status: { ...status, err: 'its data is missing' } },
    { restart: { attempts: 1, quickFailures: 1 } },
    { desiredState: TaskState.Shutdown },
  ])
    assert.equal(
      isAwaited({ rollout: { predecessor: { kind: 'listening' } }, ...fields }),
      undefined,
      JSON.stringify(fields),
    )
})

test('a proxy on a node that is away reaches only the tasks from before', () => {
  const row = (address: string, fields: Partial<Task>, node?: Node) =>
    buildEndpointRow(
      runs(address, 'n1', ['net'], fields),
      { networkId: proxyNetwork.id, addresses: [address], aliases: [] },
      node,
    ) ?? assert.fail()
  const refused = (state: Node['status']['state']) => {
    const node = aNode({ id: 'n1', status: { state, message: '', addr: '', sinceMs: 50 } })
    const proxy = { serviceAnnotations: { name: 'proxy', labels: { 'skep.http.proxy': 'true' } } }
    const rows = [
      row('10.0.0.2', proxy, node),
      row('10.0.0.3', { clusterMs: 49 }),
      row('10.0.0.4', { clusterMs: 51 }),
    ]
    return buildProxyNetworkRules(rows, { nodes: new Map(), silent: new Set() })
      .join()
      .match(/10\.0\.0\.2 \. [\d.]+/g)
  }
  assert.deepEqual(refused('down'), ['10.0.0.2 . 10.0.0.4'])
  assert.deepEqual(refused('disconnected'), refused('down'))
  assert.deepEqual([refused('ready'), refused('unknown')], [null, null])
})
