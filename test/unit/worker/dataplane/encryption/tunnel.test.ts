import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../../../src/env/log.js'
import { CommandError } from '../../../../../src/worker/dataplane/apply/command-runner.js'
import { Tunnel, type TunnelInput } from '../../../../../src/worker/dataplane/encryption/tunnel.js'
import { emptyNamespace } from '../../../../../src/worker/dataplane/plan/desired.js'
import type {
  DataPathNode,
  NetworkTables,
  TunnelSettings,
} from '../../../../../src/model/networks/data-path.js'
import { deriveKeyPair, peerChanges } from '../../../../../src/worker/dataplane/encryption/wireguard.js'
import { endpoint, networkTable, networkTables } from '../../../../lib/fakes/network-tables.js'
import { SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'
import { ScriptedKernel } from '../scripted-kernel.js'

interface FakeDevice {
  key: string
  port: string
  readonly peers: Map<string, { endpoint: string; allowedIps: string; handshake: number }>
}

/** Fakes `ip`, `wg` and `wireguard-go`, and keeps the state of their devices. */
class FakeHost extends ScriptedKernel {
  readonly devices = new Map<string, FakeDevice>()
  readonly commands: string[] = []

  override run(program: string, args: readonly string[], input = ''): Promise<string> {
    const words = program === 'sh' ? ['wg', ...args.slice(3)] : [program, ...args]
    const line = words.join(' ')
    if (line === 'wg show all dump') return Promise.resolve(this.#dump())
    if (program === 'ss') {
      const isTaken = [...this.devices.values()].some(({ port }) => line.endsWith(`:${port}`))
      return Promise.resolve(isTaken ? 'UNCONN 0 0 *:51820 *:*\n' : '')
    }
    this.commands.push(line)
    if (input.includes('= bad'))
      return Promise.reject(new CommandError('wg', '', 1, 'Key is not the correct length or format'))
    const device = this.devices.get(words[2] ?? '') ?? { key: '(none)', port: '0', peers: new Map() }
    if (program === 'wireguard-go') this.devices.set(words[1] ?? '', device)
    if (line.includes('private-key')) device.key = clamped(input)
    if (words[3] === 'listen-port') device.port = words[4] ?? ''
    if (words[1] === 'addconf') {
      for (const [, key = '', endpoint = '', allowedIps = ''] of input.matchAll(
        /= (.+)\n.*= (.+)\n.*= (.+)\n/g,
      )) {
        device.peers.set(key, { endpoint, allowedIps, handshake: 0 })
      }
    }
    if (line.endsWith('remove')) device.peers.delete(words[4] ?? '')
    return Promise.resolve('')
  }

  #dump(): string {
    return [...this.devices]
      .flatMap(([name, { key, port, peers }]) => [
        [name, key, 'public', port, 'off'],
        ...[...peers].map(([key, peer]) => [
          name,
          key,
          '(none)',
          peer.endpoint,
          peer.allowedIps,
          peer.handshake,
          0,
          0,
          25,
        ]),
      ])
      .map((fields) => `${fields.join('\t')}\n`)
      .join('')
  }
}

/** Clamps a private key, as WireGuard does. */
function clamped(key: string): string {
  const bytes = Buffer.from(key, 'base64')
  bytes[0] = (bytes[0] ?? 0) & 0xf8
  bytes[31] = ((bytes[31] ?? 0) & 0x7f) | 0x40
  return bytes.toString('base64')
}

const tablesWith = (publicKey: string, own: Partial<DataPathNode> = {}) => ({
  ...networkTables([
    networkTable({ id: 'safe', encrypted: true }, [endpoint('t', ['10.0.1.3'], { nodeId: 'node-2' })]),
  ]),
  nodes: new Map([
    ['node-1', { id: 'node-1', index: 1, addr: '10.77.0.1', ...own }],
    ['node-2', { id: 'node-2', index: 2, addr: '10.77.0.2', publicKey }],
  ]),
})

const open = (env: SimulatedEnv, kernel: FakeHost) => Tunnel.open({ env, kernel, kind: 'userspace' })

/** Returns the input of `Tunnel.update` for a node with an encrypted network. */
const input = (tables?: NetworkTables): TunnelInput => {
  const { network } = networkTable({ id: 'safe', encrypted: true })
  return { tables, networks: new Map([[network.id, network]]), mtu: 1420, isInUse: true }
}

const start = () => new SimulatedEnv()

test('the device gets its key, its port and its peers', async () => {
  const host = new FakeHost()
  const tunnel = await open(start(), host)
  await tunnel.update(input(tablesWith('a=')))
  assert.deepEqual([...host.devices.keys()], ['skwg0'])
  const { key, port, peers } = host.devices.get('skwg0') ?? assert.fail()
  assert.deepEqual(
    [deriveKeyPair(key).publicKey, port, [...peers.keys()]],
    [tunnel.publicKey, '51820', ['a=']],
  )
  assert.ok(!host.commands.some((line) => line.includes(key)), 'the private key is no argument')

  host.commands.length = 0
  await tunnel.update(input(tablesWith('a=')))
  assert.deepEqual(host.commands, [], 'nothing is touched that is right')
  await tunnel.update(input(tablesWith('c=')))
  assert.deepEqual(host.commands, ['wg set skwg0 peer a= remove', 'wg addconf skwg0'])
})

test('a deleted device is created again with its old key', async () => {
  const host = new FakeHost()
  const tunnel = await open(start(), host)
  await tunnel.update(input(tablesWith('a=')))
  const key = host.devices.get('skwg0')?.key
  host.devices.delete('skwg0')
  await tunnel.update(input(tablesWith('a=')))
  assert.equal(host.devices.get('skwg0')?.key, key)
})

test('the next skepd continues with the key of the device', async () => {
  const host = new FakeHost()
  const first = await open(start(), host)
  await first.update(input())
  assert.deepEqual((await open(new SimulatedEnv(2), host)).publicKey, first.publicKey)
})

test('a retired key stays on the device until the managers list its successor', async () => {
  const host = new FakeHost()
  const tunnel = await open(start(), host)
  const onDevice = () => deriveKeyPair(host.devices.get('skwg0')?.key ?? '').publicKey
  const old = tunnel.publicKey ?? ''
  await tunnel.update(input(tablesWith('a=', { publicKey: old })))
  assert.equal(tunnel.publicKey, old)

  const retired = input(tablesWith('a=', { publicKey: old, isKeyRetired: true }))
  await tunnel.update(retired)
  const next = tunnel.publicKey ?? ''
  assert.notEqual(next, old)
  await tunnel.update(retired)
  assert.deepEqual([tunnel.publicKey, onDevice()], [next, old])
  await tunnel.update(input(tablesWith('a=', { publicKey: next })))
  assert.deepEqual([tunnel.publicKey, onDevice()], [next, next])
})

test('a host without WireGuard reports what to install, and sends no unencrypted packets', async () => {
  const tunnel = await Tunnel.open({ env: start(), kernel: new FakeHost(), kind: undefined })
  assert.equal(tunnel.publicKey, undefined)
  assert.match(tunnel.problem ?? '', /install wireguard-tools/)
  await tunnel.update(input(tablesWith('a=')))
  const { nftables, routes } = tunnel.plan(emptyNamespace)
  assert.match(nftables, /ip daddr 243\.0\.0\.0\/16 drop/)
  assert.deepEqual(routes, [])
})

test('the device is removed with the last encrypted network', async () => {
  const host = new FakeHost()
  const tunnel = await open(start(), host)
  await tunnel.update(input())
  await tunnel.update({ tables: undefined, networks: new Map(), mtu: 1420, isInUse: false })
  assert.deepEqual(host.commands.slice(-1), ['host: delete link skwg0'])
  assert.equal(tunnel.plan(emptyNamespace), emptyNamespace)
})

test('a peer that wg refuses does not affect the others', async () => {
  const host = new FakeHost()
  const tunnel = await open(start(), host)
  const keys = ['a', 'bad', 'c', 'd']
  const nodes = keys.map((key, at) => ({
    id: key,
    index: at + 2,
    addr: `10.77.0.${at + 2}`,
    publicKey: `${key}=`,
  }))
  const table = networkTable(
    { id: 'safe', encrypted: true },
    keys.map((nodeId) => endpoint(nodeId, [], { nodeId })),
  )
  await tunnel.update(
    input({ ...networkTables([table]), nodes: new Map(nodes.map((node) => [node.id, node])) }),
  )
  assert.equal(tunnel.problem, undefined)
  assert.deepEqual([...(host.devices.get('skwg0')?.peers.keys() ?? [])], ['a=', 'c=', 'd='])
  assert.match(
    tunnel.refused.join(),
    /^no encrypted traffic goes to the node at 10\.77\.0\.3:51820: wg: Key is not/,
  )
  await tunnel.update(input(tablesWith('a=')))
  assert.deepEqual(tunnel.refused, [])
})

test('the MTU is set only once wireguard-go has answered, because it sets its own when it starts', async () => {
  const host = new FakeHost()
  await (await open(start(), host)).update({ ...input(), mtu: 1320 })
  const steps = host.commands.flatMap((line) => /^wireguard-go|private-key|set MTU .*/.exec(line) ?? [])
  assert.deepEqual(steps, ['wireguard-go', 'private-key', 'set MTU skwg0 1320'])
})

test('a kernel device is created once, forwards nothing, follows the MTU, and gets its port back', async () => {
  const kernel = new ScriptedKernel()
  const tunnel = await Tunnel.open({ env: start(), kernel, kind: 'kernel' })
  await tunnel.update(input())
  assert.deepEqual(kernel.take(/^host/), [
    'host: add link skwg0 type wireguard',
    'host: set sysctl net.ipv4.conf.skwg0.forwarding 0',
    'host: set MTU skwg0 1420',
    'host: bring up skwg0',
  ])

  const host = new FakeHost()
  const running = await open(start(), host)
  await running.update(input(tablesWith('a=')))
  Object.assign(host.devices.get('skwg0') ?? {}, { port: '1' })
  host.commands.length = 0
  await running.update({ ...input(tablesWith('a=')), mtu: 1300 })
  assert.deepEqual(host.commands, [
    'host: set sysctl net.ipv4.conf.skwg0.forwarding 0',
    'host: set MTU skwg0 1300',
    'host: bring up skwg0',
    'wg set skwg0 listen-port 51820 peer a= persistent-keepalive 0',
    'wg set skwg0 peer a= persistent-keepalive 10',
  ])
})

test('a move takes the peers to the new port, and meanwhile the other port leads to the device', async () => {
  const host = new FakeHost()
  const tunnel = await open(start(), host)
  const enter = async (settings: TunnelSettings) => {
    host.commands.length = 0
    await tunnel.update(input({ ...tablesWith('a='), ...settings }))
    return /udp dport .*/.exec(tunnel.plan(emptyNamespace).nftables)?.[0]
  }
  assert.equal(await enter({ tunnelMove: 'checking' }), undefined)
  assert.equal(await enter({ tunnelMove: 'accepting' }), 'udp dport 7946 udp dport set 51820')
  assert.equal(await enter({ tunnelPort: 7946, tunnelMove: 'moving' }), 'udp dport 51820 udp dport set 7946')
  assert.match(host.commands[0] ?? '', /listen-port 7946 peer a= endpoint 10\.77\.0\.2:7946 /)
  assert.equal(await enter({ tunnelPort: 7946 }), undefined)
})

test('the next skepd removes the device that remains, but not those of other programs', async () => {
  const host = new FakeHost()
  for (const name of ['skwg0', 'vpn']) host.devices.set(name, { key: '(none)', port: '0', peers: new Map() })
  const tunnel = await open(start(), host)
  assert.equal(tunnel.isNeeded, false)
  host.devices.delete('skwg0')
  for (let round = 0; round < 2; round++)
    await tunnel.update({ ...input(tablesWith('a=')), networks: new Map() })
  assert.deepEqual(
    [host.commands, tunnel.refused, tunnel.problem],
    [['host: delete link skwg0'], [], undefined],
  )
})

test('a network that is not open needs the tunnel only if it is an encrypted ingress network', async () => {
  const kernel = new ScriptedKernel()
  const tunnel = await Tunnel.open({ env: start(), kernel, kind: 'kernel' })
  kernel.take()
  for (const [ingress, encrypted] of [
    [false, true],
    [true, false],
    [true, true],
  ] as const) {
    const { networks } = networkTables([
      networkTable({ id: 'plain' }),
      networkTable({ id: 'n', ingress, encrypted }),
    ])
    await tunnel.update({
      tables: { ...tablesWith('a='), networks },
      networks: new Map(),
      mtu: 1420,
      isInUse: true,
    })
    const isNeeded = ingress && encrypted
    assert.deepEqual([tunnel.isNeeded, kernel.take(/PublicKey/).length], [isNeeded, isNeeded ? 1 : 0])
  }
  assert.deepEqual(tunnel.plan(emptyNamespace).addresses, [{ device: 'skwg0', address: '243.0.0.1/32' }])
})

test('a device that refuses every change is a problem until it works again', async () => {
  const broken = new CommandError('wg', '', 1, 'No such device')
  const kernel = new ScriptedKernel({ addconf: broken })
  const tunnel = await Tunnel.open({ env: start(), kernel, kind: 'kernel' })
  await tunnel.update(input(tablesWith('a=')))
  assert.match(tunnel.problem ?? '', /^cannot set up WireGuard: .*No such device/)
  kernel.outputs['addconf'] = ''
  await tunnel.update(input(tablesWith('a=')))
  assert.equal(tunnel.problem, undefined)

  kernel.outputs['show all'] = broken
  const unusable = await Tunnel.open({ env: start(), kernel, kind: 'kernel' })
  kernel.take()
  await unusable.update(input())
  assert.deepEqual([unusable.publicKey, kernel.take()], [undefined, []])
})

test('a peer is set again if its allowed IPs differ, or if it is not connected at its other address', () => {
  const desired = { publicKey: 'k', endpoint: '10.0.0.2:1', allowedIps: '243.0.0.2/32' }
  for (const [actual, connected, isSet] of [
    [{}, false, false],
    [{ allowedIps: '(none)' }, true, true],
    [{ endpoint: '10.0.0.9:1' }, true, false],
    [{ endpoint: '10.0.0.9:1' }, false, true],
  ] as const) {
    const peers = new Map([['k', { ...desired, handshakeMs: 0, ...actual }]])
    assert.deepEqual(
      peerChanges([desired], peers, () => connected),
      { set: isSet ? [desired] : [], remove: [] },
    )
  }
})

test('the log reports a refused peer once, and a device that was deleted', async (t) => {
  const warn = t.mock.method(silentLog, 'warn')
  const host = new FakeHost()
  const tunnel = await open(start(), host)
  await tunnel.update(input(tablesWith('bad=')))
  host.devices.delete('skwg0')
  await tunnel.update(input(tablesWith('bad=')))
  assert.deepEqual(
    warn.mock.calls.map((call) => call.arguments[0]),
    [{ what: tunnel.refused[0] }, { device: 'skwg0' }],
  )
})

test('a peer with a new key keeps the port that its NAT has chosen, unless it has moved', () => {
  const desired = { publicKey: 'new', endpoint: '10.0.0.2:51820', allowedIps: '243.0.0.2/32' }
  const endpointAfter = (endpoint: string) =>
    peerChanges([desired], new Map([['old', { ...desired, endpoint, handshakeMs: 0 }]]), () => true).set[0]
      ?.endpoint
  assert.deepEqual(['10.0.0.2:4711', '10.0.0.9:4711'].map(endpointAfter), ['10.0.0.2:4711', '10.0.0.2:51820'])
})

test('an encrypted swarm needs the device from its second node on, and the next skepd keeps it', async () => {
  const host = new FakeHost()
  const tunnel = await open(start(), host)
  const tables = { ...tablesWith('a='), networks: new Map(), encryption: 'on' } as const
  const alone = { ...tables, nodes: new Map([...tables.nodes].slice(0, 1)) }
  await tunnel.update({ ...input(alone), networks: new Map() })
  assert.deepEqual(host.commands, [])
  await tunnel.update({ ...input(tables), networks: new Map() })
  host.commands.length = 0
  await (await open(start(), host)).update({ ...input(), networks: new Map() })
  assert.deepEqual([host.commands, host.devices.get('skwg0')?.peers.size], [[], 1])
})

test('if another program has the port, the problem names the way to the other port', async () => {
  const host = new FakeHost()
  host.devices.set('wg0', { key: '(none)', port: '51820', peers: new Map() })
  const tunnel = await open(start(), host)
  await tunnel.update(input(tablesWith('a=')))
  assert.match(tunnel.problem ?? '', /another program has port 51820\/udp.*skep\.encrypt\.port=7946/)
  // A route through the missing device would fail the rest of the host's plan.
  assert.deepEqual(tunnel.plan(emptyNamespace).routes, [])
})
