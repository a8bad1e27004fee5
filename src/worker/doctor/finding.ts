import type { HarmScope } from '../../model/nodes/harm.js'

/** The result of one check on one node. */
export interface Finding extends Omit<Verdict, 'harms'> {
  /** The name of the check, such as `disk latency`. */
  readonly check: string
}

export interface Verdict {
  /** `skip`: the check could not try what it is about. */
  readonly result: 'ok' | 'skip' | 'warn' | 'fail'
  /** What the check found, as one sentence or figure. It names the thing that was checked. */
  readonly measured: string
  /** The fix, with commands between backticks. Empty if the result is `ok` or `skip`. */
  readonly fix: string
  /** Set if services suffer, and the managers would not know it otherwise. The node then reports it as a `Harm`. */
  readonly harms?: HarmScope
}

export const ok = (measured: string): Verdict => ({ result: 'ok', measured, fix: '' })
export const skip = (measured: string): Verdict => ({ result: 'skip', measured, fix: '' })
export const warn = (measured: string, fix: string): Verdict => ({ result: 'warn', measured, fix })
export const fail = (measured: string, fix: string): Verdict => ({ result: 'fail', measured, fix })
export const harming = (harms: HarmScope, verdict: Verdict): Verdict => ({ ...verdict, harms })
