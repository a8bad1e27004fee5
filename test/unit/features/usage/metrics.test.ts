import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics } from '../../../../src/daemon/metrics/index.js'
import { usageMetrics } from '../../../../src/features/usage/metrics.js'
import { NodeUsage } from '../../../../src/features/usage/node-usage.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { UsageSampler } from '../../../../src/features/usage/worker/sampler.js'
import { SimMeter } from '../../../../src/worker/executor/sim/executor.js'
import { aTask } from '../../../lib/fakes/builders.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { activeManager, testApp } from '../../routes/fake-backend.js'

test('a node reports what it and its running tasks use', async (t) => {
  const env = new SimulatedEnv()
  const { app, swarm, engine } = testApp()
  t.after(() => app.close())
  engine.respond = () => ({ status: 200, json: {} })
  const serviceAnnotations = { name: 'shop_web', labels: { 'com.docker.stack.namespace': 'shop' } }
  const spec = { Resources: { Reservations: { NanoCPUs: 1e9 }, Limits: { MemoryBytes: 200 } } }
  const container = { containerId: 'c', pid: 1, exitCode: 0 }
  const status = { state: TaskState.Running, timestampMs: 0, message: '', container }
  const tasks = [{ task: { ...aTask({ id: 't', spec, serviceAnnotations }), networks: [] }, status }]
  const usage = new UsageSampler(env, new SimMeter(env), () => tasks)
  const metrics = new Metrics([usageMetrics])
  const scrape = async () => {
    const page = await metrics.text(env, {
      swarm: { ...swarm, workerParts: [{ shared: new NodeUsage(usage) }] },
      engine,
      daemon: { hostname: 'a' },
    } as never)
    env.advance(10_000)
    return page.split('\n').filter((line) => /^skep_(task|node)_/.test(line))
  }
  const node = `node_id="${activeManager.nodeId}",hostname="a"`
  const task = `${node},service="shop_web",stack="shop",slot="1",task_id="t"`
  await scrape()
  await scrape()
  assert.deepEqual(await scrape(), [
    `skep_node_cpu_seconds_total{${node}} 10`,
    `skep_node_used_memory_bytes{${node}} 100`,
    `skep_node_disk_free_bytes{${node}} ${80 * 2 ** 30}`,
    `skep_node_disk_bytes{${node}} ${100 * 2 ** 30}`,
    `skep_task_cpu_seconds_total{${task}} 10`,
    `skep_task_reserved_cpus{${task}} 1`,
    `skep_task_used_memory_bytes{${task}} 100`,
    `skep_task_limit_memory_bytes{${task}} 200`,
  ])
  tasks.pop()
  assert.deepEqual(
    (await scrape()).filter((line) => line.startsWith('skep_task')),
    [],
  )
})
