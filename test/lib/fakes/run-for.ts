import { settle, type SimulatedEnv } from './simulated-env.js'

/** The largest number of event-loop turns that a round trip of messages takes. */
const turns = 10

/**
 * Advances time by `ms`, one due timer at a time. Unlike `advanceAsync`, lets whole message exchanges finish in
 * between.
 */
export async function runFor(env: SimulatedEnv, ms: number): Promise<void> {
  const untilMs = env.monotonicMs() + ms
  for (;;) {
    for (let turn = 0; turn < turns; turn++) await settle()
    const dueMs = env.nextDueMs()
    if (dueMs === undefined || dueMs > untilMs) break
    env.advance(Math.max(0, dueMs - env.monotonicMs()))
  }
  env.advance(Math.max(0, untilMs - env.monotonicMs()))
}
