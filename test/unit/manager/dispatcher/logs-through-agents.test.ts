import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Agent } from '../../../../src/worker/agent/index.js'
import { FakeExecutor, type Behaviour } from '../../../lib/fakes/fake-executor.js'
import { MemoryLink } from '../../../lib/fakes/memory-connection.js'
import { MemoryTaskStorage } from '../../../lib/fakes/memory-task-storage.js'
import { Fixture } from './fixture.js'

/** Starts two real agents, each with one task of the service `web` that has the given log. */
async function setup(logs: readonly NonNullable<Behaviour['log']>[]) {
  const cluster = await Fixture.start()
  for (const [index, log] of logs.entries()) {
    const nodeId = `n${index + 1}`
    const executor = new FakeExecutor(cluster.env)
    executor.behaviours.set('busybox', { log })
    const agent = new Agent(cluster.env, {
      nodeId,
      hostname: nodeId,
      executor,
      openStorage: () => Promise.resolve(new MemoryTaskStorage()),
      dial: () => {
        const { ends } = new MemoryLink()
        cluster.dispatcher.accept(ends[1], { nodeId }, '10.0.0.1')
        return Promise.resolve(ends[0])
      },
    })
    const started = agent.start()
    await cluster.run(10)
    await started
    await cluster.addTask(`t${index + 1}`, nodeId)
    await cluster.run(200)
  }
  return cluster
}

const selector = { serviceIds: ['web'], taskIds: [] }

test('megabytes of logs of two nodes reach a slow reader complete and in order', async () => {
  const text = 'x'.repeat(1000)
  const log = (first: number) => Array.from({ length: 2000 }, (_, at) => ({ atMs: first + 2 * at, text }))
  const cluster = await setup([log(0), log(1)])
  const times: number[] = []
  const read = async () => {
    const request = { selector, options: { follow: false, stdout: true, stderr: true }, starts: new Map() }
    for await (const { messages } of cluster.dispatcher.logs(request, new AbortController().signal)) {
      assert.ok(messages.every(({ data }) => data.length === text.length))
      times.push(...messages.map(({ timestampNs }) => Number(timestampNs / 1_000_000n)))
      await new Promise((resolve) => setImmediate(resolve))
    }
  }
  const reading = read()
  for (let turn = 0; times.length < 4000 && turn < 500; turn++) await cluster.run(10)
  await cluster.run(10)
  await reading
  assert.deepEqual(
    times,
    Array.from({ length: 4000 }, (_, at) => at),
  )
  await cluster.dispatcher.stop()
})

test('a follower gets the logs of both nodes, and nothing remains when it leaves', async () => {
  const cluster = await setup([[{ atMs: 1, text: 'one' }], [{ atMs: 2, text: 'two' }]])
  const abort = new AbortController()
  const lines: string[] = []
  const read = async () => {
    const request = { selector, options: { follow: true, stdout: true, stderr: true }, starts: new Map() }
    for await (const { messages } of cluster.dispatcher.logs(request, abort.signal))
      lines.push(...messages.map(({ source, data }) => `${source.nodeId} ${data.toString()}`))
  }
  const reading = read()
  await cluster.run(500)
  assert.deepEqual(lines.toSorted(), ['n1 one', 'n2 two'])
  abort.abort()
  await reading
  await cluster.dispatcher.stop()
})
