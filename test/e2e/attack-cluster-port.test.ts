import { connect } from 'node:net'
import { test } from 'node:test'
import { clientTlsOptions } from '../../src/ca/index.js'
import type { HostPort } from '../../src/node/addresses.js'
import { stolenCredentials } from '../lib/attacker.js'
import { TestCluster } from '../lib/cluster.js'
import { allOf, fuzz } from '../lib/fuzz/fuzz.js'
import { installGauges } from '../lib/fuzz/gauge.js'
import { httpProtocol, type HttpSample } from '../lib/fuzz/http.js'
import { streamAttacks } from '../lib/fuzz/stream-attacks.js'
import { dialTls, handshakeProtocol, respondsOverTls } from '../lib/fuzz/tls.js'
import { needs } from '../lib/needs.js'
import { WitnessProcess } from '../lib/witness-process.js'

const probe = { line: 'POST /call/probe', body: {} }
const description = { Hostname: 'evil', Resources: { NanoCPUs: 1e9 } }
const status = { state: 512, timestampMs: 0, message: 'started' }
const session = [
  { type: 'hello', protocol: 1, description },
  { type: 'heartbeat' },
  { type: 'description', description },
  { type: 'status', report: 1, updates: [{ taskId: 't', status }] },
  { type: 'resync' },
]
const samples: readonly HttpSample[] = [
  probe,
  ...['root-ca', 'find-network', 'attach-network', 'join-raft', 'write'].map((name) => ({
    line: `POST /call/${name}`,
    body: {},
  })),
  {
    line: 'POST /call/certificate',
    body: { token: 'SWMTKN-1-a-b', csr: '-----BEGIN CERTIFICATE REQUEST-----' },
  },
  ...['/session', '/session', '/tunnel', '/raft'].map((path) => ({ line: `GET ${path}`, messages: session })),
]

test('cluster ports withstand any input', { skip: needs('cli', 'schedstat') }, async (t) => {
  const { gaugeOf } = await installGauges(t)
  const cluster = await TestCluster.start(1)
  t.after(() => cluster.stop())
  await cluster.init()
  const { skepd, address, clusterAddr } = cluster.node(1)
  const manager = { host: address, port: cluster.port }
  const stolen = await stolenCredentials({
    address: manager,
    token: await cluster.token('worker'),
    availability: 'drain',
    state: { listenAddr: '127.0.0.1:0' },
  })
  const handshake = await handshakeProtocol()
  const calls = httpProtocol(samples)
  const onPort = (port: HostPort) => ({
    attacks: allOf(
      streamAttacks(() => ({ socket: connect(port) }), handshake),
      streamAttacks(dialTls(port), calls, 'no flood'),
      streamAttacks(dialTls(port, clientTlsOptions(stolen)), calls, 'no flood'),
    ),
    serves: () => respondsOverTls(port, probe),
  })

  await fuzz(t, 'cluster port', {
    gauges: [await gaugeOf(skepd.pid)],
    log: () => skepd.log(),
    ...onPort(manager),
  })

  const token = await cluster.token('manager')
  const witness = await WitnessProcess.join(`127.0.0.2:${cluster.port}`, { token, manager: clusterAddr })
  t.after(() => witness.dispose())
  await fuzz(t, 'port of a witness', {
    gauges: [await gaugeOf(witness.pid)],
    log: () => witness.log(),
    ...onPort({ host: '127.0.0.2', port: cluster.port }),
  })
})
