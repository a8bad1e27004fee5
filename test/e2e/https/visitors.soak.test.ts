import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TrafficHistory, Visitors } from '../../../src/routes/schema/sites.js'
import { totalOfSeries } from '../../../src/features/series.js'
import { eventually } from '../../lib/eventually.js'
import { SiteBed, siteNeeds, succeeded } from '../../lib/labs/site-bed.js'
import { needs } from '../../lib/needs.js'

test("Skep's counts equal a client's own", { skip: needs(...siteNeeds) }, async (t) => {
  const bed = await SiteBed.create('worker')
  t.after(() => bed.stop())
  await bed.pebble.setRecords({ 'shop.test': bed.addresses })
  succeeded(await bed.turnOnWithMount())
  const deploy = async (BOOT: string) => {
    const settings = {
      labels: { 'skep.http': 'shop.test:8080' },
      placement: { constraints: ['node.role == manager'] },
      update_config: { order: 'stop-first', monitor: '500ms' },
    }
    const web = { image: 'site', environment: { BOOT }, deploy: settings }
    succeeded(await bed.deployCompose('shop', { services: { web } }))
  }
  const visitors = (query = '') => bed.get<Visitors>(`/skep/v1/visitors?name=shop${query}`)
  const total = { requests: 0, errors: 0 }

  /** Sends requests during `work`, and compares the counts of that time, and those of the whole graph. */
  async function during(what: string, work: () => Promise<unknown>): Promise<Visitors> {
    const { until } = await visitors()
    const stop = bed.post('shop.test')
    t.after(stop)
    await work()
    const { sent, failures, longestMs } = await stop()
    const counted = await eventually('the last request', async () => {
      const now = await visitors(`&since=${until}`)
      return now.requests >= sent && now
    })
    t.diagnostic(`${what}: ${sent} sent, ${failures.length} failed, longest ${Math.round(longestMs)} ms`)
    t.diagnostic(JSON.stringify(counted))
    assert.deepEqual([counted.requests, counted.errors], [sent, failures.length], what)
    total.requests += sent
    total.errors += failures.length
    const { sites } = await bed.get<TrafficHistory>('/skep/v1/traffic?name=shop')
    const { requests, errors } = sites[0] ?? assert.fail()
    assert.deepEqual({ requests: totalOfSeries(requests), errors: totalOfSeries(errors) }, total, what)
    return counted
  }

  await deploy('0s')
  const slow = await during('a slow start', () => deploy('3s'))
  assert.equal(slow.errors, 0)
  // This is the lower bound of the bucket that has 3 s.
  assert.ok((slow.longestWaitMs ?? 0) >= 2400)

  await during('a crash', async () => {
    const running = async () =>
      (await bed.tasksOf('shop_web')).find(({ Status }) => Status.State === 'running')
    const { ID, Status } = (await running()) ?? assert.fail()
    await bed.via.docker.ok(`kill ${Status.ContainerStatus?.ContainerID}`)
    await eventually('the next task', async () => ((await running())?.ID ?? ID) !== ID)
  })

  const tooSlow = await during('a start that outlasts the wait', () => deploy('35s'))
  assert.ok(tooSlow.errors > 0)

  const stopped = await during('a stopped service', async () => {
    const { until } = await visitors()
    await bed.docker('service scale -d shop_web=0')
    await eventually('errors', async () => (await visitors(`&since=${until}`)).errors > 100)
  })
  assert.equal(stopped.longestWaitMs, undefined)
})
