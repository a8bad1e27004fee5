import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { eventually } from '../../test/lib/eventually.js'
import type { Figures } from './figures.js'
import { outsideAddress, type Lab } from './lab.js'
import { cpuMs, measureIdle, memoryMb } from './processes.js'
import { median, restMs, timeStarts } from './steps.js'
import { Services } from './workloads.js'

/** Figures of a host that is a worker of Skep. */

const crowdProgram = fileURLToPath(new URL('crowd-program.js', import.meta.url))
const large = { nodes: 1000, networks: 100, replicas: 2, portsPerService: 2 }

export async function measureWorkerMemory(lab: Lab, idleMs: number): Promise<Figures> {
  const names = Array.from({ length: 30 }, (_, index) => `service-${index}`)
  await timeStarts(lab, () => Promise.all(names.map((name) => lab.workloads.create(name))), 30, 30)
  await setTimeout(idleMs)
  return { workerMemory: memoryMb(lab.host).skep }
}

/** Compares one more task on an empty host and on a large one. */
export async function measureGrowth(lab: Lab, idleMs: number): Promise<Figures> {
  const services = new Services(lab.manager, lab.host.name)
  await timeStarts(lab, () => services.create('probe', [8000]), 1, 1)
  const empty = await measureOneMoreTask(lab)

  const line = [crowdProgram, String(large.nodes), outsideAddress, await lab.workerToken()]
  const crowd = lab.outside.spawn('crowd', process.execPath, line)
  await eventually('the simulated workers to join', () => crowd.log().includes('joined'))
  const fill = async () => {
    for (let index = 0; index < large.networks; index++) {
      const ports = Array.from({ length: large.portsPerService }, (_, port) => 10_000 + 1000 * port + index)
      await services.create(`service-${index}`, ports)
      await services.scale(`service-${index}`, large.replicas)
    }
  }
  const containers = large.networks * large.replicas
  await timeStarts(lab, fill, containers, containers + 1)
  await setTimeout(idleMs / 2)
  const { percentOfCore } = await measureIdle(lab.host, idleMs)
  const full = await measureOneMoreTask(lab)
  crowd.assertRunning()
  return {
    emptyTask: empty.tookMs,
    largeTask: full.tookMs,
    taskGrowth: full.tookMs / empty.tookMs,
    taskCpuGrowth: full.cpuMs / empty.cpuMs,
    largeIdleCpu: percentOfCore,
  }
}

/** Medians. The CPU time is that of all processes of the host, and includes the work after the start. */
async function measureOneMoreTask(lab: Lab): Promise<{ tookMs: number; cpuMs: number }> {
  const { workloads, host } = lab
  const [times, cpuTimes]: [number[], number[]] = [[], []]
  for (let round = 0; round < 9; round++) {
    await setTimeout(restMs)
    const beforeMs = cpuMs(host)
    times.push(await timeStarts(lab, () => workloads.scale('probe', 2), 1, 2, 'probe'))
    await setTimeout(restMs / 2)
    cpuTimes.push(cpuMs(host) - beforeMs)
    await lab.time(() => workloads.scale('probe', 1), ['destroy', 1])
  }
  return { tookMs: median(times), cpuMs: median(cpuTimes) }
}
