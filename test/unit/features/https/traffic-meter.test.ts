import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import {
  condenseMetrics,
  parseCounters,
  visitsBySite,
} from '../../../../src/features/https/worker/counters.js'
import { TrafficMeter } from '../../../../src/features/https/worker/traffic-meter.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const proxyWith = (byCode: Record<number, string>) => {
  const lines = Object.entries(byCode).flatMap(([code, count]) => [
    `traefik_service_requests_total{code="${code}",service="task-t1-web-http80@file"} ${count}`,
    `traefik_router_requests_total{code="${code}",router="site-web-a-0-80@file"} ${count}`,
  ])
  return { metrics: () => Promise.resolve(lines.join('\n')) }
}

test("a site's counts begin with the meter, and outlive proxies and tasks", async () => {
  const env = new SimulatedEnv()
  const proxies = new Map([['first', proxyWith({ 200: '1e+06' })]])
  const meter = new TrafficMeter(env, () => proxies)
  meter.watch([{ serviceId: 'web', name: 'web', prefixes: [], tls: 'off', balancing: 'roundrobin' }])
  await runFor(env, 1000)
  proxies.set('first', proxyWith({ 200: '1.000005e+06', 499: '1', 500: '2' }))
  await runFor(env, 50_000)
  proxies.clear()
  proxies.set('second', proxyWith({ 502: '3' }))
  await runFor(env, 20_000)
  const total = { requests: 11, errors: 5, redirectedOrRefused: 0, longestWaitMs: 0 }
  const judged = { requests: 11, errors: 6, withoutResponse: 4 }
  assert.deepEqual(await meter.report(['web']), [{ id: 't1', serviceId: 'web', judged }])
  assert.deepEqual(await meter.reportVisits(['web'], 60_000), [{ ...total, requests: 3, errors: 3 }])
  assert.deepEqual(await meter.report(['other']), [])

  proxies.set('second', proxyWith({}))
  await runFor(env, 60_000)
  assert.deepEqual(
    [await meter.report(['web']), [...meter.totals]],
    [[], [{ serviceId: 'web', name: 'web', total }]],
  )
})

/** Returns the visits of requests that the proxy has held for these times. */
function held(code: number, seconds: readonly number[], protocol = 'http') {
  const labels = `code="${code}",protocol="${protocol}",router="site-web-a-0-80@file",service="wait-a@file"`
  const lines = [
    ...[1, 2, Infinity].map(
      (le) =>
        `request_duration_seconds_bucket{${labels},le="${le > 2 ? '+Inf' : le}"} ${seconds.filter((one) => one <= le).length}`,
    ),
    `request_duration_seconds_sum{${labels}} ${seconds.reduce((a, b) => a + b)}`,
    `requests_total{${labels}} ${seconds.length}`,
  ]
  return visitsBySite(parseCounters(lines.map((line) => `traefik_router_${line}`).join('\n'))).get('web')
}

test('the longest wait is never overstated, and a stream is no wait', () => {
  assert.deepEqual(
    [[0.75], [0.75, 0.75], [0.25, 1.5], [2.5, 30], [40, 40, 40, 40]].map(
      (seconds) => held(200, seconds)?.longestWaitMs,
    ),
    [750, 750, 1000, 16_250, 40_000],
  )
  assert.equal(held(200, [600], 'websocket')?.longestWaitMs, 0)
})

test('a visitor who gives up waiting, or finds no room to wait, has failed', () => {
  assert.deepEqual(
    [499, 429, 404].map((code) => held(code, [1])?.errors),
    [1, 1, 0],
  )
})

test('a restart of skepd erases its part of the graph, although the proxy keeps its counters', async () => {
  const env = new SimulatedEnv()
  const proxies = new Map([['proxy', proxyWith({})]])
  const graphOfNewMeter = async (counter: string) => {
    const meter = new TrafficMeter(env, () => proxies)
    meter.watch([{ serviceId: 'web', name: 'web', prefixes: [], tls: 'off', balancing: 'roundrobin' }])
    await runFor(env, 1000)
    proxies.set('proxy', proxyWith({ 200: counter }))
    await runFor(env, 120_000)
    const [hour] = await meter.reportHour(['web'])
    meter.watch([])
    return hour?.requests.filter((count) => count > 0)
  }
  assert.deepEqual([await graphOfNewMeter('100'), await graphOfNewMeter('107')], [[100], [7]])
})

test("a stranger's methods and protocols add no counters to skepd", async () => {
  const lines = ['GET', 'PUT', 'EXTENSION_METHOD'].flatMap((method) =>
    ['http', 'sse', 'grpc-web'].flatMap((protocol) => {
      const labels = `code="500",method="${method}",protocol="${protocol}",router="site-web-a-0-80@file"`
      return [
        `traefik_router_requests_total{${labels}} 2\n`,
        `traefik_router_responses_bytes_total{${labels}} 9\n`,
      ]
    }),
  )
  // The pieces end within lines.
  const pieces = () =>
    Readable.from((lines.join('').match(/.{1,50}/gs) ?? []).map((text) => Buffer.from(text)))
  const counters = parseCounters((await condenseMetrics(pieces(), 10_000)) ?? '')
  assert.deepEqual([...counters.values()], [6, 12])
  assert.equal(visitsBySite(counters).get('web')?.errors, 18)
  assert.equal(await condenseMetrics(pieces(), 1000), undefined)
})
