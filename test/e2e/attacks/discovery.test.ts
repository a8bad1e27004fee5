import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { test } from 'node:test'
import { SimulatedEngine, SimWorld } from '../../../src/worker/engine/index.js'
import { maxDiscoveryClients } from '../../../src/worker/executor/socket-mounts/index.js'
import { serveEngine } from '../../lib/engines/engine-server.js'
import { eventually } from '../../lib/eventually.js'
import { fuzz } from '../../lib/fuzz/fuzz.js'
import { installGauges } from '../../lib/fuzz/gauge.js'
import { httpProtocol } from '../../lib/fuzz/http.js'
import { streamAttacks } from '../../lib/fuzz/stream-attacks.js'
import { request } from '../../lib/clients/http-client.js'
import { needs } from '../../lib/needs.js'
import { enterOwnNetwork } from '../../lib/runner/own-network.js'
import { realEnv } from '../../lib/cluster/real-env.js'
import { Skepd } from '../../lib/cluster/skepd.js'

const skip = needs('schedstat', 'netns')
if (skip === false) enterOwnNetwork(import.meta.url)

test('the socket of a task with skep.api=discover withstands any input', { skip }, async (t) => {
  const { gaugeOf } = await installGauges(t)
  // Behind a socket, skepd takes the simulated engine for a real one, and starts relays for its tasks.
  const world = new SimWorld(realEnv, { hostname: 'host1', cpus: 2, memoryBytes: 1e9 })
  const engine = await serveEngine(new SimulatedEngine(realEnv, world))
  const skepd = await Skepd.start({ engine: `unix://${engine.socketPath}` })
  t.after(() => skepd.stop().then(() => engine.stop()))
  await skepd.request('POST', '/swarm/init', {
    body: { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' },
  })
  const Source = '/run/docker.sock'
  const ContainerSpec = { Image: 'traefik', Mounts: [{ Type: 'bind', Source, Target: Source }] }
  const body = {
    Name: 'proxy',
    Labels: { 'skep.api': 'discover' },
    TaskTemplate: { ContainerSpec },
    Mode: { Replicated: { Replicas: 2 } },
  }
  await skepd.request('POST', '/services/create', { body })
  const [socketPath = '', otherPath = ''] = await eventually(
    'two containers that mount the relay',
    async () => {
      const { text } = await request({ socketPath: engine.socketPath }, 'GET', '/containers/json')
      const paths = [...new Set(text.match(/[^"]+\.api\.sock/g))]
      return paths.length === 2 && paths
    },
  )

  // The other task takes all connections that it can get. The relay needs a moment to release them afterwards.
  const held = Array.from({ length: 2 * maxDiscoveryClients }, () =>
    connect(otherPath).on('error', String).resume(),
  )
  await eventually(
    'the relay to close the rest',
    () => held.filter(({ closed }) => !closed).length === maxDiscoveryClients,
  )
  assert.equal((await request({ socketPath }, 'GET', '/services')).status, 200)
  for (const socket of held) socket.destroy()

  const relayPid = await eventually('the relay', () =>
    readdirSync('/proc').find(
      (pid) => /^\d+$/.test(pid) && readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('relay-main'),
    ),
  )

  const samples = [
    ...[
      '/tasks',
      '/_ping',
      '/v1.44/services',
      '/nodes/host1',
      '/secrets',
      '/networks?filters={"scope":["swarm"]}',
    ].map((path) => ({ line: `GET ${path}` })),
    { line: 'POST /services/create', body },
    { line: 'GET /skep/v1/watch', messages: [{}] },
  ]
  await fuzz(t, 'discovery socket', {
    gauges: [await gaugeOf(skepd.pid), await gaugeOf(Number(relayPid))],
    log: () => skepd.log(),
    attacks: streamAttacks(
      () => ({ socket: connect(socketPath) }),
      httpProtocol(samples),
      maxDiscoveryClients,
    ),
    async serves() {
      assert.match((await request({ socketPath }, 'GET', '/services')).text, /"Name":"proxy"/)
      assert.equal((await request({ socketPath }, 'GET', '/swarm')).status, 403)
    },
  })

  await skepd.request('DELETE', '/services/proxy')
  await eventually('the sockets to end with their tasks', () => ![socketPath, otherPath].some(existsSync))
})
