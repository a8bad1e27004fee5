import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { DataPathNode } from '../../src/model/networks/data-path.js'
import { DataPathLab, endpoint, network, service } from '../lib/network/dataplane-lab.js'
import type { TrafficClient } from '../lib/network/traffic.js'
import { eventually } from '../lib/eventually.js'
import { findProgram, needs } from '../lib/needs.js'

const skip = needs('wireguard')
const port = 8080
const server = '10.0.2.12'
const encrypted = { ...network, encrypted: true }

let lab: DataPathLab
let client: TrafficClient

before(async () => {
  if (skip !== false) return
  lab = await DataPathLab.create(2)
  for (const host of lab.hosts) await host.call('openNetwork', encrypted)
  client = await lab.container(1, 11)
  await (await lab.container(2, 12)).call('listen', port)
  lab.run(1, 'nft -f -', counters)
  await sendKeys()
})

after(async () => {
  if (skip === false) await lab.stop()
})

/** nftables counters for the packets that leave the first host. */
const counters = `table inet wire {
  counter encrypted { }
  counter plain { }
  chain out {
    type filter hook postrouting priority 300; policy accept;
    oifname "eth0" udp dport 51820 counter name encrypted accept
    oifname "eth0" meta l4proto { tcp, udp } counter name plain
  }
}
`
const packets = (counter: string) =>
  Number(/packets (\d+)/.exec(lab.run(1, `nft list counter inet wire ${counter}`))?.[1])

/** Sends every host the current public keys of all hosts, as the managers would. */
async function sendKeys(...more: readonly DataPathNode[]): Promise<void> {
  const nodes = new Map(more.map((node) => [node.id, node]))
  for (const [index, node] of [...lab.nodes.values()].entries()) {
    const { publicKey } = (await lab.hosts[index]?.call('description')) ?? {}
    assert.ok(publicKey !== undefined)
    nodes.set(node.id, { ...node, publicKey })
  }
  const theirs = more.map(({ id, index }) => ({ ...endpoint(2, 20 + index), nodeId: id }))
  for (const [index, host] of lab.hosts.entries()) {
    const tables = lab.tables(index + 1, [endpoint(1, 11), endpoint(2, 12), ...theirs], service)
    const networks = new Map(
      [...tables.networks].map(([id, table]) => [id, { ...table, network: encrypted }] as const),
    )
    await host.call('setTables', { ...tables, nodes, networks })
  }
}

test('packets of an encrypted network leave the host only inside the tunnel', { skip }, async () => {
  assert.equal(await client.call('request', server, port), 'c12 10.0.2.11')
  assert.ok(packets('encrypted') > 0)
  assert.equal(packets('plain'), 0)
})

test('a peer whose key wg refuses does not affect the others', { skip }, async () => {
  const [first] = lab.hosts
  assert.ok(first !== undefined)
  const publicKey = `${'B'.repeat(43)}=`
  await sendKeys({ id: 'evil', index: 9, addr: '10.77.0.9', publicKey })
  const another = { ...encrypted, id: 'second00000000000000000a', vxlanId: 8_000_004 }
  await first.call('openNetwork', another)
  await first.call('closeNetwork', another.id)
  assert.equal(await client.call('request', server, port), 'c12 10.0.2.11')
  const said = JSON.stringify(await first.call('diff'))
  assert.match(said, /no encrypted traffic goes to the node at 10\.77\.0\.9:51820: .*Key is not/)
  await sendKeys()
})

test('no packet leaves the host while the tunnel is missing', { skip }, async () => {
  const endLoad = client.load(server, port, 'tcp', { timeoutMs: 10_000 })
  lab.run(1, 'ip link del skwg0')
  await lab.hosts[0]?.call('reconcile')
  await eventually('a response', async () => (await client.call('request', server, port)).startsWith('c12 '))
  await endLoad()
  assert.equal(packets('plain'), 0)
})

test('a node without WireGuard refuses encrypted networks and says why', { skip }, async () => {
  await lab.hosts[1]?.call('close')
  lab.run(2, `mount --bind /dev/null ${findProgram('wg')}`)
  const next = lab.second(2)
  try {
    assert.equal(await next.call('open'), undefined)
    await assert.rejects(
      next.call('openNetwork', {
        ...encrypted,
        id: 'another0000000000000000a',
        name: 'safe',
        vxlanId: 8_000_002,
      }),
      /^Error: network safe: encrypted networks need WireGuard: install wireguard-tools/,
    )
    await next.call('openNetwork', { ...network, id: 'plain00000000000000000a', vxlanId: 8_000_003 })
    await next.call('remove')
  } finally {
    await next.kill()
  }
})
