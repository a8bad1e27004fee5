import { createInterface } from 'node:readline'
import { sleep, type Env } from '../../env/env.js'
import { reportingEvery } from '../../env/reporting.js'
import { errorText } from '../../model/errors.js'
import type { HostPort } from '../../node/cluster-port/addresses.js'
import { runInForeground } from '../foreground.js'
import { parseChaosLine, type Chaos, type ChaosStep } from './chaos.js'
import { Fleet } from './fleet.js'
import type { SimNodeShape } from './sim-node.js'

export interface SimOptions {
  readonly names: readonly string[]
  readonly token: string
  readonly manager: HostPort
  readonly shape: SimNodeShape
  readonly seed: number
  /** The faults to inject, each at its scheduled time. With `stdin`, they are read from there and run immediately. */
  readonly chaos: readonly ChaosStep[] | 'stdin'
  readonly format: 'text' | 'json'
  readonly debug: boolean
}

type SimEvent =
  | { readonly event: 'joined'; readonly nodes: number; readonly durationMs: number }
  | {
      readonly event: 'chaos'
      readonly atMs: number
      readonly action: string
      readonly nodes: readonly string[]
    }
  | { readonly event: 'left'; readonly nodes: number; readonly durationMs: number }

const progressEveryMs = 1000

/** Runs the simulated workers until a signal arrives, and then makes them leave the swarm. */
export async function runSim(options: SimOptions): Promise<void> {
  const { env, stopping, stopped } = runInForeground(options.debug)
  const fleet = new Fleet(env, { ...options, randomInt: seededRandomInt(options.seed) })
  const report = (event: SimEvent) =>
    console.log(options.format === 'json' ? JSON.stringify(event) : eventLine(event))
  try {
    await joinAll(env, fleet, options.names.length, stopping.signal, report)
    const startMs = env.monotonicMs()
    const chaos =
      options.chaos === 'stdin'
        ? chaosOfStdin(options.names, stopping.signal)
        : timedChaos(env, options.chaos, startMs, stopping.signal)
    for await (const step of chaos) {
      const nodes = await fleet.applyChaos(step)
      const atMs = Math.round(env.monotonicMs() - startMs)
      report({ event: 'chaos', atMs, action: step.action, nodes })
    }
    await stopped
  } catch (error) {
    if (!stopping.signal.aborted) {
      // Nodes that have already joined must leave, or the swarm would keep them as dead nodes.
      await fleet.leave()
      throw error
    }
  }
  const leaveMs = env.monotonicMs()
  await fleet.leave()
  report({ event: 'left', nodes: fleet.size, durationMs: Math.round(env.monotonicMs() - leaveMs) })
}

async function* timedChaos(
  env: Env,
  plan: readonly ChaosStep[],
  startMs: number,
  signal: AbortSignal,
): AsyncGenerator<Chaos> {
  for (const step of plan) {
    await sleep(env, Math.max(0, startMs + step.atMs - env.monotonicMs()), signal)
    yield step
  }
}

/** Yields the chaos actions from standard input. Reports and skips invalid lines. */
async function* chaosOfStdin(names: readonly string[], signal: AbortSignal): AsyncGenerator<Chaos> {
  const lines = createInterface({ input: process.stdin, signal })
  for await (const line of lines) {
    try {
      yield parseChaosLine(line, names)
    } catch (error) {
      process.stderr.write(`cannot use the line ${line}: ${errorText(error)}\n`)
    }
  }
}

async function joinAll(
  env: Env,
  fleet: Fleet,
  nodes: number,
  signal: AbortSignal,
  report: (event: SimEvent) => void,
): Promise<void> {
  const startMs = env.monotonicMs()
  let joined = 0
  const showProgress = () => process.stderr.write(`${joined} of ${nodes} nodes have joined\n`)
  const joining = fleet.join(signal, () => joined++)
  await reportingEvery(env, progressEveryMs, showProgress, joining)
  report({ event: 'joined', nodes, durationMs: Math.round(env.monotonicMs() - startMs) })
}

function eventLine(event: SimEvent): string {
  switch (event.event) {
    case 'joined':
      return `${event.nodes} nodes joined in ${(event.durationMs / 1000).toFixed(1)} s`
    case 'chaos':
      return `${event.atMs} ms: ${event.action} ${event.nodes.join(', ') || '(nobody)'}`
    case 'left':
      return `${event.nodes} nodes left in ${(event.durationMs / 1000).toFixed(1)} s. To remove them from the list of nodes:\n  docker node rm $(docker node ls -q --filter name=sim-)`
    default:
      return event satisfies never
  }
}

/**
 * Returns a generator of uniform integers in [0, bound) that repeats for the same seed. It uses mulberry32, whose 32
 * bits of state are enough to choose nodes.
 */
export function seededRandomInt(seed: number): (bound: number) => number {
  let state = seed >>> 0
  return (bound) => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return Math.floor((((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32) * bound)
  }
}
