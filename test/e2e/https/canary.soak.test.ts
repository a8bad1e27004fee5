import assert from 'node:assert/strict'
import { Agent, get } from 'node:http'
import { after, before, describe, test, type TestContext } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { SiteBed, siteNeeds, succeeded } from '../../lib/labs/site-bed.js'

describe('updates that are judged by their traffic', { skip: needs(...siteNeeds) }, () => {
  let bed: SiteBed

  before(async () => {
    bed = await SiteBed.create('manager')
    await bed.pebble.setRecords({ 'shop.test': bed.addresses })
    succeeded(await bed.turnOnWithMount())
    succeeded(await deploy('v1'))
  })
  after(() => bed.stop())

  function deploy(
    NAME: string,
    {
      replicas = 3,
      constraints = [],
      labels = {},
      ...update
    }: { replicas?: number; constraints?: string[]; labels?: object; monitor?: string } = {},
  ) {
    const web = {
      image: 'site',
      environment: { NAME, BROKEN: NAME === 'bad' ? 'yes' : '' },
      // Without a health check, a release that cannot answer gets no requests.
      ...(['bad', 'hanging'].includes(NAME) && { healthcheck: { test: ['CMD', 'true'], interval: '1s' } }),
      deploy: {
        replicas,
        placement: { constraints },
        update_config: { failure_action: 'rollback', ...update },
        labels: { 'skep.http': 'shop.test:8080', 'skep.update.errors': '5%', ...labels },
      },
    }
    return bed.deployCompose('shop', { services: { web } })
  }

  /** Runs a deployment while a client sends requests at a steady rate, to each of the paths in turn. */
  async function underLoad(
    t: TestContext,
    action: () => ReturnType<typeof deploy>,
    paths = ['/'],
    requestsPerSecond = 50,
  ) {
    // Without a limit, one slow moment causes a flood of TLS handshakes, from which a small machine never recovers.
    const agent = Object.assign(new Agent({ keepAlive: true, maxSockets: 8 }), {
      createConnection: () => bed.connect(bed.via, 'shop.test'),
    })
    const results: Promise<boolean>[] = []
    const send = (path = '/') =>
      new Promise<boolean>((resolve) => {
        get({ agent, host: 'shop.test', path, signal: AbortSignal.timeout(20_000) }, (response) =>
          resolve(response.resume().statusCode === 200),
        ).on('error', () => resolve(false))
      })
    const beginMs = performance.now()
    const timer = setInterval(() => {
      while (results.length < ((performance.now() - beginMs) * requestsPerSecond) / 1000)
        results.push(send(paths[results.length % paths.length]))
    }, 10)
    await wait(2000)
    const startMs = performance.now()
    const { code, stdout, stderr } = await action().finally(() => clearInterval(timer))
    const tookMs = Math.round(performance.now() - startMs)
    const failedAtMs = (await Promise.all(results)).flatMap((isGood, at) =>
      isGood ? [] : Math.round(beginMs - startMs + (1000 * at) / requestsPerSecond),
    )
    const failed = failedAtMs.length
    if (failed > 0) t.diagnostic(`requests failed from ${failedAtMs[0]} to ${failedAtMs.at(-1)} ms`)
    agent.destroy()
    const output = stdout + stderr
    t.diagnostic(
      `exit ${code} after ${tookMs} ms; ${failed} of ${results.length} failed; ${/.*requests failed.*/.exec(output)?.[0]}`,
    )
    return { code, output, tookMs, failed }
  }

  async function rollsBack(t: TestContext, options: Parameters<typeof deploy>[1]): Promise<void> {
    const { code, output, tookMs, failed } = await underLoad(t, () => deploy('bad', options))
    assert.equal(code, 2, output)
    assert.match(output, /its canary failed: (\d+) of \1 requests failed; before, 0 of \d+/)
    assert.ok(tookMs < 15_000 && failed < 100, `${failed} requests failed in ${tookMs} ms`)
    await bed.serves('https://shop.test')
  }

  test('a healthy release that answers 500 is rolled back within 15 s, and fewer than 100 requests fail', (t) =>
    rollsBack(t, {}))

  test('skep usage shows the requests and errors', async () => {
    assert.match(
      succeeded(await bed.skep('usage')),
      /SITE +REQUESTS\/MIN +ERRORS\/MIN\nshop_web +\d{3,} +\d\d\n/,
    )
  })

  test('a good release passes without a failed request', async (t) => {
    const { code, output, failed } = await underLoad(t, () => deploy('v2'))
    assert.deepEqual([code, failed], [0, 0], output)
    assert.match(output, /shop_web: canary passed: 0 of \d+ requests failed/)
  })

  test('too little traffic is no verdict, and only that deployment says so', async () => {
    assert.match(
      succeeded(await deploy('v3', { replicas: 1 })),
      /shop_web: canary not judged: too little traffic/,
    )
    assert.doesNotMatch(succeeded(await deploy('v3', { replicas: 1 })), /canary/)
  })

  test('a single replica is rolled back as fast', (t) => rollsBack(t, { replicas: 1 }))

  test('three requests a second are enough to roll it back', async (t) => {
    const { code, output } = await underLoad(t, () => deploy('bad', { replicas: 1 }), ['/'], 3)
    assert.equal(code, 2, output)
    assert.match(output, /its canary failed: (\d+) of \1 requests failed/)
  })

  test('a good release stays although every second request provokes an error', async (t) => {
    const { code, output } = await underLoad(t, () => deploy('v4', { replicas: 1 }), ['/', '/error'])
    assert.equal(code, 0, output)
    const [, errors, requests] = /(\d+) of (\d+) requests failed/.exec(output) ?? []
    assert.ok(Math.abs(Number(errors) / Number(requests) - 0.5) < 0.25, output)
  })

  test('a good release stays although a client provokes errors on a route that it adds', async (t) => {
    const labels = { 'skep.http': 'shop.test:8080,shop.test/error:8080' }
    const { code, output } = await underLoad(t, () => deploy('v4', { replicas: 1, labels }), ['/', '/error'])
    assert.equal(code, 0, output)
    assert.match(output, /canary passed: 0 of/)
  })

  test('a release that never answers is rolled back', async () => {
    const over = new AbortController()
    const clients = Array.from({ length: 8 }, async () => {
      while (!over.signal.aborted)
        await Promise.allSettled([bed.curl(bed.via, '--max-time', '6', 'https://shop.test'), wait(1000)])
    })
    const { code, stdout, stderr } = await deploy('hanging', { replicas: 1 }).finally(() => over.abort())
    await Promise.all(clients)
    assert.equal(code, 2, stdout + stderr)
    assert.match(stderr, /its canary failed: (\d+) of \1 requests failed/)
  })

  test("a good release stays although its canary's host loses power", async (t) => {
    // The comparison needs an old task that outlives the canary's host.
    succeeded(await deploy('v4', { replicas: 1, constraints: ['node.hostname==node-1'] }))
    const { code, output } = await underLoad(t, async () => {
      const deployed = deploy('v5', { replicas: 1, monitor: '15s', constraints: ['node.hostname!=node-1'] })
      await eventually('the canary', async () =>
        (await bed.curl(bed.via, 'https://shop.test')).startsWith('v5'),
      )
      const [name] = (await bed.docker('service ps --format {{.Node}} shop_web')).split('\n')
      const victim = bed.swarm.hosts.host(Number(name?.at(-1)))
      t.diagnostic(
        `${victim.name} loses power: ${await bed.docker('service ps -f desired-state=running --format {{.Name}}@{{.Node}} shop_web skep-http')}`,
      )
      await wait(2000)
      victim.cut('both')
      await victim.losePower()
      return deployed
    })
    assert.equal(code, 0, output)
    assert.match(output, /canary passed/)
  })
})
