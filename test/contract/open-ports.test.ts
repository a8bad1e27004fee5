import assert from 'node:assert/strict'
import { after, before, mock, suite, test } from 'node:test'
import { isOnLoopback, listListeningSockets } from '../../src/worker/dataplane/ports/listening-sockets.js'
import { silentLog } from '../../src/env/log.js'
import { systemEnv } from '../../src/env/system.js'
import { untilListening } from '../../src/worker/executor/dockerd/listening.js'
import { eventually } from '../lib/eventually.js'
import { Machine } from '../lib/hosts/machine.js'
import { needs } from '../lib/needs.js'

const server = `
const listen = (port, host, ipv6Only) => new Promise((done) => require('net').createServer().listen({ port, host, ipv6Only }, done))
const bind = (port, host) => new Promise((done) => require('dgram').createSocket('udp4').bind(port, host, done))
Promise.all([
  listen(80, '0.0.0.0'), listen(443, '::'), listen(444, '::', true), bind(53, '0.0.0.0'),
  listen(1, '127.0.0.11'), listen(2, '::1'), listen(3, '::ffff:127.0.0.1'), bind(4, '127.0.0.11'),
]).then(() => console.log('ready'))
`

const ignore = () => undefined

suite('the open ports of a namespace', { skip: needs('netns') }, () => {
  let machine: Machine
  before(async () => {
    machine = await Machine.boot('ports')
  })
  after(() => machine.stop())

  test('are awaited until all published ones are open', async () => {
    const namespace = `/proc/${machine.initPid}/ns/net`
    const env = systemEnv(silentLog)
    const timers = mock.method(env, 'after')
    const ports = [{ port: 'tcp/8080' }, { port: 'udp/8081' }]
    const servers = [await machine.serve(8080)]
    const waiting = untilListening(
      env,
      { sandbox: namespace, ports, isHealthy: false },
      new AbortController().signal,
      ignore,
    )
    await eventually('a second look', () => timers.mock.callCount() > 1)
    servers.push(await machine.serve(8081))
    const looks = timers.mock.callCount()
    await waiting
    assert.equal(timers.mock.callCount(), looks, 'the next look finds the ports')
    for (const server of servers) server.signal('SIGKILL')
    await Promise.all(servers.map((server) => server.exit()))
  })

  /** Waits for published TCP ports with a clock that skips each pause. */
  const waitFast = (ports: number[] = [], required: number[] = []) => {
    const clock = { nowMs: 0, checksAtMs: [0] }
    const env = systemEnv(silentLog)
    const after = (ms: number, then: () => void) => {
      clock.checksAtMs.push((clock.nowMs += ms))
      return env.after(0, then)
    }
    const abort = new AbortController()
    const listening = untilListening(
      { ...env, after, monotonicMs: () => clock.nowMs },
      {
        sandbox: `/proc/${machine.initPid}/ns/net`,
        ports: [...ports, ...required].map((port) => ({
          port: `tcp/${port}`,
          isRequired: required.includes(port),
        })),
        isHealthy: false,
      },
      abort.signal,
      ignore,
    )
    const outcome = Promise.race([
      listening.then(() => 'listening'),
      eventually(
        'a long time to pass',
        () => abort.signal.aborted || clock.nowMs > (ports.length + required.length > 0 ? 60_000 : 3600_000),
      ).then(() => 'portless'),
    ])
    return outcome.then((result) => ({ result, ...clock })).finally(() => abort.abort(new Error('stopped')))
  }

  test('need not all be open near the timeout, but one must', async () => {
    assert.equal((await waitFast([8080])).result, 'portless')
    const server = await machine.serve(8080)
    const { nowMs } = await waitFast([8080, 8443])
    const { result } = await waitFast([], [8443])
    server.signal('SIGKILL')
    await server.exit()
    assert.ok(nowMs >= 9000 && nowMs < 10_000, `it waited for ${nowMs} ms`)
    assert.equal(result, 'portless', 'no other port stands in for that of a route')
  })

  test('are checked rarely after the timeout, but soon enough for a slow server', async () => {
    const { checksAtMs } = await waitFast()
    assert.ok(checksAtMs.filter((ms) => ms > 10_000 && ms < 3600_000).length < 30)
    assert.ok(
      checksAtMs.some((ms) => ms > 12_000 && ms < 15_000),
      checksAtMs.join(),
    )
  })

  test('include the UDP port of a server that publishes none, but not that of a client', async () => {
    for (const [port, expected] of [
      [0, 'portless'],
      [8125, 'listening'],
    ] as const) {
      const script = `require('dgram').createSocket('udp4').bind(${port}, () => console.log('ready'))`
      const bound = machine.spawn('socket', process.execPath, ['-e', script])
      await eventually('the socket', () => bound.log().includes('ready'))
      const { result, nowMs } = await waitFast()
      bound.signal('SIGKILL')
      await bound.exit()
      assert.deepEqual([result, nowMs < 10_000], [expected, expected === 'listening'])
    }
  })

  test('include both IP families, but not those on the loopback device', async () => {
    const started = machine.spawn('server', process.execPath, ['-e', server])
    await eventually('the server to listen', () => started.log().includes('ready'))
    const sockets = listListeningSockets(`/proc/${machine.initPid}/ns/net`)
    const ports = sockets.filter((socket) => !isOnLoopback(socket)).map(({ port }) => port)
    assert.deepEqual(ports.sort(), ['tcp/443', 'tcp/444', 'tcp/80', 'udp/53'])
    assert.deepEqual(
      sockets
        .filter(({ address }) => address === '::')
        .flatMap(({ port, isIpv6Only }) => (isIpv6Only ? port : [])),
      ['tcp/444'],
    )
  })

  test('are not awaited once the namespace is gone', async () => {
    const env = { ...systemEnv(silentLog), after: mock.fn(() => assert.fail('it waits')) }
    const gone = { sandbox: '/run/netns/gone', ports: [{ port: 'tcp/80' }], isHealthy: false }
    assert.equal(await untilListening(env, gone, new AbortController().signal, ignore), undefined)
    assert.equal(env.after.mock.callCount(), 0)
  })
})
