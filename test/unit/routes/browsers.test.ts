import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'
import { describe, test, type TestContext } from 'node:test'
import { silentLog } from '../../../src/env/log.js'
import { systemEnv } from '../../../src/env/system.js'
import { BrowserPolicy, type BrowserRules } from '../../../src/routes/http/browsers.js'
import { testApp } from './fake-backend.js'

const rules: BrowserRules = {
  hosts: ['laptop', 'engine.example.org'],
  isCertified: (name) => name === 'certified.example.org',
  acceptsPrivateNames: false,
  origins: ['https://portainer.example.org'],
}
const loopback = '127.0.0.1:2375'

type Headers = Readonly<Record<string, string>>

function outcomeOf(changed: Partial<BrowserRules> = {}) {
  const { app } = testApp(undefined, { browserPolicy: new BrowserPolicy({ ...rules, ...changed }) })
  return async (method: 'GET' | 'POST', url: string, headers: Headers): Promise<string> => {
    const { statusCode, body } = await app.inject({ method, url, headers: { host: loopback, ...headers } })
    return statusCode === 403 ? body : 'served'
  }
}

describe('the Host header', () => {
  test('is accepted if it names this host, or is a fixed name that clients send', async () => {
    const outcome = outcomeOf()
    const names = [
      '127.0.0.1',
      '[::1]:2375',
      'localhost:2375',
      'api.moby.localhost',
      'LAPTOP:2375',
      'laptop.',
    ]
    const others = [
      'engine.example.org:1',
      'certified.example.org',
      'docker.example.com',
      'docker',
      'host.docker.internal',
    ]
    for (const host of [...names, ...others])
      assert.equal(await outcome('GET', '/nodes', { host }), 'served', host)
  })

  test('is rejected on every route if it is unknown', async () => {
    const outcome = outcomeOf()
    for (const url of ['/info', '/v1.41/containers/json', '/docs', '/nothing', '/openapi.json'])
      assert.match(
        await outcome('GET', url, { host: 'evil.example:2375' }),
        /evil\.example is not a known name of this host: to allow it, start skepd with --allowed-host evil\.example"/,
      )
    for (const host of ['laptop.evil.example', 'localhost.evil.example', '127.0.0.1.evil.example', 'other'])
      assert.notEqual(await outcome('GET', '/info', { host }), 'served', host)
  })

  test('may be a private network name if a listener is not on loopback', async () => {
    const outcome = outcomeOf({ acceptsPrivateNames: true })
    for (const host of ['dind:2375', 'dind.ci.svc.cluster.local', 'host.docker.internal'])
      assert.equal(await outcome('GET', '/info', { host }), 'served', host)
    assert.notEqual(await outcome('GET', '/info', { host: 'evil.example' }), 'served')
  })
})

describe('a web page', () => {
  const foreign: readonly Headers[] = [
    { origin: 'http://evil.example' },
    { origin: 'null' },
    { origin: 'http://127.0.0.1:8080' },
    { 'sec-fetch-site': 'cross-site' },
    { 'sec-fetch-site': 'same-site', origin: 'http://127.0.0.1:8080' },
  ]

  test('from another site cannot write to Skep or to the engine', async () => {
    const outcome = outcomeOf()
    for (const headers of foreign) {
      for (const url of ['/swarm/leave?force=1', '/containers/create', '/v1.41/containers/c/kill', '/build'])
        assert.match(
          await outcome('POST', url, headers),
          /^\{"message":"web pages of .* may not use this API/,
        )
      assert.equal(await outcome('GET', '/info', headers), 'served')
    }
  })

  test('from the same origin may use the API, as may allowed origins and non-browser clients', async () => {
    const outcome = outcomeOf()
    const own: readonly Headers[] = [
      {},
      { 'sec-fetch-site': 'same-origin', origin: `http://${loopback}` },
      { 'sec-fetch-site': 'none' },
      { origin: `https://${loopback}` },
      { 'sec-fetch-site': 'cross-site', origin: 'https://portainer.example.org' },
    ]
    for (const headers of own) assert.equal(await outcome('POST', '/swarm/leave', headers), 'served')
  })
})

async function upgradeTo(t: TestContext, isTrusted: boolean) {
  const browserPolicy = new BrowserPolicy(rules)
  const { app, engine } = testApp(systemEnv(silentLog), { browserPolicy })
  await app.ready()
  const server = createServer((socket) => {
    if (isTrusted) browserPolicy.trust(socket)
    app.server.emit('connection', socket)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.after(async () => {
    await app.close()
    server.close()
  })
  const ask = async (headers: string) => {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
    const upgrade = 'Connection: Upgrade\r\nUpgrade: websocket'
    socket.write(`GET /v1.41/containers/c/attach/ws HTTP/1.1\r\n${headers}\r\n${upgrade}\r\n\r\n`)
    const [response] = (await once(socket, 'data')) as [Buffer]
    socket.destroy()
    return response.toString().split('\r\n')[0]
  }
  return { ask, engine }
}

test('a page from another site cannot open a WebSocket to a container', async (t) => {
  const { ask, engine } = await upgradeTo(t, false)
  assert.equal(await ask(`Host: ${loopback}\r\nOrigin: http://evil.example`), 'HTTP/1.1 403 Forbidden')
  assert.equal(await ask('Host: evil.example\r\nOrigin: http://evil.example'), 'HTTP/1.1 403 Forbidden')
  assert.deepEqual(engine.upgraded, [])
  assert.equal(await ask(`Host: ${loopback}\r\nOrigin: http://${loopback}`), 'HTTP/1.1 101 UPGRADED')
})

test('a client on a unix socket is not treated as a browser', async (t) => {
  const { ask } = await upgradeTo(t, true)
  assert.equal(await ask('Host: evil.example\r\nOrigin: http://evil.example'), 'HTTP/1.1 101 UPGRADED')
})
