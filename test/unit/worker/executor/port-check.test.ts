import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  listAwaitedPorts,
  checkPorts,
  type DialledPort,
} from '../../../../src/worker/executor/dockerd/port-check.js'

const route = { port: 'tcp/3000', address: '10.0.9.2', isRequired: true }
const published = (port: string) => ({ port, address: '172.18.0.5' })
/** The DNS servers of Skep and the engine. */
const resolvers = ['127.0.0.11 tcp/40000', '127.0.0.11 udp/20000']

/** @param sockets each as `ADDRESS PROTOCOL/PORT [v6only]`. */
function check(
  ports: readonly DialledPort[],
  sockets: readonly string[],
  { isHealthy = false, isLate = true } = {},
) {
  const parsed = [...resolvers, ...sockets].map((text) => {
    const [address = '', port = '', option] = text.split(' ')
    return { address, port, isIpv6Only: option === 'v6only' }
  })
  return checkPorts(ports, parsed, { isHealthy, isLate })
}
const verdict = (...args: Parameters<typeof check>) => {
  const { isReady, fault } = check(...args)
  return isReady ? 'ready' : (fault?.text ?? 'waits')
}

test('a server on one address of its container gets a redirect from each dialled address', () => {
  assert.deepEqual(check([route, published('tcp/3000')], ['10.0.1.7 tcp/3000']), {
    isReady: true,
    isComplete: true,
    redirects: [
      { port: 'tcp/3000', from: '10.0.9.2', to: '10.0.1.7' },
      { port: 'tcp/3000', from: '172.18.0.5', to: '10.0.1.7' },
    ],
  })
  for (const address of ['0.0.0.0', '::', route.address])
    assert.deepEqual(
      check([route], [`${address} tcp/3000`, '10.0.1.7 tcp/3000', '10.0.1.7 tcp/9000']).redirects,
      [],
    )
})

test('the fault names what the container listens on, with or without a health check', () => {
  for (const port of [route, published('tcp/3000')])
    for (const isHealthy of [false, true]) {
      const of = (socket: string) => verdict([port], [socket], { isHealthy })
      assert.equal(of('127.0.0.1 tcp/3000'), 'listens on 127.0.0.1:3000 only')
      assert.equal(of('fd00::5 tcp/3000'), 'listens on [fd00::5]:3000 only')
      assert.equal(of(':: tcp/3000 v6only'), 'listens on [::]:3000 only')
      assert.equal(of('0.0.0.0 tcp/8080'), 'listens on 8080, not on 3000')
      assert.equal(of('0.0.0.0 udp/3000'), 'listens on 3000/udp, not on 3000')
    }
  assert.deepEqual(check([route], [], { isHealthy: true }).fault, { text: 'does not listen on port 3000' })
})

test('some published ports may stay closed, but the port of a route may not', () => {
  const ports = [published('udp/53'), published('tcp/9229')]
  const early = { isLate: false }
  assert.equal(verdict(ports, ['0.0.0.0 udp/53'], early), 'waits')
  assert.deepEqual(check(ports, ['0.0.0.0 udp/53']), { isReady: true, isComplete: false, redirects: [] })
  assert.equal(verdict(ports, ['0.0.0.0 udp/53'], { ...early, isHealthy: true }), 'ready')
  assert.equal(verdict(ports, [], { ...early, isHealthy: true }), 'ready')
  assert.equal(verdict([...ports, route], ['0.0.0.0 udp/53']), 'listens on 53/udp, not on 3000')
})

test("another open port does not make up for the predecessor's main port, while that is still published", () => {
  const [main, metrics] = [published('tcp/3000'), published('tcp/9090')]
  const both = listAwaitedPorts([main, metrics], 3000)
  assert.equal(verdict(both, ['0.0.0.0 tcp/9090']), 'listens on 9090, not on 3000')
  assert.equal(verdict(both, ['0.0.0.0 tcp/3000']), 'ready')
  assert.equal(verdict(listAwaitedPorts([metrics], 3000), ['0.0.0.0 tcp/9090']), 'ready')
})

test('a container without dialled ports has a fault only if it listens on loopback alone', () => {
  assert.equal(verdict([], []), 'waits')
  assert.equal(verdict([], ['127.0.0.1 tcp/5432']), 'listens on 127.0.0.1:5432 only')
  assert.equal(verdict([], ['127.0.0.1 tcp/9000', '10.0.1.7 tcp/5432']), 'ready')
})
