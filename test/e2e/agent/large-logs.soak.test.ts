// Searches 1 GB of logs that a real dockerd has written.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { test } from 'node:test'
import { readLines } from '../../../src/client/multiplexed.js'
import { tryOr } from '../../../src/env/expected-errors.js'
import type { LogSearchMessage } from '../../../src/routes/schema/logs.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { growthMb } from '../../lib/hosts/memory.js'
import { needs } from '../../lib/needs.js'

/** Two replicas write 1,000 rounds each. A round has one error, and takes 540 KB in Docker's files. */
const script = `echo first line
for round in $(seq 1000); do
  yes "203.0.113.7 GET /products?page=$round 200 ${'a'.repeat(160)}" | head -n 2000; echo "ERROR in round $round."
done; echo last line; sleep 1d`
const firstLinesMs = 1000
/** In CPU time of the daemon's main thread, so that other load on the machine does not count. */
const longestPauseMs = 250

test('a search through 1 GB of logs', { skip: needs('cli', 'engine', 'schedstat') }, async (t) => {
  const dockerd = await Dockerd.start()
  t.after(() => dockerd.stop())
  await dockerd.importBusybox()
  const cluster = await TestCluster.start(2, [], { engines: [undefined, dockerd.host] })
  t.after(() => cluster.stop())
  await cluster.form()
  const [manager, worker] = [cluster.node(1), cluster.node(2)]
  const flags = `-d --no-resolve-image --stop-signal KILL --constraint node.hostname==node-2 --replicas 2 --name web --log-driver json-file --log-opt max-size=150m --log-opt max-file=5`
  await manager.docker.run([...`service create ${flags} busybox sh -c`.split(' '), script])
  const isWritten = async () =>
    (await manager.docker.ok('service logs -n1 web')).match(/last line/g)?.length === 2
  await eventually('the logs', isWritten)

  async function open(query: string): Promise<IncomingMessage> {
    const request = get({ socketPath: manager.skepd.socketPath, path: `/skep/v1/logs?services=web&${query}` })
    return ((await once(request, 'response')) as [IncomingMessage])[0]
  }
  async function search(query: string) {
    const startMs = performance.now()
    let first: { readonly ms: number; readonly time: string } | undefined
    let count = 0
    for await (const json of readLines(await open(query))) {
      const { lines = [], warning } = JSON.parse(json.toString()) as LogSearchMessage
      assert.equal(warning, undefined)
      if (lines[0] !== undefined)
        first ??= { ms: Math.round(performance.now() - startMs), time: lines[0].time }
      count += lines.length
    }
    t.diagnostic(
      `${query.slice(0, 60)}: ${count} lines, the first after ${first?.ms} ms, all after ${Math.round(performance.now() - startMs)} ms`,
    )
    return { count, firstMs: first?.ms ?? Infinity, time: first?.time ?? '' }
  }
  const countOpenLogs = () => {
    const directory = `/proc/${worker.skepd.pid}/fd`
    return readdirSync(directory).filter((fd) =>
      tryOr('', () => readlinkSync(`${directory}/${fd}`)).includes('-json.log'),
    ).length
  }

  await t.test('shows its first lines within a second, from either end and from the middle', async () => {
    const fromEnds = [await search('text=error&order=newest&limit=250'), await search('text=error')]
    const { time } = await search('text=round+500.')
    const fromMiddle = [
      await search(`since=${time}&limit=250`),
      await search(`until=${time}&order=newest&limit=250`),
    ]
    assert.deepEqual(
      [...fromEnds, ...fromMiddle].map(({ count }) => count),
      [250, 2000, 250, 250],
    )
    for (const { firstMs } of [...fromEnds, ...fromMiddle]) assert.ok(firstMs < firstLinesMs, `${firstMs} ms`)
  })

  await t.test('stalls no node, even with hostile texts and a download at once', async () => {
    const done = new AbortController()
    const measurePauses = async ({ skepd }: typeof worker) => {
      const ranMs = () => Number(readFileSync(`/proc/${skepd.pid}/schedstat`, 'utf8').split(' ')[0]) / 1e6
      let longestMs = 0
      while (!done.signal.aborted) {
        const startMs = ranMs()
        await skepd.request('GET', '/_ping')
        longestMs = Math.max(longestMs, Math.round(ranMs() - startMs))
      }
      return longestMs
    }
    const pauses = Promise.all([manager, worker].map(measurePauses))
    const texts = ['first line', `${'a'.repeat(150)}b`, '(a+)+$']
    const growth = await growthMb([manager.skepd.pid, worker.skepd.pid], async () => {
      const queries = [
        ...texts.map((text) => `order=newest&text=${encodeURIComponent(text)}`),
        'limit=500000',
      ]
      const results = await Promise.all(queries.map(search)).finally(() => done.abort())
      assert.deepEqual(
        results.map(({ count }) => count),
        [2, 0, 0, 500_000],
      )
    })
    t.diagnostic(`longest pauses: ${(await pauses).join(' and ')} ms, growth: ${growth.join(' and ')} MB`)
    assert.ok(Math.max(...(await pauses)) < longestPauseMs)
    assert.ok(Math.max(...growth) < 150)
  })

  await t.test('ends on the node when its client leaves', async () => {
    // Nobody reads this response, so the search cannot end by itself.
    const response = await open('')
    await eventually('the node to read', () => countOpenLogs() > 0)
    response.destroy()
    await eventually('the node to close the files', () => countOpenLogs() === 0)
  })
})
