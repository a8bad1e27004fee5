import type { Row } from '../lib/table.js'
import type { EngineKind } from '../../test/lib/engines/engine-command.js'
import { findProgram, needs } from '../../test/lib/needs.js'
import { formatHostRow, hostHeader, rowsOf, type Figures } from './figures.js'
import { contenders, Lab, type Contender } from './lab.js'
import { measureSteps, stepNames } from './steps.js'
import { measureSampling } from './usage.js'
import { measureEngineGrowth, measureWorkerGrowth, measureWorkerMemory } from './worker.js'

const engines: Readonly<Record<string, EngineKind>> = { '20.10': 'docker-20', '28.5': 'docker' }
const allSteps = [...stepNames, 'worker', 'growth', 'usage']

/** The flags of the suite `host`, in the format of `parseArgs`. */
export const hostFlags = {
  engines: { type: 'string', default: Object.keys(engines).join() },
  contenders: { type: 'string', default: contenders.join() },
  steps: { type: 'string', default: allSteps.join() },
  rounds: { type: 'string', default: '5' },
  'idle-seconds': { type: 'string', default: '60' },
} as const

type HostFlags = Readonly<Record<keyof typeof hostFlags, string>>

/**
 * Runs the suite `host` and prints its rows. It compares real containers under Skep, Docker's swarm mode and `docker
 * run`.
 * @throws {Error} for an unknown name in a flag, or if the machine lacks a program.
 */
export async function measureHost(flags: HostFlags): Promise<readonly Row[]> {
  const steps = new Set(chosen('steps', flags, allSteps))
  const versions = chosen('engines', flags, Object.keys(engines))
  const chosenContenders = chosen('contenders', flags, contenders)
  const lacking = needs('cli', 'engine', 'nftables')
  if (lacking !== false) throw new Error(`the suite host ${lacking}`)
  if (steps.has('dns') && findProgram('dnsperf') === undefined)
    throw new Error('the step dns needs dnsperf: install it, or choose other steps with --steps')
  const idleMs = Number(flags['idle-seconds']) * 1000

  const rows: Row[] = []
  console.error(hostHeader)
  for (const [version, engine] of Object.entries(engines).filter(([name]) => versions.includes(name))) {
    const runs: Record<Contender, Figures[]> = { skep: [], swarm: [], run: [] }
    // The contenders take turns, because the machine's speed varies over time.
    for (let round = 0; round < Number(flags.rounds); round++) {
      for (const contender of stepNames.some((name) => steps.has(name)) ? chosenContenders : [])
        runs[contender].push(await Lab.use(engine, contender, (lab) => measureSteps(lab, { steps, idleMs })))
      if (steps.has('worker'))
        runs.skep.push(await Lab.use(engine, 'skep-worker', (lab) => measureWorkerMemory(lab, idleMs)))
      if (steps.has('growth') && chosenContenders.includes('skep'))
        runs.skep.push(await Lab.use(engine, 'skep-worker', (lab) => measureWorkerGrowth(lab, idleMs)))
      if (steps.has('growth') && chosenContenders.includes('run'))
        runs.run.push(await Lab.use(engine, 'run', (lab) => measureEngineGrowth(lab, idleMs)))
      if (steps.has('usage'))
        runs.skep.push(await Lab.use(engine, 'run', (lab) => measureSampling(lab, idleMs)))
    }
    const measured = rowsOf(version, runs)
    for (const row of measured) console.error(formatHostRow(row))
    rows.push(...measured)
  }
  return rows
}

function chosen<Name extends string>(
  flag: keyof HostFlags,
  flags: HostFlags,
  known: readonly Name[],
): readonly Name[] {
  const names = flags[flag].split(',')
  const unknown = names.find((name) => !known.some((one) => one === name))
  if (unknown !== undefined) throw new Error(`--${flag} has no ${unknown}: choose from ${known.join(', ')}`)
  return known.filter((name) => names.includes(name))
}
