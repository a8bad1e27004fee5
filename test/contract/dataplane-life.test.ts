import assert from 'node:assert/strict'
import { afterEach, beforeEach, test } from 'node:test'
import { DataPathLab, endpoint, network, service } from '../lib/network/dataplane-lab.js'
import { dualStackGateway } from '../lib/network/gateway.js'
import { findProgram, needs } from '../lib/needs.js'

const skip = needs('nftables')
const port = 8080
const virtualIp = '10.0.2.2'
const namespace = 'sk-abcdefghijkl'
const otherSkepd = 'another skepd carries the networks of this host: end it, then restart this one'

let lab: DataPathLab

beforeEach(async () => {
  if (skip === false) lab = await DataPathLab.create(2)
})

afterEach(async () => {
  if (skip === false) await lab.stop()
})

/** Starts a client on the first host, and one of the service's containers on each host. */
async function populate() {
  for (const host of lab.hosts) await host.call('openNetwork', network)
  const client = await lab.container(1, 11)
  for (const [host, last] of [
    [1, 12],
    [2, 13],
  ] as const) {
    await (await lab.container(host, last)).call('listen', port)
  }
  // The last endpoint has no container: managers list a container before it starts.
  const endpoints = [endpoint(1, 11, false), endpoint(1, 12), endpoint(2, 13), endpoint(1, 14, false)]
  await lab.setTables(endpoints)
  return { client, endpoints }
}

test('the VXLAN devices stay if the first tables arrive during other work', { skip }, async () => {
  const { endpoints } = await populate()
  // The output starts with the interface index, which changes if the device is recreated.
  const device = () => lab.run(1, `ip -n ${namespace} -o link show vx0`)
  const before = device()
  const restarted = await lab.restart(1)
  await restarted.call('open')
  await Promise.all([
    restarted.call('reconcile'),
    lab.setTables(endpoints),
    restarted.call('openNetwork', network),
  ])
  assert.equal(device(), before)
})

test('containers keep their network while skepd is restarted', { skip }, async () => {
  const { client, endpoints } = await populate()
  const endLoad = client.load(virtualIp, port, 'tcp', { timeoutMs: 10_000 })
  const restarted = await lab.restart(1)
  assert.equal(await restarted.call('open'), undefined)
  // The engine may start a container before skepd has reached a manager.
  await restarted.call('openNetwork', network)
  const late = await lab.container(1, 14)
  assert.match(await late.call('request', virtualIp, port), /^c1[23] /)
  await restarted.call('reconcile')
  await lab.setTables(endpoints)
  assert.deepEqual(await restarted.call('diff'), [])
  assert.deepEqual((await endLoad()).failures, [])
  assert.deepEqual(
    (await restarted.call('endpoints')).map(({ id }) => id),
    ['c11', 'c12', 'c14'],
  )
})

test('a second skepd on a host does not touch the networks of the first', { skip }, async () => {
  const second = lab.second(1)
  assert.equal(await second.call('open'), otherSkepd)
  await second.kill()
})

test('a container whose interface vanished does not delay the others', { skip }, async () => {
  const { client, endpoints } = await populate()
  const [host] = lab.hosts
  lab.run(1, `ip -n ${namespace} link del vo12`)
  await lab.setTables(endpoints.map((one) => ({ ...one, serving: one.id === 'task13' })))
  assert.match(await client.call('request', virtualIp, port), /^c13 /)
  await host?.call('detach', 'c12')
  assert.deepEqual(await host?.call('diff'), [])
  await assert.rejects(
    async () =>
      host?.call('attach', {
        id: 'ghost',
        networkId: network.id,
        sandbox: '',
        device: 'vo99',
        mac: '02:42:0a:00:02:63',
        addresses: ['10.0.2.99'],
      }),
    { message: 'interface vo99 does not exist' },
  )
})

test(
  'a network reclaims its VXLAN ID from an earlier swarm, but not from other programs',
  { skip },
  async () => {
    const [host] = lab.hosts
    const device = `vx0 type vxlan id ${network.vxlanId} dstport 4789 nolearning`
    lab.run(1, 'ip netns add sk-formerswarm')
    lab.run(1, `ip link add netns sk-formerswarm name ${device}`)
    await host?.call('openNetwork', network)
    await host?.call('setTables', lab.tables(1, [], service))
    assert.deepEqual(await host?.call('diff'), [])

    await host?.call('closeNetwork', network.id)
    lab.run(1, `ip link add name ${device}`)
    await assert.rejects(async () => host?.call('openNetwork', network), {
      message:
        `network front: VXLAN id ${network.vxlanId} is in use by device vx0 of the host: ` +
        'remove it, or create the network with another id',
    })
    assert.equal(lab.run(1, 'ip netns list'), '')
  },
)

test(
  'a host that enables forwarding drops other hosts’ packets and keeps its default route',
  { skip },
  async () => {
    assert.equal(lab.run(1, 'sysctl -n net.ipv6.conf.eth0.accept_ra'), '1\n')
    await lab.hosts[0]?.call('reconcile')
    assert.equal(lab.run(1, 'iptables -S FORWARD'), '-P FORWARD ACCEPT\n', 'no network needs it yet')
    await lab.hosts[0]?.call('openGateway', dualStackGateway.settings)
    for (const iptables of ['iptables', 'ip6tables']) {
      assert.match(
        lab.run(1, `${iptables} -S FORWARD`),
        /^-P FORWARD DROP\n-A FORWARD -o docker_gwbridge .*ACCEPT\n/,
      )
    }
    assert.equal(lab.run(1, 'sysctl -n net.ipv6.conf.eth0.accept_ra'), '2\n')
    assert.equal(lab.run(1, 'sysctl -n net.ipv6.conf.all.forwarding'), '1\n')
  },
)

/**
 * Replaces `nft` on the first host with one that treats `name` as a keyword.
 * @returns a function that restores the real `nft`.
 */
function reserveName(name: string): () => void {
  const nft = findProgram('nft')
  const script = `#!/bin/sh
[ "$1" != --version ] || exec echo nftables v9
sed s/${name}/accept/ | /run/nft "$@"`
  lab.run(1, `cp ${nft} /run/nft`)
  lab.run(1, 'tee /run/future-nft', script)
  lab.run(1, 'chmod +x /run/future-nft')
  lab.run(1, `mount --bind /run/future-nft ${nft}`)
  return () => lab.run(1, `umount --lazy ${nft}`)
}

test('rules that nft refuses are reported in one line until they load', { skip }, async () => {
  const [host] = lab.hosts
  assert.ok(host !== undefined)
  const diff = async () => (await host.call('diff')).map(({ what }) => what).join('\n')
  let undo = reserveName('sk_filter-tunnel')
  await assert.rejects(lab.setTables([]))
  await assert.rejects(host.call('openNetwork', network), { message: /^network front: .*syntax error.*$/ })
  assert.match(await diff(), /^cannot set up the host's network: .*syntax error.*: chain accept \{$/)
  undo()
  await host.call('reconcile')
  assert.equal(await diff(), '')

  undo = reserveName('sk_vips')
  await assert.rejects(host.call('openNetwork', network))
  assert.match(await diff(), /^cannot set up network front: .*syntax error.*$/)
  undo()
  await host.call('openNetwork', network)
  assert.equal(await diff(), '')
})

test('the probe loads the real rules, and again after an upgrade of nft', { skip }, async () => {
  reserveName('sk_raw')
  const problem = await (await lab.restart(1)).call('open')
  assert.match(problem ?? '', /^nftables v9 cannot load Skep's rules .*syntax error.* chain accept \{$/)
})

test('nothing is left after removal', { skip }, async () => {
  const ours = () =>
    [
      'ip netns list',
      'ip -o link show',
      'ip route show table all',
      'ip rule show',
      'ip -6 rule show',
      'nft list ruleset',
      'ss -Hltun',
    ]
      .flatMap((line) => lab.run(1, line).split('\n'))
      .filter((line) => /\bsk|gwbridge|\b24[0-3]\.|proto 83|fwmark|goto|:8081 /.test(line))
  const { endpoints } = await populate()
  await lab.hosts[0]?.call('openGateway', dualStackGateway.settings)
  const tables = lab.tables(1, endpoints, service)
  const ingress = {
    network: { ...network, id: 'ingress', vxlanId: 8_000_002, ingress: true },
    endpoints: new Map(),
    services: new Map([
      [service.id, { ...service, ports: [{ Protocol: 'tcp', TargetPort: port, PublishedPort: 8081 }] }],
    ]),
  }
  await lab.hosts[0]?.call('setTables', {
    ...tables,
    networks: new Map([...tables.networks, ['ingress', ingress]]),
  })
  assert.match(lab.run(1, 'ss -Hltn'), /:8081 /)
  lab.run(1, 'ip netns add sk-formerswarm')
  assert.ok(ours().length > 20)
  await lab.hosts[0]?.call('remove')
  assert.deepEqual(ours(), [])
})
