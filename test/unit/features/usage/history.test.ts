import assert from 'node:assert/strict'
import { readdirSync, mkdtempSync, rmSync, writeFileSync, existsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import type { Files } from '../../../../src/env/io.js'
import { systemFiles } from '../../../../src/env/system-files.js'
import {
  maxSeries,
  tiers,
  SampleHistory,
  wholeNode,
  type Values,
} from '../../../../src/features/usage/history.js'
import { HistoryFiles } from '../../../../src/features/usage/worker/history-files.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const [minuteMs, hourMs, dayMs] = [60_000, 3600_000, 86_400_000]
const startMs = Date.UTC(2026, 0, 1)
const maxBlocks = tiers.reduce((sum, { blocks }) => sum + blocks, 0)
const ofWeb = (values: Values) => new Map([['web', values]])

test('a longer step has the average of CPUs, the peak of memory and the sum of requests', () => {
  const history = new SampleHistory()
  history.add(startMs, ofWeb({ nanoCpus: 40, memoryBytes: 5, requests: 1 }))
  history.add(startMs + 15_000, ofWeb({ nanoCpus: 20, memoryBytes: 9, requests: 2 }))
  history.add(startMs + 30_000, new Map())
  for (const stepMs of [minuteMs, 5 * minuteMs, hourMs]) {
    const metrics = ['nanoCpus', 'memoryBytes', 'requests', 'errors', 'diskBytes'] as const
    const steps = metrics.map((metric) => history.read('web', metric, { startMs, stepMs, steps: 2 }))
    assert.deepEqual(
      steps,
      [20, 9, 3, 0, null].map((value) => [value, null]),
    )
  }
})

test('the history stops growing, and keeps a week, a day by the minute and an hour of samples', () => {
  const history = new SampleHistory()
  const endMs = startMs + 10 * dayMs
  for (let atMs = startMs; atMs < endMs; atMs += 15_000) history.add(atMs, ofWeb({ requests: 1 }))
  assert.equal(history.blocks.length, maxBlocks)
  const readFirst = (ageMs: number, stepMs: number) =>
    history.read('web', 'requests', { startMs: endMs - ageMs, stepMs, steps: 1 })[0]
  assert.deepEqual(
    [readFirst(hourMs, 15_000), readFirst(dayMs, minuteMs), readFirst(7 * dayMs, hourMs)],
    [1, 4, 240],
  )
  assert.deepEqual([readFirst(2 * hourMs, 15_000), readFirst(9 * dayMs, hourMs)], [null, null])
})

test('a clock that is years ahead for a moment erases nothing', () => {
  const history = new SampleHistory()
  for (const atMs of [startMs, startMs + 900 * dayMs, startMs + hourMs])
    history.add(atMs, ofWeb({ requests: 1 }))
  assert.deepEqual(history.read('web', 'requests', { startMs, stepMs: hourMs, steps: 2 }), [1, 1])
})

test('too many services do not make a block grow, nor displace the node', () => {
  const history = new SampleHistory()
  const subjects = [wholeNode, ...Array.from({ length: 2 * maxSeries }, (_, at) => `job-${at}`)]
  history.add(startMs, new Map(subjects.map((subject) => [subject, { memoryBytes: 7 }])))
  assert.deepEqual(new Set(history.blocks.map(({ series }) => series.size)), new Set([maxSeries]))
  assert.ok(history.has(wholeNode))
})

function setUpDisk(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'skep-usage-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const env = new SimulatedEnv()
  const host = { bootId: 'first', isFull: false }
  const files: Files = {
    ...systemFiles,
    read: (path) => (path.endsWith('/boot_id') ? host.bootId : systemFiles.read(path)),
    write: (...args) => (host.isFull ? Promise.reject(new Error('ENOSPC')) : systemFiles.write(...args)),
  }
  async function start() {
    const history = new SampleHistory()
    const saved = new HistoryFiles(env.withFiles(files), directory, history)
    await saved.load()
    await saved.save()
    const read = (stepMs: number, from = startMs) =>
      history.read('web', 'memoryBytes', { startMs: from, stepMs, steps: 3 })
    return { history, saved, read }
  }
  return { env, host, directory, start }
}

test('the next run has all that was saved, and knows whether the host has rebooted', async (t) => {
  const { env, host, start } = setUpDisk(t)
  const first = await start()
  first.history.add(startMs, ofWeb({ memoryBytes: 5 }))
  first.history.add(startMs + 30_000, ofWeb({ memoryBytes: 7 }))
  await first.saved.save()
  await start()
  host.bootId = 'second'
  env.advance(hourMs)
  const { read, saved } = await start()
  assert.deepEqual(
    [read(15_000), read(hourMs)],
    [
      [5, null, 7],
      [7, null, null],
    ],
  )
  assert.deepEqual(saved.starts, [
    { atMs: startMs, isReboot: false },
    { atMs: startMs + hourMs, isReboot: true },
  ])
})

test('the files of dropped blocks are deleted, and so are damaged ones', async (t) => {
  const { directory, start } = setUpDisk(t)
  const { history, saved } = await start()
  for (let day = 0; day < 30; day++) {
    history.add(startMs + day * dayMs, ofWeb({ memoryBytes: 1 }))
    if (day % 10 === 9) await saved.save()
  }
  const list = () => readdirSync(join(directory, 'usage'))
  assert.equal(list().length, maxBlocks + 1)
  writeFileSync(join(directory, 'usage', list()[0] ?? ''), '{"stepMs":')
  assert.equal((await start()).history.blocks.length, maxBlocks - 1)
  assert.equal(list().length, maxBlocks)
})

test('what a full disk has refused is saved later', async (t) => {
  const { host, start } = setUpDisk(t)
  const { history, saved } = await start()
  history.add(startMs, ofWeb({ memoryBytes: 5 }))
  host.isFull = true
  await saved.save()
  host.isFull = false
  await saved.save()
  assert.deepEqual((await start()).read(15_000), [5, null, null])
})

test('the hour that Skep 0.1.0 has saved is taken over', async (t) => {
  const { directory, start } = setUpDisk(t)
  const series = { nanoCpus: [1, 2], memoryBytes: [3, 4] }
  const hour = {
    savedAtMs: startMs + 30_000,
    node: series,
    services: [{ id: 'web', series }],
    diskHistory: [9],
  }
  writeFileSync(join(directory, 'usage.json'), JSON.stringify(hour))
  await start()
  assert.equal(existsSync(join(directory, 'usage.json')), false)
  assert.deepEqual((await start()).read(15_000), [3, 4, null])
})
