import type { Dice } from '../../lib/fakes/dice.js'
import type { SimulatedClock } from '../raft/simulated-clock.js'

/** The clock and the randomness that all parts of one simulation share. */
export interface World {
  readonly clock: SimulatedClock
  readonly chance: Dice
  /** Adds a line to the trace. Two runs of one seed must add the same lines at the same times. */
  trace(who: string, text: string, fields?: object): void
  /** Counts an event, so that a test can show that the seeds reach it. */
  count(name: string): void
  /** Ends the run with this error. */
  fail(error: unknown): void
}

/** The life of one process. After its end, none of its timers, sockets or disk operations calls back. */
export interface Life {
  readonly isAlive: boolean
  /** While true, its timers wait, and its sockets read nothing. */
  readonly isSuspended?: boolean
  after(delayMs: number, fn: () => void): () => void
  /** The wall clock of the process's machine, in Unix milliseconds. */
  nowMs(): number
}

export const pause = ({ clock }: World, delayMs: number): Promise<void> =>
  new Promise((resolve) => clock.after(delayMs, resolve))
