import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'
import { silentLog } from '../../src/env/log.js'
import { systemEnv } from '../../src/env/system.js'
import { TaskState } from '../../src/model/tasks/task-state.js'
import { UsageSampler } from '../../src/features/usage/worker/sampler.js'
import { KernelMeter } from '../../src/worker/executor/dockerd/kernel-meter.js'
import { aTask } from '../../test/lib/fakes/builders.js'
import type { Figures } from './figures.js'
import type { Lab } from './lab.js'
import { timeStarts } from './steps.js'

const containers = 100

/**
 * Measures the CPU time of sampling real containers at skepd's pace, each as a service of its own. The sampler runs in
 * this process, which does nothing else meanwhile, because skepd's other work would hide its cost.
 */
export async function measureSampling(lab: Lab, durationMs: number): Promise<Figures> {
  const { workloads, host } = lab
  const start = () => workloads.create('sampled').then(() => workloads.scale('sampled', containers))
  await timeStarts(lab, start, containers, containers)
  const ids = (await host.docker.ok('ps --quiet --no-trunc')).trim().split('\n')
  const tasks = ids.map((id) => ({
    task: { ...aTask({ id, serviceId: id }), networks: [] },
    status: {
      state: TaskState.Running,
      timestampMs: 0,
      message: '',
      container: { containerId: id, pid: 0, exitCode: 0 },
    },
  }))
  const env = systemEnv(silentLog)
  const sampler = new UsageSampler(
    env,
    new KernelMeter(env, { info: () => Promise.resolve({}) }),
    () => tasks,
  )
  sampler.start()
  await setTimeout(durationMs / 2)
  const before = process.cpuUsage()
  await setTimeout(durationMs)
  const { user, system } = process.cpuUsage(before)
  sampler.stop()
  assert.equal((await sampler.sample()).reading.tasks.size, containers)
  return { samplingCpu: (100 * (user + system)) / 1000 / durationMs }
}
