import assert from 'node:assert/strict'
import { execSync } from 'node:child_process'
import { readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { HostCommandRunner } from '../../src/worker/dataplane/apply/command-runner.js'
import { getNamespaceName, type DataPath } from '../../src/worker/dataplane/interface.js'
import { gatewayNetworkId } from '../../src/worker/dataplane/local-endpoint.js'
import { openDataPath } from '../../src/worker/dataplane/node-network.js'
import { ProbeResponder } from '../../src/worker/dataplane/peers/host-probe.js'
import type { NetworkTables } from '../../src/model/networks/data-path.js'
import { endpoint, network, service } from '../lib/network/dataplane-lab.js'
import { eventually } from '../lib/eventually.js'
import { dualStackGateway } from '../lib/network/gateway.js'
import { HeldTimers } from '../lib/fakes/held-timers.js'
import { findProgram, needs } from '../lib/needs.js'
import { enterOwnNetwork } from '../lib/runner/own-network.js'

/**
 * In these tests, only timers shorter than half a second fire automatically. A repair that needs a longer one never
 * happens.
 */

const skip = needs('nftables')
if (skip === false) enterOwnNetwork(import.meta.url)

const sweepMs = 5000
const forwarding = '/proc/sys/net/ipv4/ip_forward'
const namespace = getNamespaceName(network.id)
const inside = `nsenter --net=/run/netns/${namespace}`
const inGateway = 'nsenter --net=/run/netns/sk-gateway'
const ingress = {
  ...network,
  id: 'ingress',
  vxlanId: network.vxlanId + 1,
  ingress: true,
  subnets: [{ subnet: '10.0.0.0/24', gateway: '10.0.0.1' }],
}
const timers = new HeldTimers(500)
let dataPath: DataPath

const sh = (line: string) => execSync(line, { encoding: 'utf8' })
/**
 * Returns the last allocated PID, which counts started processes and threads, because this file has its own PID
 * namespace.
 */
const lastPid = () => Number(readFileSync('/proc/sys/kernel/ns_last_pid', 'utf8'))
const suspicions = () => timers.logged.filter((line) => /suspecting drift|reading it again/.test(line))

function tables(...local: readonly number[]): NetworkTables {
  const endpoints = [endpoint(2, 13), ...local.map((last) => endpoint(1, last))]
  const inIngress = endpoints.map((one, at) => ({ ...one, addresses: [`10.0.0.${at + 10}`] }))
  const published = {
    ...service,
    ports: [8080, 8081].map((PublishedPort) => ({ Protocol: 'tcp', TargetPort: 80, PublishedPort }) as const),
    options: { ...service.options, publishAddr: ['8081=lan0'] },
  }
  const byId = <T extends { id: string }>(all: readonly T[]) => new Map(all.map((one) => [one.id, one]))
  return {
    nodeId: 'node1',
    port: 4789,
    nodes: byId([1, 2].map((index) => ({ id: `node${index}`, index, addr: `10.200.0.${index + 1}` }))),
    networks: new Map([
      [network.id, { network, endpoints: byId(endpoints), services: byId([service]) }],
      [ingress.id, { network: ingress, endpoints: byId(inIngress), services: byId([published]) }],
    ]),
  }
}

async function startContainer(last: number): Promise<void> {
  sh(`ip netns add c${last}
    ip link add sko${last} netns ${namespace} up type veth peer name eth0 netns c${last}
    ip link add skg${last} netns sk-gateway up type veth peer name eth1 netns c${last}`)
  const shared = { sandbox: `/run/netns/c${last}`, mac: `02:42:00:00:00:${last}`, taskId: `task${last}` }
  const { addresses } = endpoint(1, last)
  await dataPath.attach({ ...shared, id: `o${last}`, networkId: network.id, device: `sko${last}`, addresses })
  const gatewayEndpoint = {
    device: `skg${last}`,
    addresses: [`172.18.0.${last}`, `fd18::${last}`],
  }
  await dataPath.attach({ ...shared, ...gatewayEndpoint, id: `g${last}`, networkId: gatewayNetworkId })
}

/** @param afterMs the time to skip after the damage, for kinds of drift that the kernel does not report. */
async function assertRepaired(damage: string, afterMs = 0): Promise<void> {
  timers.skip(60_000)
  const { repaired } = dataPath
  sh(damage)
  if (afterMs > 0) timers.fire(afterMs)
  await eventually(`the repair of ${damage}`, () => dataPath.repaired > repaired)
  await timers.quiet()
}

before(async () => {
  if (skip !== false) return
  dataPath = await openDataPath({ env: timers.env, stateDir: '/run', addr: '' })
  await dataPath.setTables(tables(11))
  await dataPath.openGateway(dualStackGateway.settings)
  await dataPath.openNetwork(network)
  await startContainer(11)
  await timers.quiet()
})

after(async () => {
  if (skip === false) await dataPath.close()
})

test("skepd's own changes cause no comparison", { skip }, async () => {
  const earlier = suspicions()
  await startContainer(12)
  await dataPath.setTables(tables(11, 12))
  await dataPath.setSilentPeers(new Set(['node2']))
  await dataPath.setSilentPeers(new Set())
  await timers.quiet()
  await dataPath.setTables(tables(11))
  await Promise.all([dataPath.detach('o12'), dataPath.detach('g12')])
  sh(`${inGateway} ip link del skg12; ${inside} ip link del sko12`)
  await timers.quiet()
  assert.deepEqual(suspicions(), earlier)
})

test('an interface that skepd deletes leaves no difference, and causes no comparison', { skip }, async () => {
  const earlier = suspicions()
  await startContainer(14)
  await dataPath.setTables(tables(11, 14))
  await timers.quiet()
  await dataPath.detach('g14', async () => void sh(`${inGateway} ip link del skg14`))
  await dataPath.detach('o14', async () => void sh(`${inside} ip link del sko14`))
  await dataPath.setTables(tables(11))
  await timers.quiet()
  assert.deepEqual(suspicions(), earlier)
  assert.deepEqual(await dataPath.diff(), [])
})

test("neither an idle minute nor the engine's containers start a program", { skip }, async () => {
  sh('iptables -N DOCKER; ip link add docker0 up type bridge')
  await timers.quiet()
  sh('ip link add veth1 up master docker0 type veth peer name veth2; iptables -A DOCKER -j ACCEPT')
  const pid = lastPid()
  for (let ms = 0; ms < 60_000; ms += sweepMs) {
    timers.fire(sweepMs)
    await new Promise(setImmediate)
  }
  await timers.quiet()
  assert.equal(lastPid(), pid)
})

const notified = {
  'all rules of the host': 'nft flush ruleset',
  'a flushed chain': 'nft flush chain inet skep sk_filter-forward',
  'an added rule': 'nft insert rule inet skep sk_filter-forward accept',
  'an added set element': `${inGateway} nft add element inet skep sk_internal { skg11 }`,
  'the rules of a network': `${inside} nft delete table inet skep`,
  'a flush of iptables-nft': 'iptables -F',
  'a link': `${inGateway} ip link del skmesh`,
  'a link that was down': 'ip link set docker_gwbridge down; ip link set docker_gwbridge up',
  "a link's MTU": `${inside} ip link set vx0 mtu 1300`,
  'an address': 'ip addr del 172.18.0.1/16 dev docker_gwbridge',
  'a route': `${inside} ip route del fd00:2::13`,
  'a replaced route': 'ip route replace 172.18.0.0/17 dev eth0',
  'an added route': `${inside} ip route add 10.9.0.0/16 dev vx0`,
  'a routing rule': `${inGateway} ip rule flush protocol 83`,
  'a neighbour': 'ip neigh del 172.18.0.2 dev docker_gwbridge',
  'an fdb entry': `${inside} bridge fdb del 02:53:00:00:00:02 dev vx0 self`,
  forwarding: 'sysctl -w net.ipv4.ip_forward=0',
  "a device's forwarding": 'sysctl -w net.ipv4.conf.docker_gwbridge.forwarding=0',
  'the reverse path filter': `${inGateway} sysctl -w net.ipv4.conf.all.rp_filter=1`,
}
for (const [what, damage] of Object.entries(notified))
  test(`a notification leads to the repair of ${what}`, { skip }, () => assertRepaired(damage))

test('a port has only IPv4 while a rule in DOCKER-USER of either family restricts it', { skip }, async () => {
  const hasIpv6 = () => sh('ss -ltn').includes('[::]:8080 ')
  assert.equal(hasIpv6(), true)
  for (const iptables of ['iptables', 'ip6tables']) {
    timers.skip(60_000)
    sh(`${iptables} -N DOCKER-USER; ${iptables} -A DOCKER-USER -p tcp --dport 8080 -j DROP`)
    await eventually('IPv6 to close', () => !hasIpv6())
    sh(`${iptables} -R DOCKER-USER 1 -p tcp --dport 5432 -j DROP`)
    await eventually('IPv6 to open', hasIpv6)
    await timers.quiet()
    sh(`${iptables} -F DOCKER-USER`)
    await timers.quiet()
  }
})

const silent = {
  'a sysctl without notifications': 'sysctl -w net.ipv4.conf.docker_gwbridge.route_localnet=1',
  'a sysctl of a network': `${inside} sysctl -w net.ipv4.conf.all.send_redirects=1`,
  "a namespace's name": `ip netns del ${namespace}`,
}
for (const [what, damage] of Object.entries(silent))
  test(`the next sweep repairs ${what}`, { skip }, () => assertRepaired(damage, sweepMs))

test('the link to the host comes back with the addresses of both ends', { skip }, async () => {
  await assertRepaired('ip link del docker_gwbridge')
  await eventually('the route', () => sh('ip route show 172.18.0.0/17') !== '')
  await timers.quiet()
})

test('IP forwarding is restored without a comparison', { skip }, async () => {
  const pid = lastPid()
  writeFileSync(forwarding, '0')
  await eventually('forwarding', () => readFileSync(forwarding, 'utf8') === '1\n')
  await timers.quiet()
  assert.equal(lastPid(), pid)
})

test('a conflict over a route does not delay the repair of rules', { skip }, async () => {
  const route = () => sh('ip route show 172.18.0.0/17')
  do {
    sh('ip route del 172.18.0.0/17')
    await timers.quiet()
  } while (route() !== '')
  sh('nft delete table inet skep')
  await eventually('the table', () => sh('nft list tables').includes('inet skep'))
  timers.fire(sweepMs)
  await eventually('the route', () => route() !== '')
  await timers.quiet()
})

test('all repairs leave no difference', { skip }, async () => assert.deepEqual(await dataPath.diff(), []))

test('a foreign change made during one of skepd’s own is repaired', { skip }, async () => {
  const { repaired } = dataPath
  sh('nft insert rule inet skep sk_filter-forward accept')
  await dataPath.setTables(tables())
  await eventually('the repair', () => dataPath.repaired > repaired)
  await dataPath.setTables(tables(11))
})

test('a change whose notification was lost is repaired', { skip }, async () => {
  const routes = `seq 12000 | awk '{ print "route add 11.0." int($1 / 250) "." $1 % 250 " dev docker0" }'`
  await assertRepaired(`${routes} | ip -batch -; ip route del 172.18.0.0/17; ip link del docker0`)
  assert.match(suspicions().join('\n'), /lost notifications/)
})

test("the plans follow the host's MTU", { skip }, async () => {
  timers.skip(60_000)
  sh('ip link set eth0 mtu 1400')
  await eventually('the new MTU', () => sh(`${inside} ip link show vx0`).includes('mtu 1350'))
})

test('a port is published at an interface when its cable is plugged in', { skip }, async () => {
  timers.skip(60_000)
  sh('ip link add lan0 up type veth peer name vethcable; ip addr add 10.201.0.1/24 dev lan0')
  await timers.quiet()
  timers.skip(60_000)
  sh('ip link set vethcable up')
  await eventually('the rule', () => sh('nft list table inet skep').includes('10.201.0.1'))
})

test('the host probe rule is restored exactly once', { skip }, async () => {
  const responder = new ProbeResponder(timers.env, new HostCommandRunner())
  await responder.respondAs({ nodeId: 'node1', port: 4789 })
  sh('nft delete table inet skep_probe')
  await eventually('the table', () => sh('nft list tables').includes('skep_probe'))
  const table = sh('nft --handle list table inet skep_probe')
  await timers.quiet()
  assert.equal(sh('nft --handle list table inet skep_probe'), table)
  await responder.close()
})

test('the periodic full comparison covers the host and the networks', { skip }, async () => {
  for (const round of [1, 2]) {
    const pid = lastPid()
    timers.fire(300_000)
    await eventually(`comparison ${round}`, () => lastPid() > pid)
    await timers.quiet()
  }
})

const legacy = findProgram('xtables-legacy-multi')
test(
  'a flush of iptables-legacy is repaired',
  { skip: skip || (legacy === undefined && 'needs iptables-legacy') },
  async () => {
    sh(`mount --bind ${legacy} ${realpathSync(findProgram('iptables') ?? '')}`)
    await dataPath.reconcile()
    timers.fire(sweepMs)
    for (const damage of ['iptables -F', 'iptables -F', 'ip6tables -R FORWARD 1 -i other -j ACCEPT'])
      await assertRepaired(damage)
  },
)
