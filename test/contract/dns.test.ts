import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { encode, streamEncode } from 'dns-packet'
import { CallProcess } from '../lib/hosts/call-process.js'
import { dnsPeer } from '../lib/network/dns.js'
import { eventually } from '../lib/eventually.js'
import { Machine } from '../lib/hosts/machine.js'
import { needs } from '../lib/needs.js'
import { endpoint, networkTable, networkTables, service } from '../lib/fakes/network-tables.js'
import type { NodeNetworkCalls } from '../lib/network/node-network-process.js'

const program = fileURLToPath(new URL('../lib/network/node-network-process.js', import.meta.url))
const table = networkTable(
  { id: 'shop' },
  Array.from({ length: 200 }, (_, n) => endpoint(`web.${n}`, [`10.0.1.${n + 10}`], { serviceId: 'web' })),
  [service('web', ['10.0.1.2'])],
)

test('the processes of the DNS server', { skip: needs('nftables') }, async (t) => {
  const machine = await Machine.boot('dns')
  const directory = mkdtempSync(join(tmpdir(), 'skep-dns-'))
  t.after(async () => {
    await machine.stop()
    rmSync(directory, { recursive: true })
  })
  const startDaemon = () => new CallProcess<NodeNetworkCalls>(machine.wrap, program, directory)
  let daemon = startDaemon()
  const pidsOf = (half: 'monitor' | 'server'): readonly string[] =>
    [...machine.run('ps -eww -o pid=,args=').matchAll(/^ *(\d+) .*dns-(\w+)\.js/gm)].flatMap(
      ([, pid = '', name]) => (name === half ? pid : []),
    )
  const status = () => readFileSync(machine.path(`/proc/${pidsOf('server')[0]}/status`), 'utf8')
  const isReplaced = (before: readonly string[]) => {
    const now = pidsOf('server')
    return now.length === 1 && !now.some((pid) => before.includes(pid))
  }

  const createNamespace = (name: string) => {
    machine.run(`ip netns add ${name}`)
    machine.run(`ip -n ${name} link set lo up`)
    return dnsPeer(machine, `/run/netns/${name}`)
  }
  const attach = (id: string, address: string) => {
    machine.run(`ip -n sk-shop link add ${id} type veth peer name ${id}-inner`)
    const common = { networkId: 'shop', mac: '02:42:f2:00:00:02', addresses: [address] }
    return daemon.call('attach', { ...common, id, device: id, sandbox: `/run/netns/${id}` })
  }
  const upstream = dnsPeer(machine)
  await upstream.call('serve', '127.0.0.1', '192.0.2.1')
  await daemon.call('openNetwork', table.network)
  await daemon.call('setTables', networkTables([table]))
  const client = createNamespace('client')
  await attach('client', '10.0.1.3')

  await t.test('respond in a container without routes, which can still use port 53 itself', async () => {
    await client.call('serve', '0.0.0.0', '192.0.2.99')
    for (const transport of ['udp', 'tcp'] as const) {
      assert.equal(await client.call('ask', 'web', transport), '10.0.1.2')
      assert.equal(await client.call('ask', 'a.example', transport), '192.0.2.1')
    }
    assert.equal((await client.call('ask', 'tasks.web', 'tcp')).split(' ').length, 200)
  })

  await t.test('load rules that nft can read', () => {
    const rules = machine.run('ip netns exec client nft list ruleset')
    const query = 'ip saddr != 127.0.0.11 ip daddr 127.0.0.11'
    assert.match(rules, new RegExp(`${query} udp dport 53 ct original zone set (\\d+)\n[^]*:\\1\n`))
    assert.match(rules, new RegExp(`${query} tcp dport 53 dnat to 127.0.0.11:\\d+\n`))
  })

  await t.test('parse queries without privileges, files or a network', () => {
    assert.match(status(), /^Uid:(\t65520){4}\nGid:(\t65520){4}$/m)
    assert.match(status(), /^CapPrm:\t0+$/m)
    const [pid] = pidsOf('server')
    assert.equal(machine.run(`ls -A /proc/${pid}/root/`), '')
    assert.equal(machine.run(`nsenter --target ${pid} --net ip link show up`), '')
  })

  await t.test('follow the servers of the host, and skip those that fail', async () => {
    await upstream.call('serve', '127.0.0.2', '192.0.2.2')
    const use = async (servers: readonly string[], result: string) => {
      writeFileSync(machine.path('/run/resolv.conf'), servers.map((one) => `nameserver ${one}\n`).join(''))
      await eventually(result, async () => (await client.call('ask', 'a.example')) === result)
      assert.equal(await client.call('ask', 'a.example', 'tcp'), result)
    }
    await use(['127.0.0.3'], 'SERVFAIL')
    await use(['127.0.0.3', '127.0.0.2'], '192.0.2.2')
  })

  await t.test('withstand a hostile container, whose namespace appears after it was attached', async () => {
    await attach('hostile', '10.0.1.4')
    const hostile = createNamespace('hostile')
    await eventually('a response', () => hostile.call('ask', 'web', 'tcp'))
    const memoryKb = () => Number(/^RssAnon:\s+(\d+)/m.exec(status())?.[1])
    const [pids, beforeKb] = [pidsOf('server'), memoryKb()]

    const query = { questions: [{ type: 'A' as const, name: 'tasks.web' }] }
    const fromPortZero = `socket(S, AF_INET, SOCK_RAW, 17) or die; $q = pack('H*', shift);
      send(S, pack('nnnn', 0, 53, 8 + length $q, 0) . $q, 0, pack_sockaddr_in(0, inet_aton('127.0.0.11'))) or die`
    const perl = ['perl', '-MSocket', '-e', fromPortZero, encode(query).toString('hex')]
    await machine.exec('nsenter', '--net=/run/netns/hostile', ...perl)
    await hostile.call('flood', 30, Buffer.alloc(65_537, 'c00c', 'hex').fill(0xff, 0, 2))
    await hostile.call('flood', 30, Buffer.alloc(4 << 20, streamEncode(query)))
    await hostile.call('flood', 200, Buffer.of(0))

    assert.equal(await client.call('ask', 'web', 'tcp'), '10.0.1.2')
    assert.equal(await hostile.call('ask', 'web'), '10.0.1.2')
    assert.deepEqual(pidsOf('server'), pids)
    assert.ok(memoryKb() - beforeKb < 30_000, `grew from ${beforeKb} to ${memoryKb()} KB`)
    await hostile.kill()
  })

  await t.test(
    'lose no query while skepd is stopped, or while a skepd without tables replaces them',
    async () => {
      const before = pidsOf('server')
      const moreRounds = async () => {
        const rounds = await client.call('rounds')
        await eventually('more queries', async () => (await client.call('rounds')) > rounds + 10)
      }
      await client.call('startLoad', ['web', 'a.example'])
      await daemon.kill()
      await moreRounds()
      daemon = startDaemon()
      await eventually('the successor alone', () => isReplaced(before))
      await moreRounds()
      assert.deepEqual(await client.call('stopLoad'), ['10.0.1.2', '192.0.2.2'])
      assert.ok(!(await upstream.call('seen')).includes('web'))
    },
  )

  for (const [half, signal] of [
    ['server', 'KILL'],
    ['monitor', 'KILL'],
    ['server', 'STOP'],
  ] as const) {
    await t.test(`are replaced after SIG${signal} to the ${half}`, async () => {
      const before = pidsOf('server')
      machine.run(`kill -${signal} ${pidsOf(half)[0]}`)
      await eventually('a new server', () => isReplaced(before))
      assert.equal(await eventually('a response', () => client.call('ask', 'web', 'udp', 500)), '10.0.1.2')
    })
  }

  await t.test('exit when the node leaves, and leave no rule in a container', async () => {
    await daemon.call('remove')
    await eventually('their end', () => pidsOf('server').length + pidsOf('monitor').length === 0)
    assert.equal(machine.run('ip netns exec client nft list ruleset'), '')
  })
})
