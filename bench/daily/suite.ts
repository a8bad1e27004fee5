import { cpuMsOfCgroup, limitCpu } from '../../test/lib/hosts/cgroups.js'
import type { Machine } from '../../test/lib/hosts/machine.js'
import { needs } from '../../test/lib/needs.js'
import { memoryMb } from '../host/processes.js'
import { Samples, type Goal } from '../lib/samples.js'
import type { Row } from '../lib/table.js'
import { inLab, roundTripMs, type Lab, type Shell, type Side } from './lab.js'
import { commands, sitePort, type Contender, type Verb } from './project.js'
import { untilServed } from './site-client.js'

interface Step {
  readonly verb: Verb
  readonly name: string
  /** The goal on the host, as a ratio to the rival's time. */
  readonly times: number
  /** Default: Compose. */
  readonly rival?: Contender
  /** Whether the goal is for the first response of a new release. Otherwise it is for the command's end. */
  readonly releases?: true
}

const largeLayerMb = 200

const steps: readonly Step[] = [
  { verb: 'deploy', name: 'first deployment', times: 0.9, releases: true },
  { verb: 'variable', name: 'one variable', times: 0.5, releases: true },
  { verb: 'line', name: 'one built line', times: 0.8, releases: true },
  { verb: 'unchanged', name: 'no change', times: 0.25 },
  { verb: 'ps', name: '`ps`', times: 0.8 },
  { verb: 'logs', name: '`logs`', times: 0.8 },
  { verb: 'exec', name: '`exec`', times: 0.8 },
  { verb: 'run', name: '`run`', times: 0.5 },
  { verb: 'restart', name: '`restart`, until it is healthy', times: 1.2, rival: 'docker' },
  { verb: 'stop', name: '`stop`', times: 1 },
  { verb: 'start', name: '`start`, until it is healthy', times: 0.9 },
  { verb: 'large', name: `a new layer of ${largeLayerMb} MB`, times: 1, releases: true },
  { verb: 'down', name: '`down`', times: 1.2 },
]

/** The goal of each CPU time, and of each time that is not measured on a whole host. */
const nearCompose: Goal = { rival: 'compose', times: 1.3 }

const settings = {
  host: 'On the host',
  'half-core': 'On half a core',
  ssh: `From a laptop over SSH, with a round trip of ${roundTripMs} ms`,
}
type Setting = keyof typeof settings
const isSetting = (name: string): name is Setting => Object.hasOwn(settings, name)

export const dailyFlags = { settings: { type: 'string', default: Object.keys(settings).join() } } as const

/**
 * Runs the suite `daily`. It prints each sample at once, and a Markdown table after each setting.
 * @throws {Error} for an unknown name in `--settings`, if the machine lacks a program, or if a command fails.
 */
export async function measureDaily(flags: {
  readonly settings: string
  readonly rounds: string
}): Promise<readonly Row[]> {
  const lacking = needs('cli', 'engine', 'nftables', 'conda', 'go', 'ssh', 'apt')
  if (lacking !== false) throw new Error(`the suite daily ${lacking}`)
  const chosen = flags.settings.split(',').map((name) => {
    if (isSetting(name)) return name
    throw new Error(`unknown setting "${name}": use ${dailyFlags.settings.default}`)
  })
  const rows: Row[] = []
  await inLab(['skep', 'compose', 'docker'], async (lab) => {
    for (const setting of chosen) rows.push(...(await measureSetting(lab, setting, Number(flags.rounds))))
  })
  return rows
}

async function measureSetting(lab: Lab, setting: Setting, rounds: number): Promise<readonly Row[]> {
  const samples = new Samples()
  const sides = lab.sides.filter(({ contender }) => setting !== 'ssh' || contender !== 'docker')
  for (const { cgroup } of sides) limitCpu(cgroup, setting === 'half-core' ? 0.5 : undefined)
  const play = (side: Side) => playRound(lab.outside, side, setting, samples)
  for (let round = 0; round < rounds; round++) {
    // Each host has its own half of a core, so they need not take turns.
    if (setting === 'half-core') await Promise.all(sides.map(play))
    else for (const side of sides) await play(side)
  }
  console.error(`\n${settings[setting]}:\n`)
  const rows = samples.report(sides.map(({ contender }) => contender))
  return rows.map((row) => ({ ...row, name: `${setting}: ${row.name}` }))
}

async function playRound(outside: Machine, side: Side, setting: Setting, samples: Samples): Promise<void> {
  const { contender, host, cgroup } = side
  const shell = setting === 'ssh' ? side.laptop : side.local
  const note = samples.note.bind(samples, contender)
  for (const { verb, name, times, rival = 'compose', releases } of steps) {
    if (verb === 'large' && setting !== 'host') continue
    const goal = setting === 'host' ? { rival, times } : nearCompose
    const release = releases && (await edit(shell, verb))
    const [startMs, startCpuMs] = [performance.now(), cpuMsOfCgroup(cgroup)]
    const seconds = () => (performance.now() - startMs) / 1000
    const act = async () => {
      for (const action of commands[contender][verb])
        await (typeof action === 'string' ? shell(action) : action(host))
    }
    const [endS, servesS] = await Promise.all([
      act().then(seconds),
      release === undefined ? undefined : untilServed(outside, host.address, sitePort, release).then(seconds),
    ])
    if (servesS === undefined) note(`${name}, s`, endS, goal)
    else {
      note(`${name}, until it serves, s`, servesS, goal)
      note(`${name}, until the command ends, s`, endS)
    }
    note(`${name}: the host's CPU time, s`, (cpuMsOfCgroup(cgroup) - startCpuMs) / 1000, nearCompose)
    if (verb === 'large') await shell(': >large')
    if (verb === 'start' && contender === 'skep') note("Skep's memory, MB", memoryMb(host, 'skep'))
  }
}

/** Changes the project for a new release. @returns a word that only the new release's page has. */
async function edit(shell: Shell, verb: Verb): Promise<string> {
  const word = `${verb}-${Date.now()}`
  await shell(verb === 'line' ? `echo ${word} >line` : `export RELEASE=${word}`)
  // The build is cached before the clock starts, because it takes all contenders equally long.
  if (verb === 'large') await shell(`head -c ${largeLayerMb}000000 /dev/urandom >large && docker build .`)
  return word
}
