import type { History } from './history.js'
import type { Round } from './lab.js'

/** Targets for the time until three managers accept writes again. */
const writableP50Ms = 1500
const writableP99Ms = 3000
/** Target for the time until a dead worker's tasks have moved, with the 1 s heartbeat that the lab sets. */
const tasksElsewhereMs = 6000

/** Returns a percentile by the nearest-rank method. */
function percentile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b)
  return sorted[Math.max(0, Math.ceil(sorted.length * share) - 1)] ?? 0
}

export function describeRound(round: Round): string {
  const { number, fault, writableMs, writableEverywhereMs, responded, refused, note } = round
  const writable = `writable ${ms(writableMs)}, everywhere ${ms(writableEverywhereMs)}`
  const tasks = round.tasksElsewhereMs === undefined ? '' : `, tasks elsewhere ${ms(round.tasksElsewhereMs)}`
  const calls = `${responded} calls answered, ${refused} not`
  return `${number}. ${fault.name}: ${writable}${tasks}; ${calls}${note === undefined ? '' : `; ${note}`}`
}

/** Summarizes the recovery times of all rounds, and the errors that clients got. */
export function summary(rounds: readonly Round[], history: History): string {
  const lost = rounds.filter(({ fault }) => fault.losesLeader)
  const kept = rounds.filter(({ fault }) => !fault.losesLeader)
  const tasks = (of: readonly Round[]) => of.flatMap((round) => round.tasksElsewhereMs ?? [])
  return [
    formatTimes(
      'writable again, leader lost',
      lost.map(({ writableMs }) => writableMs),
    ),
    formatTimes(
      '  on every manager that lives',
      lost.map((round) => round.writableEverywhereMs),
    ),
    formatTimes(
      'writable again, leader kept',
      kept.map(({ writableMs }) => writableMs),
    ),
    formatTimes('tasks of a dead worker elsewhere, leader kept', tasks(kept)),
    formatTimes('  leader lost at the same time', tasks(lost)),
    `${history.createdCount} creations were acknowledged; refusals:`,
    ...[...history.refusals].map(([text, count]) => `  ${count} x ${text.trim()}`),
  ].join('\n')
}

/** Whether the recovery times meet the targets. This is only meaningful on an idle machine. */
export function isOnTarget(rounds: readonly Round[]): boolean {
  const lost = rounds.filter(({ fault }) => fault.losesLeader).map(({ writableMs }) => writableMs)
  const tasks = rounds.flatMap((round) => round.tasksElsewhereMs ?? [])
  return (
    percentile(lost, 0.5) <= writableP50Ms &&
    percentile(lost, 0.99) <= writableP99Ms &&
    Math.max(0, ...tasks) <= tasksElsewhereMs
  )
}

export function formatTimes(name: string, values: readonly number[]): string {
  if (values.length === 0) return `${name}: not measured`
  const [p50, p90, p99] = [0.5, 0.9, 0.99].map((share) => percentile(values, share))
  const all = values.toSorted((a, b) => a - b).map((value) => value.toFixed(0))
  return `${name}: p50 ${ms(p50)}, p90 ${ms(p90)}, p99 ${ms(p99)}, max ${ms(Math.max(...values))} (${all.join(' ')})`
}

function ms(value = 0): string {
  return `${value.toFixed(0)} ms`
}
