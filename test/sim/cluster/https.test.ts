import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseCertificate } from '../../../src/ca/index.js'
import type { Env } from '../../../src/env/env.js'
import type { ProxyConfig } from '../../../src/features/https/worker/traefik-config.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { FakeAcme } from '../../lib/fakes/fake-acme.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { seeds } from '../seeds.js'
import type { Cluster } from './cluster.js'
import { faults } from './faults.js'
import { Invariants } from './invariants.js'
import { Operator } from './operator.js'
import * as program from './program.js'
import { SimulatedProxies } from './proxies.js'
import { simulateHistory } from './simulation.js'
import { pause } from './world.js'

const build = { ...program, clusterVersion: latestClusterVersion }
const lifetimeMs = 180_000
/** The requests of an order. A leader fails at one of them in each renewal. */
const moments = ['newOrder', 'challenge', 'finalize', 'certificate']

function expiryOf({ text }: ProxyConfig, host: string): number {
  const { certificates = [] } = (JSON.parse(text) as { tls: { certificates?: { certFile: string }[] } }).tls
  const found = certificates.map(({ certFile }) => parseCertificate(certFile))
  return found.find(({ dnsNames }) => dnsNames.includes(host))?.notAfterMs ?? 0
}

async function play(cluster: Cluster): Promise<void> {
  const { world } = cluster
  const simulated = new SimulatedProxies()
  const proxies = () => simulated.running
  const env: Env = Object.assign(new SimulatedEnv(), {
    nowMs: () => Date.UTC(2026, 0, 1) + world.clock.nowMs,
    after: (delayMs: number, fn: () => void) => world.clock.after(delayMs, fn),
  })
  const acme = new FakeAcme(env, lifetimeMs, (host) => {
    const answering = proxies().find(([{ isRunning }, { config }]) => isRunning && config.text.includes(host))
    return answering?.[1].config.thumbprint
  })
  cluster.network.web = acme
  cluster.equip = (machine) => (machine.newExecutor = () => simulated.executorFor(machine))
  acme.records.set('wrong.test', ['192.0.2.9'])

  const operator = new Operator(cluster, new Invariants(cluster))
  await operator.init(build)
  for (const role of ['manager', 'manager', 'worker'] as const) await operator.join(build, role)
  const services = {
    proxy: { 'skep.http.proxy': 'true' },
    web: { 'skep.http': 'shop.test:80,wrong.test:80' },
  }
  for (const [Name, Labels] of Object.entries(services)) {
    const spec = {
      Name,
      Labels,
      Mode: { Replicated: { Replicas: 2 } },
      TaskTemplate: { ContainerSpec: { Image: 'app' } },
    }
    assert.ok(await cluster.call(Name, ({ control }) => control.createService({ spec })))
  }
  const isServed = (host: string) => proxies().every(([, { config }]) => expiryOf(config, host) > env.nowMs())
  assert.ok(await cluster.until(30_000, () => proxies().length === 2 && isServed('shop.test')))
  cluster.observers.push(() => assert.ok(isServed('shop.test'), 'a proxy has no valid certificate'))

  for (const [round, moment] of moments.entries()) {
    let repair: (() => unknown) | undefined
    acme.intercept = (kind) => {
      const { leader } = cluster
      if (kind === moment && leader)
        repair ??= faults[world.chance.pick(['kill', 'isolation', 'power loss'])]?.(cluster, leader)
      return undefined
    }
    assert.ok(await cluster.until(lifetimeMs, () => repair !== undefined), `no ${moment}`)
    await pause(world, world.chance.between(2000, 15_000))
    await repair?.()
    await pause(world, 40_000)
    assert.equal(acme.timesOf('certificate', 'shop.test').length, round + 2)
  }
  assert.equal(acme.timesOf('challenge', 'shop.test').length, moments.length + 1)
  // Only the leader that has failed before it could store its order leaves one behind.
  assert.equal(acme.orders.length, moments.length + 2)

  const problems = () => {
    const { view, clock } = cluster.leader?.manager ?? assert.fail('no leader')
    const facts = {
      view,
      nowMs: clock.nowMs(),
      unixMs: env.nowMs(),
      hasLeader: true,
      managerStatus: () => undefined,
      parts: program.managerParts,
    }
    return program.findProblems(facts).open.map(({ text }) => text)
  }
  assert.deepEqual(problems(), [
    'wrong.test has no certificate: its A record 192.0.2.9 leads to another server, which answers with status 404',
  ])
  acme.records.clear()
  assert.ok(await cluster.until(90_000, () => isServed('wrong.test'), 1000))
  assert.deepEqual(problems(), [])
}

test('short certificates are renewed once each, while leaders fail in every step of an order', async () => {
  for (const seed of seeds(1, 4)) {
    const { failure } = await simulateHistory(seed, play)
    assert.equal(failure, undefined, `seed ${seed}: ${failure}`)
  }
})
