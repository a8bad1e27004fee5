import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { CountedLeader, type Counts } from '../../lib/fakes/counted-leader.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'

// A leader's throughput depends on how often it logs, encodes, encrypts and stores each object. The ceilings in this
// file are the current counts. Unlike timings, counts are the same on every machine.

const nodeCount = 20
const replicas = 1000
const serviceCount = 100
/** All writes have reached the disk after this long. */
const flushMs = 10_000

test('the writes of a task from its creation to RUNNING stay within their budget', async () => {
  const { env, leader } = await start()
  const before = { ...leader.counts }
  await leader.control.createService({
    spec: { ...aSpec('web'), Mode: { Replicated: { Replicas: replicas } } },
  })
  await runFor(env, flushMs)
  const running = leader.store.view.tasks.list().filter(({ status }) => status.state === TaskState.Running)
  assert.equal(running.length, replicas + 1)
  assertAtMost(
    { entries: 0.018, logBytes: 842, statements: 0.019, rowBytes: 1150, encodings: 1.31, messages: 0.18 },
    eachOf(replicas, before, leader.counts),
  )
  await leader.stop()
})

test('the writes of a new service with one task stay within their budget', async () => {
  const { env, leader } = await start()
  const before = { ...leader.counts }
  for (let at = 0; at < serviceCount; at++) await leader.control.createService({ spec: aSpec(`web-${at}`) })
  await runFor(env, flushMs)
  assert.equal(leader.store.view.tasks.size, serviceCount + 1)
  assertAtMost(
    { entries: 1.03, logBytes: 1300, statements: 0.08, rowBytes: 1860, encodings: 9.47, messages: 0.6 },
    eachOf(serviceCount, before, leader.counts),
  )
  await leader.stop()
})

async function start() {
  const env = new SimulatedEnv()
  const leader = new CountedLeader(env)
  await leader.start(nodeCount)
  // Schemas are compiled on first use, which would count as encodings.
  await leader.control.createService({ spec: aSpec('first') })
  await runFor(env, flushMs)
  return { env, leader }
}

function aSpec(Name: string) {
  const ContainerSpec = { Image: 'nginx:1.29', Env: ['MODE=production'], Labels: { team: 'web' } }
  return { Name, Labels: { team: 'web' }, TaskTemplate: { ContainerSpec } }
}

function eachOf(count: number, before: Counts, after: Counts): Counts {
  const each = (name: keyof Counts) => (after[name] - before[name]) / count
  return {
    entries: each('entries'),
    logBytes: each('logBytes'),
    statements: each('statements'),
    rowBytes: each('rowBytes'),
    encodings: each('encodings'),
    messages: each('messages'),
  }
}

function assertAtMost(ceilings: Counts, actual: Counts): void {
  const names = Object.keys(ceilings) as (keyof Counts)[]
  const above = names.filter((name) => actual[name] > ceilings[name])
  assert.deepEqual(above, [], `${JSON.stringify(actual)} for each, but at most ${JSON.stringify(ceilings)}`)
}
