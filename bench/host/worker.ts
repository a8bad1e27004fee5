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
  return { workerMemory: memoryMb(lab.host, 'skep'), workerAnonymous: memoryMb(lab.host, 'skep', 'Pss_Anon') }
}

/** Compares one more task on an empty host and on a large one. */
export async function measureGrowth(lab: Lab, idleMs: number): Promise<Figures> {
  const services = new Services(lab.manager, lab.host.name)
  // The default subnet is too small for so many services and tasks.
  await lab.manager('DELETE', '/networks/ingress')
  const IPAM = { Config: [{ Subnet: '10.99.0.0/20' }] }
  await lab.manager('POST', '/networks/create', { Name: 'ingress', Driver: 'overlay', Ingress: true, IPAM })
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
  const { percentOfCore, skepPercentOfCore } = await measureIdle(lab.host, idleMs)
  const full = await measureOneMoreTask(lab)
  crowd.assertRunning()
  return {
    emptyTask: empty.tookMs,
    largeTask: full.tookMs,
    taskGrowth: full.tookMs / empty.tookMs,
    taskCpuGrowth: full.cpuMs / empty.cpuMs,
    largeIdleCpu: percentOfCore,
    largeIdleSkepCpu: skepPercentOfCore,
    largeRepair: await measureRepair(lab),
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

/** The time in ms until Skep's table is back after someone has deleted it. */
async function measureRepair({ host }: Lab): Promise<number> {
  await host.exec('nft', 'delete', 'table', 'inet', 'skep')
  const startMs = performance.now()
  await eventually("Skep's table", async () =>
    /^table inet skep$/m.test(await host.exec('nft', 'list', 'tables')),
  )
  return performance.now() - startMs
}
