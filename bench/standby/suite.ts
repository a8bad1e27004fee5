import { setTimeout as sleep } from 'node:timers/promises'
import type { SqlWriter } from '../../test/lib/clients/sql-writer.js'
import { eventually } from '../../test/lib/eventually.js'
import type { Host } from '../../test/lib/hosts/host.js'
import { needs } from '../../test/lib/needs.js'
import { Samples } from '../lib/samples.js'
import { below, median, type Row } from '../lib/table.js'
import type { Contender, Pair } from './contender.js'
import { Patroni } from './patroni.js'
import { skep } from './skep.js'

export const standbyFlags = {
  'standby-contenders': { type: 'string', default: 'skep,patroni' },
  /** Patroni renews its lease this seldom. The default is the most that it allows, so the least remains at a cut. */
  'loop-wait': { type: 'string', default: '14' },
} as const

const figures = {
  commitAlone: 'a commit without a standby, ms',
  commit: 'a commit with a standby, ms',
  switchOver: 'a planned switch: longest pause, s',
  powerCut: 'a power cut: until writes resume, s',
  powerCutOfLeader: 'the same, if that host also leads, s',
}
const commitsPerSample = 1000
/** The short timeout finds a new primary soon, and the long one also succeeds on a slow machine. */
const timeoutsMs = [250, 2000]

/**
 * Runs the suite `standby`. It prints each sample, a table of medians and ranges, and then the goals.
 * @throws {Error} for an unknown name in `--standby-contenders`, or if the machine lacks a program.
 */
export async function measureStandby(
  flags: { readonly 'standby-contenders': string; readonly 'loop-wait': string; readonly rounds: string },
  onRow: (row: Row) => void,
): Promise<void> {
  const lacking = needs('cli', 'engine', 'nftables', 'conda', 'apt', 'go', 'python')
  if (lacking !== false) throw new Error(`the suite standby ${lacking}`)
  const contenders = new Map(Object.entries({ skep, patroni: () => new Patroni(Number(flags['loop-wait'])) }))
  const names = flags['standby-contenders'].split(',')
  const samples = new Samples()
  for (const name of names) {
    const contender = contenders.get(name)?.()
    if (contender === undefined)
      throw new Error(`unknown contender "${name}": use ${standbyFlags['standby-contenders'].default}`)
    try {
      await play(contender, Number(flags.rounds), (figure, value) => samples.note(name, figure, value))
    } finally {
      await contender.stop()
    }
  }
  samples.report(names)
  if (!names.includes('skep') || !names.includes('patroni')) return
  const medianOf = (figure: string) => median(samples.valuesOf('skep', figure))
  const goalS = Math.min(...samples.valuesOf('patroni', figures.powerCut)) / 2
  onRow(below(goalS, 'writes resume after a power cut', 's', medianOf(figures.powerCut)))
  onRow(below(goalS, 'the same, if that host also leads', 's', medianOf(figures.powerCutOfLeader)))
  onRow(below(2, 'pause of a planned switch', 's', medianOf(figures.switchOver)))
}

async function play(
  contender: Contender,
  rounds: number,
  note: (figure: string, value: number) => void,
): Promise<void> {
  const first = await contender.start()
  for (let round = 1; round <= rounds; round++) note(figures.commitAlone, await timeCommit(contender, first))
  await contender.addStandby()
  for (let round = 1; round <= rounds; round++) {
    const pair = await contender.untilProtected()
    note(figures.commit, await timeCommit(contender, pair.primary))
    const switchS = await longestPauseS(contender, pair.standby, async () => {
      await contender.switchOver(pair)
      await eventually(
        'the new roles',
        async () => (await contender.untilProtected()).primary === pair.standby,
      )
    })
    note(figures.switchOver, switchS)

    const { primaryLeads } = await timePowerCut(contender, note)
    // The survivor of a cut leads, and the next switch takes the primary away from it.
    if (!primaryLeads && contender.hasElections) await timePowerCut(contender, note)
  }
}

async function timePowerCut(
  contender: Contender,
  note: (figure: string, value: number) => void,
): Promise<Pair> {
  const pair = await contender.untilProtected()
  let boot = () => Promise.resolve()
  const pauseS = await longestPauseS(contender, pair.standby, async () => {
    await sleep(Math.random() * contender.heartbeatMs)
    boot = contender.cutPower(pair.primary)
  })
  note(pair.primaryLeads ? figures.powerCutOfLeader : figures.powerCut, pauseS)
  await boot()
  return pair
}

/** Returns the median time of a commit, for one client on the primary's host. */
async function timeCommit(contender: Contender, host: Host): Promise<number> {
  const writers = await contender.startWriters(host, { pauseMs: 0, timeoutMs: 10_000 })
  await eventually('the commits', () => writers.some(({ commits }) => commits.length >= commitsPerSample))
  await Promise.all(writers.map((writer) => writer.stop()))
  return median(writers.flatMap(({ commits }) => commits.map(({ startMs, endMs }) => endMs - startMs)))
}

/** Returns the longest time without a commit for clients on `host`, from before `event` until writes work after it. */
async function longestPauseS(contender: Contender, host: Host, event: () => Promise<void>): Promise<number> {
  const started = timeoutsMs.map((timeoutMs) => contender.startWriters(host, { pauseMs: 10, timeoutMs }))
  const writers = (await Promise.all(started)).flat()
  await untilCommit(writers)
  await event()
  await untilCommit(writers)
  await Promise.all(writers.map((writer) => writer.stop()))
  const times = writers.flatMap(({ commits }) => commits.map(({ endMs }) => endMs)).sort((a, b) => a - b)
  return times.reduce((longest, time, at) => Math.max(longest, time - (times[at - 1] ?? time)), 0) / 1000
}

async function untilCommit(writers: readonly SqlWriter[]): Promise<void> {
  const sinceMs = Date.now()
  await eventually('a commit', () => writers.some((writer) => writer.hasCommitSince(sinceMs)))
}
