import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatBanner, type NodeMembership, type Started } from '../../../src/daemon/banner.js'

const unix = { kind: 'unix', path: '/run/skepd.sock' } as const
const tcp = { kind: 'tcp', host: '127.0.0.1', port: 2376 } as const
const started: Started = {
  version: '1',
  engine: 'e',
  addresses: [unix],
  hasTls: false,
  hasDashboard: true,
  lacksRoot: false,
  membership: { state: 'inactive', controlAvailable: false, knowsItsAddress: true },
}

test('the banner suggests an address that works without further client setup', () => {
  const suggested = (change: Partial<Started>) =>
    /export (.*)/.exec(formatBanner({ ...started, ...change }))?.[1]
  assert.equal(suggested({ addresses: [unix, tcp] }), 'DOCKER_HOST=tcp://127.0.0.1:2376')
  assert.equal(suggested({ addresses: [tcp, unix], hasTls: true }), 'DOCKER_HOST=unix:///run/skepd.sock')
  assert.equal(
    suggested({ addresses: [tcp], hasTls: true }),
    'DOCKER_HOST=tcp://127.0.0.1:2376 DOCKER_TLS_VERIFY=1',
  )
})

test("the banner suggests only commands that work in the node's current state", () => {
  const first = (change: Partial<NodeMembership>) => {
    const membership = { ...started.membership, ...change }
    return /export .*\n {2}(.*)/.exec(formatBanner({ ...started, membership }))?.[1]
  }
  assert.equal(first({}), 'docker swarm init')
  assert.equal(first({ knowsItsAddress: false }), 'docker swarm init --advertise-addr 127.0.0.1')
  assert.equal(first({ state: 'active', controlAvailable: true }), 'docker node ls')
  assert.equal(first({ state: 'active' }), 'docker ps')
  assert.equal(first({ state: 'locked' }), 'docker swarm unlock')
  assert.equal(first({ state: 'error' }), 'docker info')
})

test('the banner shows the dashboard URL only if a browser can open it', () => {
  const address = 'http://127.0.0.1:2376/ui'
  assert.ok(formatBanner({ ...started, addresses: [tcp] }).includes(address))
  assert.ok(!formatBanner({ ...started, addresses: [tcp], hasDashboard: false }).includes('/ui'))
  assert.ok(!formatBanner({ ...started, addresses: [tcp], hasTls: true }).includes('/ui'))
})
