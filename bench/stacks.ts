// Measures whether a command on one project takes longer among many stacks. See README.md.
import type { ChildProcess } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { TestCluster } from '../test/lib/cluster/cluster.js'
import { projectCommands, StacksLab } from '../test/lib/labs/stacks-lab.js'
import { joinFleet, joinManagers } from './lib/local-cluster.js'
import { packageBin } from './lib/package.js'
import { killAll, processorMs } from './lib/processes.js'
import { Samples } from './lib/samples.js'
import type { Row } from './lib/table.js'

export const stackFlags = {
  stacks: { type: 'string', default: '1,30,300' },
  'stack-workers': { type: 'string', default: '0,30' },
} as const

/** The goal for the largest swarm, as a ratio to the smallest. */
const maxRatio = 1.2
const idleSeconds = 3

/** Runs the suite `stacks`. It prints each sample at once, and a Markdown table for each number of workers. */
export async function measureStacks(flags: {
  readonly stacks: string
  readonly 'stack-workers': string
  readonly rounds: string
}): Promise<readonly Row[]> {
  const sizes = flags.stacks.split(',').map(Number)
  const columns = sizes.map(formatSize)
  const rows: Row[] = []
  for (const workers of flags['stack-workers'].split(',').map(Number)) {
    const samples = new Samples(columns.at(-1))
    for (const stacks of sizes) {
      await measureSwarm(
        { stacks, workers, rounds: Number(flags.rounds), baseline: columns[0] ?? '' },
        samples,
      )
    }
    const title = workers === 0 ? 'One node that runs everything' : `A manager and ${workers} workers`
    console.error(`\n${title}:\n`)
    for (const row of samples.report(columns)) rows.push({ ...row, name: `${workers} workers: ${row.name}` })
  }
  return rows
}

const formatSize = (stacks: number) => (stacks === 1 ? '1 stack' : `${stacks} stacks`)

interface Setting {
  readonly stacks: number
  readonly workers: number
  readonly rounds: number
  /** The column of the smallest swarm. */
  readonly baseline: string
}

async function measureSwarm({ stacks, workers, rounds, baseline }: Setting, samples: Samples): Promise<void> {
  const cluster = await TestCluster.start(1)
  const children: ChildProcess[] = []
  try {
    const manager = cluster.node(1)
    await joinManagers(cluster)
    if (workers > 0) await joinFleet(manager, workers, children)
    const lab = await StacksLab.deploy(manager.skepd, [join(packageBin, 'skep')])
    await lab.growTo(stacks)
    // The first round is slower, because skepd has yet to load and compile its code.
    for (const command of projectCommands) await lab.run(command)

    const column = formatSize(stacks)
    for (let round = 0; round < rounds; round++) {
      for (const command of projectCommands) {
        const startMs = performance.now()
        await lab.run(command)
        const goal = { rival: baseline, times: maxRatio }
        samples.note(column, `\`${command.name}\`, ms`, performance.now() - startMs, goal)
      }
    }
    // The cleanup after the last deployment is no idle work.
    await delay(idleSeconds * 1000)
    for (let round = 0; round < rounds; round++) {
      const startCpuMs = processorMs(manager.skepd)
      await delay(idleSeconds * 1000)
      samples.note(column, "skepd's idle CPU, ms/s", (processorMs(manager.skepd) - startCpuMs) / idleSeconds)
    }
  } finally {
    await killAll(children)
    await cluster.stop()
  }
}
