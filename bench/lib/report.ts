import { availableParallelism } from 'node:os'
import type { Env } from '../../src/env/env.js'
import { formatTime } from '../../src/model/text/time.js'
import { resultOf, type Result, type Row } from './table.js'

/** The content of the `--output` file. */
interface Report {
  /** The time of the run, in RFC 3339 format. */
  readonly measuredAt: string
  /** Version of Node.js. */
  readonly node: string
  readonly processors: number
  /** The time of a fixed workload, which shows the machine's speed. Compare only reports with a similar value. */
  readonly referenceMs: number
  readonly results: readonly Result[]
}

const referenceRounds = 10

/** Times a fixed workload of objects, strings and a map, which resembles the daemon's work. */
function referenceMs(env: Env): number {
  const startMs = env.monotonicMs()
  const objects = new Map<number, object>()
  for (let at = 0; at < 300_000; at++) objects.set((at * 7919) % 65_536, { at, name: `object-${at % 256}` })
  return env.monotonicMs() - startMs
}

export function reportOf(env: Env, rows: readonly Row[]): Report {
  return {
    measuredAt: formatTime(env.nowMs()),
    node: process.version,
    processors: availableParallelism(),
    referenceMs: Math.min(...Array.from({ length: referenceRounds }, () => referenceMs(env))),
    results: rows.map(resultOf),
  }
}
