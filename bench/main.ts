// `npm run bench -- [OPTIONS]`: what `skep bench` measures, and what needs this source or a lab. See README.md.
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { reportOf, type Report } from '../src/cli/bench/report.js'
import { below, formatRow, header, type Row } from '../src/cli/bench/table.js'
import { silentLog } from '../src/env/log.js'
import { systemEnv } from '../src/env/system.js'
import { currentDockerUsr } from '../test/lib/current-docker.js'
import { needs } from '../test/lib/needs.js'
import { skepPath } from '../test/lib/programs.js'
import { clusterFigures, idleFigures, type ClusterFigure } from './cluster-figures.js'
import { hostFlags, measureHost } from './host/suite.js'
import { measureLimits } from './limits.js'
import { measureNetworkControl } from './network-control.js'
import { measureThroughput } from './throughput.js'

const env = systemEnv(silentLog)

/** Suites that `skep bench` does not have. */
const ownSuites: Readonly<Record<string, (onRow: (row: Row) => void) => Promise<void>>> = {
  cluster: (onRow) => measureFigures(clusterFigures, onRow),
  idle: (onRow) => measureFigures(idleFigures, onRow),
  limits: (onRow) => measureLimits(env, onRow),
  network: async (onRow) => {
    for (const row of await measureNetworkControl(env)) onRow(row)
    await printThroughput()
  },
}

async function measureFigures(figures: readonly ClusterFigure[], onRow: (row: Row) => void): Promise<void> {
  for (const { name, unit, goal, run } of figures) onRow(below(goal, name, unit, await run(env)))
}

async function printThroughput(): Promise<void> {
  const lacking = needs('cli', 'engine', 'nftables')
  if (lacking !== false) {
    console.error(`Throughput between hosts: ${lacking}`)
    return
  }
  console.error(`${'One TCP stream'.padEnd(48)}Gbit/s   ratio`)
  await measureThroughput(({ path, gbitPerSecond, ratio }) => {
    console.error(`${path.padEnd(48)}${gbitPerSecond.toFixed(1).padStart(6)}   ${ratio.toFixed(2)}x`)
  })
}

/** Prints its rows by itself. @throws {Error} when it fails. */
function runSkepBench(suites: readonly string[], options: readonly string[]): Report {
  const args = [skepPath, 'bench', '--format', 'json', '--suite', suites.join(), ...options]
  const { status, stdout } = spawnSync(process.execPath, args, {
    stdio: ['ignore', 'pipe', 'inherit'],
    encoding: 'utf8',
  })
  if (status !== 0) throw new Error(`skep bench ended with ${status}`)
  return JSON.parse(stdout) as Report
}

const { values } = parseArgs({
  options: {
    suite: { type: 'string', default: 'limits,api,nodes,start,cluster' },
    'current-docker': { type: 'boolean', default: false },
    output: { type: 'string' },
    ...hostFlags,
  },
})
const hasHost = values.suite.split(',').includes('host')
const suites = values.suite.split(',').filter((name) => name !== 'host')
const ofSkep = suites.filter((name) => !Object.hasOwn(ownSuites, name))
const options = values['current-docker'] ? ['--dockerd-usr', currentDockerUsr()] : []
const { results } = ofSkep.length === 0 ? { results: [] } : runSkepBench(ofSkep, options)
if (ofSkep.length === 0 && suites.length > 0) console.error(header())
const rows: Row[] = []
for (const name of suites) {
  await ownSuites[name]?.((row) => {
    rows.push(row)
    console.error(formatRow(row))
  })
}
if (hasHost) rows.push(...(await measureHost(values)))
const report = reportOf(env, rows)
if (values.output !== undefined) {
  const all = { ...report, results: [...results, ...report.results] }
  writeFileSync(values.output, `${JSON.stringify(all, undefined, 2)}\n`)
}
