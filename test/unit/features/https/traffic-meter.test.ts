import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TrafficMeter } from '../../../../src/features/https/worker/traffic-meter.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const proxyWith = (byCode: Record<number, string>) => {
  const lines = Object.entries(byCode).map(
    ([code, count]) =>
      `traefik_service_requests_total{code="${code}",method="GET",protocol="http",service="task-t1-web-http80@file"} ${count}`,
  )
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
  const total = { requests: 11, errors: 5, unanswered: 3 }
  const judged = { requests: 11, errors: 6, unanswered: 4 }
  assert.deepEqual(await meter.report(['web']), [
    { id: 't1', serviceId: 'web', judged, lastMinute: { requests: 3, errors: 3, unanswered: 3 } },
  ])
  assert.deepEqual(await meter.report(['other']), [])

  proxies.set('second', proxyWith({}))
  await runFor(env, 60_000)
  assert.deepEqual([await meter.report(['web']), [...meter.totals]], [[], [{ name: 'web', total }]])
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
