import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readLogs, type LogReaderHost } from '../../../src/manager/log-reader.js'
import { SwarmError, errorText } from '../../../src/model/errors.js'
import type { LogBatch, LogOptions, LogRequest } from '../../../src/model/logs/logs.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { aTask, newObject } from '../../lib/fakes/builders.js'
import { instantStore } from '../../lib/fakes/instant-store.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'

const web = { serviceIds: ['web'], taskIds: [] }
const once: LogOptions = { follow: false, stdout: true, stderr: true }
const follow: LogOptions = { ...once, follow: true }
const noLeader = () => new SwarmError('Unavailable', 'this manager does not lead the swarm')

async function setup(options: LogOptions, leaders: readonly (readonly (LogBatch | Error)[])[]) {
  const env = new SimulatedEnv(1)
  const store = instantStore(env)
  await store.update((tx) => {
    for (const [id, state] of [
      ['old', TaskState.Running],
      ['new', TaskState.Preparing],
    ] as const) {
      const status = { state, timestampMs: 0, message: '' }
      tx.create('tasks', newObject(aTask({ id, serviceId: 'web', nodeId: 'n1', status })))
    }
  })
  const asked: LogRequest[] = []
  const stopped = new AbortController()
  const host: LogReaderHost = {
    view: store.view,
    read: async function* (request) {
      const items = leaders[asked.push(request) - 1] ?? [noLeader()]
      for (const item of items) {
        if (item instanceof Error) throw item
        yield item
      }
    },
    leaderChanged: () => new AbortController().signal,
    stopped: stopped.signal,
  }
  const reader = {
    batches: [] as LogBatch[],
    error: '',
    ended: false,
    asked,
    stopped,
    run: (ms: number) => runFor(env, ms),
  }
  const read = async () => {
    for await (const batch of readLogs(env, host, web, options, new AbortController().signal))
      reader.batches.push(batch)
  }
  read()
    .catch((error: unknown) => (reader.error = errorText(error)))
    .finally(() => (reader.ended = true))
  await reader.run(100)
  return reader
}

test('with follow, tail applies only to tasks that already exist', async () => {
  const following = await setup({ ...follow, tail: 3 }, [[]])
  assert.deepEqual([...(following.asked[0]?.starts ?? [])], [['old', { tail: 3 }]])
  const other = await setup({ ...once, tail: 3 }, [[]])
  assert.deepEqual([...(other.asked[0]?.starts.keys() ?? [])], ['new', 'old'])
})

test('a follower is notified once of an unavailable node, even if the leader changes', async () => {
  const place = { nodeId: 'n1', serviceId: 'web', taskId: 'old' }
  const away: LogBatch = { messages: [], absent: [place] }
  const line = {
    source: { ...place, stream: 'stdout' as const, attrs: {} },
    timestampNs: 1n,
    data: Buffer.from('x'),
  }
  const back: LogBatch = { messages: [line] }
  const reader = await setup(follow, [
    [away, noLeader()],
    [away, back, away],
  ])
  assert.deepEqual(
    reader.batches.map(({ messages, absent }) => [messages.length, absent?.length]),
    [
      [0, 1],
      [1, 0],
      [0, 1],
    ],
  )
  assert.ok(reader.ended)
})

test('with follow, a reader waits for a leader; without it, the reader gets an error', async () => {
  const following = await setup(follow, [])
  await following.run(600_000)
  assert.ok(!following.ended)
  following.stopped.abort()
  await following.run(1000)
  assert.match(following.error, /no longer a manager/)
  const other = await setup(once, [])
  await other.run(60_000)
  assert.match(other.error, /incomplete log stream.*the swarm has no leader/)
})

test('a reader gets the error of the leader', async () => {
  const reader = await setup(follow, [[new SwarmError('InvalidArgument', 'log selector must not be empty')]])
  assert.equal(reader.error, 'log selector must not be empty')
})
