import assert from 'node:assert/strict'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { sessionName } from '../../../src/cli/ui/enter-page.js'
import { relaySocket, upstreamSocket } from '../../../src/worker/executor/socket-mounts/sources.js'
import { newImportedRoot } from '../../lib/fakes/certificates.js'
import { DaemonProcess } from '../../lib/cluster/daemon-process.js'
import { eventually } from '../../lib/eventually.js'
import { apiSamples, costlyApiRequests, endlessApiRequests } from '../../lib/fuzz/api-samples.js'
import { allOf, fuzz } from '../../lib/fuzz/fuzz.js'
import { installGauges } from '../../lib/fuzz/gauge.js'
import { httpProtocol, httpRequest, type HttpSample } from '../../lib/fuzz/http.js'
import { streamAttacks } from '../../lib/fuzz/stream-attacks.js'
import { dialTls, handshakeProtocol, respondsOverTls } from '../../lib/fuzz/tls.js'
import { request, type Endpoint } from '../../lib/clients/http-client.js'
import { needs } from '../../lib/needs.js'
import { skepdPath } from '../../lib/cluster/programs.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { startUi } from '../../lib/clients/ui-process.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { addUser, callAs } from '../../lib/cluster/users.js'

const maxUnauthenticated = 256
const dial = (to: Endpoint) => () => ({ socket: connect('port' in to ? to : { path: to.socketPath }) })
const responds =
  (to: Endpoint, path: string, headers = {}) =>
  async () =>
    assert.equal((await request(to, 'GET', path, { headers })).status, 200)

test('the API and the sockets around it withstand any input', { skip: needs('schedstat') }, async (t) => {
  const { directory, gaugeOf } = await installGauges(t)
  const { certPem, keyPem } = newImportedRoot()
  const [cert, key] = [join(directory, 'cert.pem'), join(directory, 'key.pem')]
  writeFileSync(cert, certPem)
  writeFileSync(key, keyPem)
  const flags = `--host tcp://127.0.0.1:0 --tls --tlscert ${cert} --tlskey ${key} --metrics-addr 127.0.0.1:0`
  const skepd = await Skepd.start({ args: flags.split(' ') })
  t.after(() => skepd.kill().then(() => skepd.stop()))
  await skepd.request('POST', '/swarm/init', {
    body: { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' },
  })
  const portAt = async (pattern: RegExp) => ({
    host: '127.0.0.1',
    port: Number(await eventually('the port', () => pattern.exec(skepd.log())?.[1])),
  })
  const daemon = { gauges: [await gaugeOf(skepd.pid)], log: () => skepd.log() }
  const api = httpProtocol(await apiSamples(skepd))

  await fuzz(t, 'API over a unix socket', {
    ...daemon,
    attacks: streamAttacks(dial({ socketPath: skepd.socketPath }), {
      ...api,
      endless: { ...api.endless, ...endlessApiRequests },
      costly: costlyApiRequests(),
    }),
    serves: responds({ socketPath: skepd.socketPath }, '/services'),
  })

  const tcp = await portAt(/tcp:\/\/127\.0\.0\.1:(\d+)/)
  await fuzz(t, 'API over TCP', {
    ...daemon,
    attacks: allOf(
      streamAttacks(dial(tcp), await handshakeProtocol(), maxUnauthenticated),
      streamAttacks(dialTls(tcp), api, 'no flood'),
    ),
    serves: () => respondsOverTls(tcp, { line: 'GET /services' }),
  })

  await skep({ skepd }, ['label', 'skep.access.listen=127.0.0.38:2376'])
  const user = await addUser(skepd, 'ci', 'deploy', ['shop'])
  const users = { ...(await portAt(/serving users.*:(\d+)/)), host: '127.0.0.38' }
  await fuzz(t, 'port for users', {
    ...daemon,
    attacks: allOf(
      streamAttacks(dial(users), await handshakeProtocol(), maxUnauthenticated),
      streamAttacks(dialTls(users, user), api, 'no flood'),
    ),
    serves: async () => assert.equal((await callAs(user, users)('GET', '/services')).status, 200),
  })

  const metrics = await portAt(/serving metrics.*port=(\d+)/)
  await fuzz(t, 'metrics', {
    ...daemon,
    attacks: streamAttacks(dial(metrics), httpProtocol([{ line: 'GET /metrics' }]), maxUnauthenticated),
    serves: responds(metrics, '/metrics'),
  })

  const relayDirectory = join(directory, 'relay')
  mkdirSync(relayDirectory)
  symlinkSync(skepd.socketPath, join(directory, upstreamSocket))
  const relayProgram = join(dirname(skepdPath), 'relay-main.js')
  const relay = new DaemonProcess('relay', 'env', ['-C', relayDirectory, process.execPath, relayProgram])
  t.after(() => relay.signal('SIGKILL'))
  await eventually('the relay to listen', () => relay.log().includes('ready'))
  const relayed = { socketPath: join(relayDirectory, relaySocket) }
  await fuzz(t, 'socket mount', {
    gauges: [await gaugeOf(relay.pid)],
    log: () => relay.log(),
    attacks: streamAttacks(dial(relayed), {
      ...api,
      endless: { requests: ['', httpRequest({ line: 'GET /events' })] },
    }),
    serves: responds(relayed, '/services'),
  })

  const registryProgram = fileURLToPath(new URL('../../lib/servers/registry-process.js', import.meta.url))
  const registry = new DaemonProcess('registry', process.execPath, [registryProgram, directory])
  t.after(() => registry.signal('SIGKILL'))
  const [, port, Authorization] = await eventually(
    'the registry',
    () => /:(\d+)\S+ (.+)\n/.exec(registry.log()) ?? false,
  )
  const loopback = { host: '127.0.0.1', port: Number(port) }
  const uploads = ['GET /v2/', 'PATCH /v2/skep-transfer/blobs/uploads/new'].map((line) => ({ line }))
  await fuzz(t, 'registry for the engine', {
    gauges: [await gaugeOf(registry.pid)],
    log: () => registry.log(),
    attacks: streamAttacks(dial(loopback), httpProtocol(uploads), maxUnauthenticated),
    serves: responds(loopback, '/v2/', { Authorization }),
  })

  const { ui, code, endpoint } = await startUi(skepd.host)
  t.after(() => ui.signal('SIGKILL'))
  const secret = (await request(endpoint, 'POST', '/skep-ui/enter', { body: code })).text
  const headers = [`${sessionName}: ${secret}`]
  const samples: readonly HttpSample[] = [
    ...['/ui', '/', '/ui/assets/a.js', '/skep-ui/enter.js', '/info'].map((path) => ({ line: `GET ${path}` })),
    { line: 'POST /skep-ui/enter', body: code },
    ...['/services', '/events', '/info'].map((path) => ({ line: `GET ${path}`, headers })),
    { line: 'POST /configs/create', headers, body: { Name: 'ui', Data: 'AA==' } },
    { line: 'GET /skep/v1/watch', messages: [{}] },
    {
      line: 'GET /skep/v1/watch',
      headers: [`Sec-WebSocket-Protocol: ${sessionName}, ${secret}`],
      messages: [{}],
    },
  ]
  await fuzz(t, '`skep ui`', {
    gauges: [await gaugeOf(ui.pid)],
    log: () => ui.log(),
    attacks: streamAttacks(dial(endpoint), httpProtocol(samples), maxUnauthenticated),
    serves: responds(endpoint, '/services', { [sessionName]: secret }),
  })
})
