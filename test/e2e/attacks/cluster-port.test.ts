import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { clientTlsOptions, joinTlsOptions, privateKeyPem } from '../../../src/ca/index.js'
import { createHostClient } from '../../../src/migrate/port.js'
import { epoch } from '../../../src/model/cluster/data-format.js'
import type { HostPort } from '../../../src/node/cluster-port/addresses.js'
import { managerPeer } from '../../../src/node/cluster-port/connect.js'
import { probeCall } from '../../../src/wire/calls/manager-calls.js'
import { CallClient } from '../../../src/wire/rpc/index.js'
import { stolenCredentials } from '../../lib/attacks/attacker.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { DaemonProcess } from '../../lib/cluster/daemon-process.js'
import { eventually } from '../../lib/eventually.js'
import { callProtocol } from '../../lib/fuzz/calls.js'
import { allOf, fuzz } from '../../lib/fuzz/fuzz.js'
import { installGauges } from '../../lib/fuzz/gauge.js'
import { httpProtocol, type HttpSample } from '../../lib/fuzz/http.js'
import { streamAttacks } from '../../lib/fuzz/stream-attacks.js'
import { dialTls, handshakeProtocol } from '../../lib/fuzz/tls.js'
import { request } from '../../lib/clients/http-client.js'
import { needs } from '../../lib/needs.js'
import { realEnv } from '../../lib/cluster/real-env.js'
import { WitnessProcess } from '../../lib/cluster/witness-process.js'
import { newNode, newRoot } from '../../unit/ca/helpers.js'
import { aPlan } from '../../unit/migrate/fixture.js'

const description = { Hostname: 'evil', Resources: { NanoCPUs: 1e9 } }
const status = { state: 512, timestampMs: 0, message: 'started' }
const session = [
  { type: 'hello', protocol: epoch, description },
  { type: 'heartbeat' },
  { type: 'description', description },
  { type: 'status', report: 1, updates: [{ taskId: 't', status }] },
  { type: 'resync' },
]
const samples: readonly HttpSample[] = [
  { line: 'POST /call', body: {} },
  ...['/session', '/session', '/tunnel', '/raft'].map((path) => ({ line: `GET ${path}`, messages: session })),
]
const calls = callProtocol({
  probe: null,
  'root-ca': null,
  'find-network': { network: 'a' },
  'attach-network': { containerId: 'a', network: 'a', addresses: [], names: ['a'] },
  'join-raft': { memberId: 'a', addr: '127.0.0.1:1' },
  write: { name: 'removeService', args: { id: 'a' }, localNetworks: {} },
  certificate: { token: 'SWMTKN-1-a-b', csrPem: '-----BEGIN CERTIFICATE REQUEST-----' },
})

test('cluster ports withstand any input', { skip: needs('cli', 'schedstat') }, async (t) => {
  const { gaugeOf } = await installGauges(t)
  const cluster = await TestCluster.swarm(1)
  t.after(() => cluster.stop())
  const { skepd, address, clusterAddr } = cluster.node(1)
  const manager = { host: address, port: cluster.port }
  const stolen = await stolenCredentials({
    address: manager,
    token: await cluster.token('worker'),
    availability: 'drain',
    state: { listenAddr: '127.0.0.1:0' },
  })
  const handshake = await handshakeProtocol()
  const protocols = [httpProtocol(samples), calls]
  const onPort = (port: HostPort) => ({
    attacks: allOf(
      streamAttacks(() => ({ socket: connect(port) }), handshake),
      ...[dialTls(port), dialTls(port, clientTlsOptions(stolen))].flatMap((dial) =>
        protocols.map((protocol) => streamAttacks(dial, protocol, 'no flood')),
      ),
    ),
    serves: () =>
      new CallClient(realEnv).to(managerPeer(realEnv, port, { tls: joinTlsOptions() })).call(probeCall, null),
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

test("the migration's sockets withstand any input", { skip: needs('schedstat') }, async (t) => {
  const { gaugeOf, directory } = await installGauges(t)
  const root = newRoot(realEnv)
  const manager = newNode(realEnv, root, { nodeId: 'm1' })
  writeFileSync(
    join(directory, 'credentials.json'),
    JSON.stringify({ ...manager, key: privateKeyPem(manager.key) }),
  )
  const program = fileURLToPath(new URL('../../lib/cluster/migration-process.js', import.meta.url))
  const service = new DaemonProcess('the migration service', process.execPath, [program, directory])
  t.after(() => service.signal('SIGKILL'))
  const port = {
    host: '127.0.0.1',
    port: Number(await eventually('its port', () => /^\d+$/m.exec(service.log())?.[0])),
  }
  const target = { gauges: [await gaugeOf(service.pid)], log: () => service.log() }

  // The cluster port has the same server, and gets the attacks of strangers.
  const step = { step: 'prepare', plan: aPlan() } as const
  const orders = callProtocol({ step, inventory: { goal: 'undo', unlockKeys: ['SWMKEY-1-a'], paths: [] } })
  await fuzz(t, 'migration port', {
    ...target,
    attacks: streamAttacks(dialTls(port, clientTlsOptions(manager)), orders, 'no flood'),
    serves: () => createHostClient(realEnv, manager, 'm1', port).step(step),
  })

  const socketPath = join(directory, 'migration.sock')
  const requests = httpProtocol([
    { line: 'POST /status', body: {} },
    { line: 'POST /unlock', body: { key: 'SWMKEY-1-a' } },
    ...['check', 'start'].map((name) => ({ line: `POST /${name}`, body: { goal: 'undo', skip: ['host'] } })),
  ])
  await fuzz(t, 'migration socket', {
    ...target,
    attacks: streamAttacks(() => ({ socket: connect(socketPath) }), requests),
    serves: async () => assert.equal((await request({ socketPath }, 'POST', '/status')).status, 200),
  })
})
