import type { Env } from '../../../env/env.js'
import type { LogMessage, LogOptions } from '../../../model/logs/logs.js'
import type { SimContainer } from './container.js'

const linesAtOnce = 1000
const attrs: LogMessage['attrs'] = {}

interface Lines {
  readonly count: number
  /** Returns the time at which the line with this index was written. */
  atMs(index: number): number
}

/**
 * Yields the log of a simulated container. Nothing is stored: each line's time is computed from the container's run
 * times and the interval in its `skep.sim.log` label. All lines go to stdout.
 */
export async function* simLogs(
  env: Env,
  container: SimContainer,
  options: LogOptions,
  signal: AbortSignal,
): AsyncGenerator<readonly LogMessage[], void, undefined> {
  const { log } = container.spec.behaviour
  if (log === undefined || !options.stdout) {
    if (options.follow) await container.change.until(() => container.state !== 'running', signal)
    return
  }
  const data = Buffer.from(`${log.line}\n`)
  const messages = (lines: Lines, from: number): LogMessage[] =>
    Array.from({ length: Math.min(linesAtOnce, lines.count - from) }, (_, index) => ({
      stream: 'stdout',
      timestampNs: toNs(lines.atMs(from + index)),
      attrs,
      data,
    }))
  let untilMs = env.nowMs()
  const past = linesBetween(container, log.intervalMs, options.sinceMs ?? -Infinity, untilMs)
  const skip = options.tail === undefined ? 0 : Math.max(0, past.count - options.tail)
  for (let index = skip; index < past.count && !signal.aborted; index += linesAtOnce) {
    yield messages(past, index)
    // Yield to the event loop, so that a long log does not block the process.
    await new Promise<void>((resolve) => env.defer(resolve))
  }
  while (options.follow && !signal.aborted) {
    const running = container.state === 'running'
    const fromMs = untilMs
    untilMs = env.nowMs()
    const fresh = linesBetween(container, log.intervalMs, fromMs, untilMs, { exclusive: true })
    for (let index = 0; index < fresh.count; index += linesAtOnce) yield messages(fresh, index)
    if (!running) return
    const startMs = container.startedAtMs ?? untilMs
    const sinceLineMs = (untilMs - startMs) % log.intervalMs
    await container.change.next(env, log.intervalMs - sinceLineMs, signal)
  }
}

/** Converts milliseconds to nanoseconds. The fraction is converted separately, to avoid rounding errors. */
function toNs(ms: number): bigint {
  const whole = Math.floor(ms)
  return BigInt(whole) * 1_000_000n + BigInt(Math.round((ms - whole) * 1e6))
}

/** Returns the log lines from `fromMs` to `toMs` inclusive. With `exclusive`, a line at `fromMs` is omitted. */
function linesBetween(
  container: SimContainer,
  intervalMs: number,
  fromMs: number,
  toMs: number,
  { exclusive = false } = {},
): Lines {
  const spans: { startMs: number; first: number; count: number }[] = []
  for (const { startMs, endMs } of container.runs) {
    const last = Math.floor((Math.min(toMs, endMs ?? Infinity) - startMs) / intervalMs)
    const position = (fromMs - startMs) / intervalMs
    const first = Math.max(1, exclusive ? Math.floor(position) + 1 : Math.ceil(position))
    if (last >= first) spans.push({ startMs, first, count: last - first + 1 })
  }
  return {
    count: spans.reduce((sum, span) => sum + span.count, 0),
    atMs(index) {
      let rest = index
      for (const { startMs, first, count } of spans) {
        if (rest < count) return startMs + (first + rest) * intervalMs
        rest -= count
      }
      throw new RangeError(`no line ${index}`)
    },
  }
}
