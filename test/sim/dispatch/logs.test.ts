import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../../src/env/env.js'
import { errorText } from '../../../src/model/errors.js'
import { readLogs } from '../../../src/manager/log-reader.js'
import type { LogOptions } from '../../../src/model/logs/logs.js'
import type { FakeLog } from '../../lib/fakes/fake-log.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { seeds } from '../seeds.js'
import { DispatchHarness } from './harness.js'

/** A reader of a service's logs, and what it was given. */
class Reader {
  readonly lines: string[] = []
  readonly errors: string[] = []
  ended = false
  readonly #stop = new AbortController()
  #leaderChange = new AbortController()

  constructor(cluster: DispatchHarness, options: LogOptions) {
    const { env, store } = cluster
    const host = {
      view: store.view,
      read: (...args: Parameters<DispatchHarness['dispatcher']['logs']>) => cluster.dispatcher.logs(...args),
      leaderChanged: () => this.#leaderChange.signal,
      stopped: new AbortController().signal,
    }
    const read = async () => {
      const selector = { serviceIds: ['web'], taskIds: [] }
      for await (const { messages } of readLogs(env, host, selector, options, this.#stop.signal)) {
        for (const { data } of messages) this.lines.push(data.toString().trimEnd())
        // It is not always quick.
        if (env.randomInt(4) === 0) await sleep(env, env.randomInt(300))
      }
    }
    read()
      .catch((error: unknown) => this.errors.push(errorText(error)))
      .finally(() => (this.ended = true))
  }

  /** It hears of another leader before the former one has said anything. */
  leaderChanged(): void {
    this.#leaderChange.abort()
    this.#leaderChange = new AbortController()
  }

  stop(): void {
    this.#stop.abort()
  }
}

/** Lines are written while connections break, agents die, tasks come and leaders change. */
async function history(seed: number): Promise<void> {
  const cluster = new DispatchHarness(seed)
  cluster.losesIncrements = false
  const { env } = cluster
  const pick = <T>(items: readonly T[]): T => items[env.randomInt(items.length)] as T
  // Podman knows whole seconds.
  const resolutionMs = pick([1, 50, 1000])
  const logs: FakeLog[] = []
  let lines = 0
  const write = (log: FakeLog) => {
    // Now and then one stream is overtaken by the other.
    const lateMs = resolutionMs === 1 && env.randomInt(5) === 0 ? env.randomInt(5) : 0
    const atMs = Math.floor((env.nowMs() - lateMs) / resolutionMs) * resolutionMs
    const text = `${logs.indexOf(log)}-${++lines}${' '.repeat(env.randomInt(10) === 0 ? env.randomInt(60_000) : 0)}\n`
    const stream = lateMs > 0 || env.randomInt(4) === 0 ? 'stderr' : 'stdout'
    log.append({ stream, timestampNs: BigInt(atMs) * 1_000_000n, attrs: {}, data: Buffer.from(text) })
  }
  const work = async (steps: number, faults: boolean) => {
    for (let step = 0; step < steps; step++) {
      for (let count = env.randomInt(20); count > 0; count--) write(pick(logs))
      const what = faults ? env.randomInt(100) : 100
      const node = pick(cluster.nodes)
      if (what < 6) logs.push(await cluster.startTalking())
      else if (what < 14) node.link?.cut()
      else if (what < 16) node.link?.freeze()
      else if (what < 22) {
        cluster.kill(node)
        cluster.boot(node)
      } else if (what < 32) {
        const changed = cluster.changeLeader()
        if (what < 27) for (const reader of readers) reader.leaderChanged()
        await changed
      }
      await runFor(env, env.randomInt(400))
    }
  }
  const readers: Reader[] = []
  await cluster.start(3)
  for (let count = 0; count < 4; count++) logs.push(await cluster.startTalking())
  await runFor(env, 3000)
  await work(env.randomInt(20), false)
  await runFor(env, 2000)

  const tail = pick([undefined, undefined, 0, 1, 7, 1000])
  // Engines apply `tail` before `since`, so unordered timestamps would select another line.
  const sinceMs = pick([
    undefined,
    tail === undefined ? Math.floor(env.nowMs() / 1000 - 3) * 1000 : undefined,
  ])
  const stderr = env.randomInt(4) > 0
  const expected = logs.map(({ messages }) => {
    const last =
      tail === undefined ? messages : messages.slice(messages.length - Math.min(tail, messages.length))
    return last.filter(({ timestampNs }) => timestampNs >= BigInt(sinceMs ?? 0) * 1_000_000n)
  })
  const known = logs.map(({ messages }) => messages.length)
  const reader = new Reader(cluster, {
    follow: true,
    stdout: true,
    stderr,
    ...(tail !== undefined && { tail }),
    ...(sinceMs !== undefined && { sinceMs }),
  })
  readers.push(reader)
  await runFor(env, 2000)
  await work(60, true)
  await runFor(env, 90_000)
  reader.stop()
  await runFor(env, 100)

  assert.deepEqual(reader.errors, [])
  for (const [index, { messages }] of logs.entries()) {
    const all = [...(expected[index] ?? []), ...messages.slice(known[index] ?? 0)]
    assert.deepEqual(
      reader.lines.filter((line) => line.startsWith(`${index}-`)),
      all.filter(({ stream }) => stderr || stream === 'stdout').map(({ data }) => data.toString().trimEnd()),
      `log ${index}, ${JSON.stringify({ tail, sinceMs, stderr, resolutionMs })}`,
    )
  }
}

/** Without following: either all of it comes, or the reader is told that something is missing. */
async function past(seed: number): Promise<void> {
  const cluster = new DispatchHarness(seed)
  cluster.losesIncrements = false
  const { env } = cluster
  await cluster.start(3)
  const logs = [await cluster.startTalking(), await cluster.startTalking(), await cluster.startTalking()]
  await runFor(env, 3000)
  for (let line = 0; line < 600; line++) {
    const index = env.randomInt(logs.length)
    const data = Buffer.from(`${index}-${line}${' '.repeat(env.randomInt(5000))}\n`)
    const timestampNs = BigInt(env.nowMs()) * 1_000_000n
    logs[index]?.append({ stream: 'stdout', timestampNs, attrs: {}, data })
    if (env.randomInt(5) === 0) env.advance(1000)
  }
  const tail = env.randomInt(2) === 0 ? 150 : undefined
  const options = { follow: false, stdout: true, stderr: true, ...(tail !== undefined && { tail }) }
  const reader = new Reader(cluster, options)
  for (let faults = 0; faults < 3; faults++) {
    await runFor(env, env.randomInt(1000))
    if (env.randomInt(2) === 0) await cluster.changeLeader()
    else cluster.nodes[env.randomInt(3)]?.link?.cut()
  }
  await runFor(env, 90_000)
  assert.ok(reader.ended)
  if (reader.errors.length > 0) {
    assert.match(reader.errors.join(), /incomplete log stream/)
    assert.equal(new Set(reader.lines).size, reader.lines.length, 'no line comes twice')
    return
  }
  for (const [index, { messages }] of logs.entries()) {
    assert.deepEqual(
      reader.lines.filter((line) => line.startsWith(`${index}-`)),
      messages.slice(-(tail ?? messages.length)).map(({ data }) => data.toString().trimEnd()),
    )
  }
}

for (const seed of seeds(3, 100)) {
  test(`a follower reads each line once (seed ${seed})`, () => history(seed))
  test(`a reader gets the whole log, or is told that it is incomplete (seed ${seed})`, () => past(seed))
}

test('a tail that begins among lines of one timestamp resumes without a repeated line', () =>
  past(107_356_244))
