import assert from 'node:assert/strict'
import { execFileSync, fork } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { connect, createServer, type NetConnectOpts } from 'node:net'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { encode } from 'dns-packet'
import { resolverAddress } from '../../../src/worker/dataplane/addresses.js'
import { pluginSocketPath } from '../../../src/worker/dataplane/attach/index.js'
import { driverOptions } from '../../../src/worker/dataplane/attach/network-records.js'
import { diffDns } from '../../../src/worker/dataplane/dns/change.js'
import { Channel } from '../../../src/worker/dataplane/dns/channel.js'
import { emptyDnsConfig } from '../../../src/worker/dataplane/dns/config.js'
import {
  nodeFlags,
  type MonitorRequest,
  type MonitorStatus,
} from '../../../src/worker/dataplane/dns/protocol.js'
import { CallProcess } from '../../lib/hosts/call-process.js'
import { childrenOf, DaemonProcess, endProcess } from '../../lib/cluster/daemon-process.js'
import { eventually } from '../../lib/eventually.js'
import { datagramAttacks } from '../../lib/fuzz/datagram-attacks.js'
import { dnsFrame, dnsQuery } from '../../lib/fuzz/dns-messages.js'
import { allOf, fuzz, type Attack } from '../../lib/fuzz/fuzz.js'
import { installGauges } from '../../lib/fuzz/gauge.js'
import { httpProtocol } from '../../lib/fuzz/http.js'
import { below, mutateBytes, mutateJson, pick, randomBytes, type Grammar } from '../../lib/fuzz/mutations.js'
import { streamAttacks, type StreamProtocol } from '../../lib/fuzz/stream-attacks.js'
import { request } from '../../lib/clients/http-client.js'
import { needs } from '../../lib/needs.js'
import { endpoint, networkTable, service } from '../../lib/fakes/network-tables.js'
import type { NodeNetworkCalls } from '../../lib/network/node-network-process.js'
import { enterOwnNetwork } from '../../lib/runner/own-network.js'
import type { PortBinderCalls } from '../../lib/network/port-binder-process.js'
import { skepdPath } from '../../lib/cluster/programs.js'
import { seededRandom } from '../../lib/fakes/simulated-env.js'
import { firstSeed } from '../../sim/seeds.js'

const skip = needs('nftables', 'schedstat')
if (skip === false) enterOwnNetwork(import.meta.url)

/** Limits on UDP clients and forwarded DNS queries. Each keeps a socket open until its timeout. */
const maxUdpClients = 1024
const maxForwardedQueries = 1024

const helper = (name: string) => fileURLToPath(new URL(`../../lib/${name}.js`, import.meta.url))
const program = (name: string) => join(dirname(skepdPath), `${name}.js`)
const here = (command: string, ...args: string[]): [string, string[]] => [command, args]
const dial = (to: NetConnectOpts) => () => ({ socket: connect(to) })
const ip = (line: string) => execFileSync('ip', line.split(' '))
const anyBytes: Grammar = (random) => randomBytes(random, below(random, 3000))
const anyStream: StreamProtocol = { grammar: anyBytes, endless: { bytes: ['', 'x'] } }

/** A server for TCP and UDP, which ends with the test. */
async function serve(t: TestContext, host: string, port: number, respond: (input: Buffer) => Buffer) {
  const udp = createSocket('udp4').bind(port, host)
  udp.on('message', (input, from) => udp.send(respond(input), from.port, from.address, () => undefined))
  const tcp = createServer((socket) => {
    socket.on('error', () => socket.destroy()).on('drain', () => socket.resume())
    socket.unref().on('data', (input) => socket.write(respond(input)) || socket.pause())
  }).listen(port, host)
  t.after(() => {
    udp.close()
    tcp.close()
  })
  await Promise.all([once(udp, 'listening'), once(tcp, 'listening')])
}

/** Returns attacks on the TCP and UDP ports of a proxy that forwards to an echo server. */
function forwarding(host: string, tcpPort: number, udpPort: number) {
  const serves = async () => {
    assert.equal(await text(connect(tcpPort, host).end('hello')), 'hello')
    const socket = createSocket('udp6')
    let received = ''
    socket.on('message', (message) => (received = message.toString()))
    await eventually('an echo', () => {
      socket.send('hello', udpPort, host)
      return received === 'hello'
    }).finally(() => socket.close())
  }
  const attacks = allOf(
    streamAttacks(dial({ host, port: tcpPort }), anyStream),
    datagramAttacks(host, udpPort, anyBytes),
  )
  return { serves, attacks, keptFiles: maxUdpClients }
}

test('the sockets of the data path withstand any input', { skip }, async (t) => {
  const { directory, gaugeOf } = await installGauges(t)
  const network = new CallProcess<NodeNetworkCalls>(here, helper('network/node-network-process'), directory)
  t.after(() => endProcess(network.pid, 'SIGKILL'))
  await eventually('the plugin to listen', () => existsSync(pluginSocketPath))
  const gauges = [await gaugeOf(network.pid)]
  const serves = async () =>
    assert.match(
      (await request({ socketPath: pluginSocketPath }, 'POST', '/Plugin.Activate')).text,
      /NetworkDriver/,
    )

  const ids = { NetworkID: 'n', EndpointID: 'e' }
  const ports = [{ Proto: 6, Port: 80, HostIP: '', HostPort: 8080, HostPortEnd: 8080 }]
  const bodies = {
    CreateNetwork: {
      NetworkID: 'n',
      Options: {
        'com.docker.network.generic': driverOptions({
          kind: 'overlay',
          network: networkTable({ id: 'shop' }).network,
        }),
      },
    },
    CreateEndpoint: { ...ids, Interface: { Address: '10.0.1.3/24', MacAddress: '' }, Options: {} },
    Join: { ...ids, SandboxKey: '/run/netns/none' },
    ProgramExternalConnectivity: { ...ids, Options: { 'com.docker.network.portmap': ports } },
    ...Object.fromEntries(
      ['RevokeExternalConnectivity', 'Leave', 'DeleteEndpoint', 'DeleteNetwork'].map((name) => [name, ids]),
    ),
  }
  const calls = httpProtocol(
    Object.entries(bodies).map(([name, body]) => ({ line: `POST /NetworkDriver.${name}`, body })),
  )
  await fuzz(t, 'network plugin', {
    gauges,
    serves,
    attacks: streamAttacks(dial({ path: pluginSocketPath }), calls),
  })
})

test('the sockets of published ports withstand any input', { skip }, async (t) => {
  const { directory, gaugeOf } = await installGauges(t)
  await serve(t, '127.0.0.1', 7, (input) => input)

  const binder = new CallProcess<PortBinderCalls>(here, helper('network/port-binder-process'))
  t.after(() => endProcess(binder.pid, 'SIGKILL'))
  const claim = { port: 8080, at: [], isHostMode: true, to: { host: '127.0.0.1', port: 7 } }
  await binder.call('reserve', [
    { ...claim, protocol: 'tcp' },
    { ...claim, protocol: 'udp' },
  ])
  const reserved = { host: '127.0.0.1', port: 8080 }
  await fuzz(t, 'published port', {
    gauges: [await gaugeOf(binder.pid)],
    attacks: allOf(
      streamAttacks(dial(reserved), anyStream, 0),
      datagramAttacks(reserved.host, reserved.port, anyBytes),
    ),
    serves: async () => assert.equal(await text(connect(reserved)), ''),
  })

  const proxy = new DaemonProcess('proxy', 'env', [
    '-C',
    directory,
    process.execPath,
    program('ipv6-proxy-main'),
    'control',
  ])
  t.after(() => proxy.signal('SIGKILL'))
  await eventually('the proxy to listen', () => proxy.log().includes('ready'))
  const control = { path: join(directory, 'control') }
  const targets = 'tcp/::/8080/127.0.0.1/7\nudp/::1/8080/127.0.0.1/7'
  const setTargets = (list: string) => text(connect(control).end(`${list}\nend\n`))
  await setTargets(targets)
  const inProxy = { gauges: [await gaugeOf(proxy.pid)], log: () => proxy.log() }
  await fuzz(t, 'IPv6 proxy', { ...inProxy, ...forwarding('::1', 8080, 8080) })

  const oddTargets = [
    'tcp/::/1/127.0.0.1/99999',
    'udp/::/1/127.0.0.1/0',
    'tcp//',
    'udp/a/b',
    '/',
    'tcp/::/0/::/7',
  ]
  const useTarget: Attack = {
    name: 'invalid targets',
    run: async () => {
      for (const target of oddTargets) assert.match(await setTargets(target), /^invalid socket/)
    },
  }
  const requests = streamAttacks(dial(control), {
    grammar: (random) => Buffer.from(`${targets}\n${pick(random, oddTargets)}\nend\n`),
    endless: { targets: ['', 'tcp/::/8080/127.0.0.1/7\n'] },
    costly: { 'many targets': `${Array.from({ length: 50_000 }, (_, n) => `x/${n}\n`).join('')}end\n` },
  })
  await fuzz(t, 'control socket of the IPv6 proxy', {
    ...inProxy,
    attacks: { ...requests, fixed: [useTarget, ...requests.fixed] },
    serves: async () => assert.equal(await setTargets(targets), '\n\n'),
  })
})

test('the socket of the watchdog withstands any input', { skip }, async (t) => {
  const { directory, gaugeOf } = await installGauges(t)
  const watchdog = new DaemonProcess('watchdog', 'env', [
    '-C',
    directory,
    process.execPath,
    program('watchdog-main'),
    'engine.sock',
  ])
  t.after(() => watchdog.signal('SIGKILL'))
  await eventually('the watchdog to listen', () => watchdog.log().includes('ready'))
  const socket = { path: join(directory, 'watchdog.sock') }
  const request = JSON.stringify({ db: { action: 'unpause', containerIds: ['0'.repeat(64)], atMs: 0 } })
  await fuzz(t, 'watchdog', {
    gauges: [await gaugeOf(watchdog.pid)],
    log: () => watchdog.log(),
    attacks: streamAttacks(dial(socket), {
      grammar: () => Buffer.from(request),
      endless: { name: ['{"', 'a'] },
    }),
    serves: async () => assert.match(await text(connect(socket).end(request)), /"db":/),
  })
})

test('the sockets of the DNS server withstand any input', { skip }, async (t) => {
  const { directory, gaugeOf } = await installGauges(t)
  // The test process plays the container.
  ip(`netns attach container ${process.pid}`)
  const sandbox = '/run/netns/container'
  const endpoints = Array.from({ length: 200 }, (_, n) =>
    endpoint(`web.${n}`, [`10.0.1.${n + 10}`], { serviceId: 'web' }),
  )
  const configPath = join(directory, 'dns.json')
  const change = diffDns(emptyDnsConfig, {
    zones: [{ networkId: 'shop', name: 'shop', endpoints, services: [service('web', ['10.0.1.2'])] }],
    sandboxes: [
      {
        path: sandbox,
        taskId: undefined,
        networkIds: ['shop'],
        addresses: [],
        hasEngineResolver: true,
        servers: [],
        isInternal: false,
      },
    ],
  })
  const startMonitor = async (PATH = process.env['PATH']) => {
    const child = fork(program('dns-monitor'), [configPath], {
      execArgv: nodeFlags,
      env: { ...process.env, PATH },
    })
    t.after(() => child.kill('SIGKILL'))
    const channel = new Channel<MonitorRequest, MonitorStatus>(child)
    const gauge = await gaugeOf(child.pid ?? 0)
    assert.deepEqual((await channel.request({ type: 'change', change })).body.problems, {})
    return {
      gauge,
      serverPid: childrenOf(child.pid ?? 0)[0] ?? 0,
      ping: () => channel.request({ type: 'ping' }),
    }
  }

  // A malicious container can also act as its own upstream DNS server.
  const upstreamRandom = seededRandom(firstSeed)
  await serve(t, resolverAddress, 53, (query) => {
    const response = Buffer.from(query)
    // Set the DNS response flag, which is at offset 2 in UDP, and after the length prefix in TCP.
    for (const at of [2, 4])
      if (query.length > 4 && (at === 4) === (query.readUInt16BE(0) === query.length - 2)) response[at] = 0x81
    return upstreamRandom() < 0.2 ? mutateBytes(upstreamRandom, response) : response
  })
  const monitor = await startMonitor()
  const resolver = new Resolver()
  resolver.setServers([resolverAddress])
  const ask = (name: string) => dnsFrame(encode({ questions: [{ type: 'A', name }] }))
  const overTcp = streamAttacks(
    dial({ host: resolverAddress, port: 53 }),
    {
      grammar: (random) =>
        Buffer.concat([dnsFrame(dnsQuery(random)), dnsFrame(mutateBytes(random, dnsQuery(random)))]),
      endless: {
        queries: ['', ask('tasks.web')],
        'forwarded queries': ['', ask('a.example')],
        'empty messages': ['', '\0\0'],
      },
    },
    128,
  )
  await fuzz(t, 'DNS server', {
    gauges: [monitor.gauge, await gaugeOf(monitor.serverPid)],
    attacks: allOf(overTcp, datagramAttacks(resolverAddress, 53, dnsQuery)),
    serves: () =>
      eventually(
        'a response',
        async () => assert.deepEqual(await resolver.resolve4('web'), ['10.0.1.2']) ?? true,
      ),
    keptFiles: maxForwardedQueries,
  })

  const path = join(directory, 'false-server')
  const script = `#!/bin/sh\nexec '${process.execPath}' '${helper('fuzz/false-dns-server')}' '${path}'\n`
  writeFileSync(join(directory, 'unshare'), script, { mode: 0o755 })
  const deceived = await startMonitor(`${directory}:${process.env['PATH']}`)
  const grammar: Grammar = (random) => {
    const request = { sandbox, transport: pick(random, ['udp', 'tcp']), index: 0, isSingleLabel: true }
    const envelope = () =>
      pick(random, [
        { id: 1, request },
        { id: 1, response: {} },
        { id: 1, error: 'no' },
      ])
    return Buffer.from(
      Array.from({ length: 10 }, () => `${JSON.stringify(mutateJson(random, envelope()))}\n`).join(''),
    )
  }
  await fuzz(t, 'channel of the DNS server', {
    gauges: [deceived.gauge],
    attacks: streamAttacks(dial({ path }), { grammar, endless: {} }, 'no flood'),
    serves: deceived.ping,
  })
})
